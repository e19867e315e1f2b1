"""Starts the keeper in the background, in place of one that runs. An agent calls this with sudo."""

from __future__ import annotations

import fcntl
import logging
import os
import resource
import signal
import sys
import time
from contextlib import suppress
from logging.handlers import RotatingFileHandler
from pathlib import Path
from typing import IO

from oned.agent.errors import Failed
from oned.agent.linux.keeper import mailbox
from oned.agent.linux.keeper.loop import Keeper
from oned.agent.linux.keeper.namespace import run

_LOCK_SECONDS = 10
_SCOPE_SECONDS = 5
_SYSTEMD = Path("/run/systemd/system")
_TASKS = 16384
_LOG_BYTES = 256 * 1024
_FILES = 16384
"""Each gateway takes four descriptors."""
_HOST_MINIMUMS = {
    # All namespaces share these tables, whose default has room for 1,024 guests.
    **{f"net/{it}/neigh/default/gc_thresh2": 8192 for it in ("ipv4", "ipv6")},
    **{f"net/{it}/neigh/default/gc_thresh3": 16384 for it in ("ipv4", "ipv6")},
    # One socket joins the multicast groups of all VXLANs, and by default at most 20.
    "net/ipv4/igmp_max_memberships": 2048,
    "net/core/optmem_max": 131072,
}


def main() -> None:
    """Take the keeper's lock, and go on in a process that no login session ends."""
    os.umask(0o022)
    _create_mailbox(int(os.environ.get("SUDO_UID", "0")))
    with mailbox.LOCK.open("a+") as lock:
        if not _take(lock):
            return
        lock.truncate(0)
        _raise_limits()
        if pid := os.fork():
            lock.write(f"{pid} {mailbox.VERSION}")
            return
        _detach()
        _leave_login_scope()
        try:
            Keeper().run()
        except Exception:
            logging.getLogger(__name__).exception("The keeper has crashed")
            os._exit(1)


def _create_mailbox(agent: int) -> None:
    """Create the directories, and give the inbox to the agent's user."""
    mailbox.WANTED.mkdir(parents=True, exist_ok=True)
    mailbox.HEARD.touch()
    for path in (mailbox.INBOX, mailbox.WANTED, mailbox.HEARD):
        os.chown(path, agent, -1, follow_symlinks=False)


def _take(lock: IO[str]) -> bool:
    """Take the lock, ending another version's keeper. Return False if this version has it."""
    deadline = time.monotonic() + _LOCK_SECONDS
    while time.monotonic() < deadline:
        with suppress(BlockingIOError):
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return True
        if (version := mailbox.running_version()) == mailbox.VERSION:
            return False
        if version:
            with suppress(ProcessLookupError, ValueError):
                os.kill(int(mailbox.LOCK.read_text().partition(" ")[0]), signal.SIGTERM)
        time.sleep(0.05)
    sys.exit(f"{mailbox.LOCK} stays locked. To see by whom, run on the host: lslocks")


def _raise_limits() -> None:
    """Make room for many gateways, in this process and in the kernel."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(_FILES, hard)), hard))
    for name, least in _HOST_MINIMUMS.items():
        with suppress(OSError):
            path = Path("/proc/sys", name)
            if int(path.read_text()) < least:
                path.write_text(str(least))


def _detach() -> None:
    """Leave the caller's session, directory and pipes, and log to a file of limited size."""
    os.setsid()
    os.chdir("/")
    with open(os.devnull, "r+") as nothing:
        for descriptor in range(3):
            os.dup2(nothing.fileno(), descriptor)
    handler = RotatingFileHandler(mailbox.LOG, maxBytes=_LOG_BYTES, backupCount=1)
    logging.basicConfig(format="%(asctime)s %(message)s", handlers=[handler])


def _leave_login_scope() -> None:
    """Move into a scope of its own if the host has systemd, and wait for that. A failure is logged.

    Otherwise it and the gateways' programs would end with the agent's login, which logind kills
    under KillUserProcesses, or on ``loginctl terminate-user``.
    """
    if not _SYSTEMD.is_dir():
        return
    pid = str(os.getpid())
    unit = f"onezone-gateways-{pid}.scope"
    manager = "org.freedesktop.systemd1", "/org/freedesktop/systemd1"
    method = "org.freedesktop.systemd1.Manager", "StartTransientUnit", "ssa(sv)a(sa(sv))"
    properties = "2", *("PIDs", "au", "1", pid), *("TasksMax", "t", str(_TASKS))
    try:
        run("busctl", "call", *manager, *method, unit, "fail", *properties, "0")
    except (Failed, OSError) as error:
        logging.getLogger(__name__).warning("The keeper stays in its login session: %s", error)
        return
    deadline = time.monotonic() + _SCOPE_SECONDS
    while unit not in Path("/proc/self/cgroup").read_text() and time.monotonic() < deadline:
        time.sleep(0.02)


if __name__ == "__main__":
    main()
