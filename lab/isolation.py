"""Gives each test process its own network namespace, so that ports and routes cannot clash."""

import ctypes
import os
import shutil
import subprocess

_CLONE_NEWNET = 0x40000000


def leave_network() -> bool:
    """Move this thread, and what it starts from now on, to a network namespace with only loopback.

    Returns:
        False where that is not permitted: tests then share the machine's ports, which they choose
        at random, so that two rarely meet.
    """
    ip = shutil.which("ip", path=f"{os.environ.get('PATH', '')}:/usr/sbin:/sbin")
    if os.geteuid() != 0 or ip is None:
        return False
    if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWNET) != 0:
        return False
    subprocess.run([ip, "link", "set", "lo", "up"], check=True)
    return True
