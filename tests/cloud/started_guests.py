"""Starts a guest that answers on its consoles."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from lab.cloudlab.guest import Guest


@contextmanager
def started(
    guest: Guest, verb: str, *arguments: str, session: str = ""
) -> Iterator[subprocess.Popen[bytes]]:
    """Run onevm against a follower, as oneadmin or with the login in ``session``."""
    client = guest.zone.client(avoiding=guest.zone.leader()[0])
    user, _, password = (session or client.session).partition(":")
    login = ("--endpoint", client.endpoint, "--user", user, f"--password={password}")
    command = [
        str(Path(sys.executable).with_name("onevm")),
        verb,
        str(guest.vm),
        *arguments,
        *login,
    ]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, bufsize=0, stdin=pipe, stdout=pipe, stderr=pipe) as process:
        try:
            yield process
        finally:
            process.kill()
