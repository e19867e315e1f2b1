"""Runs ``onedb``, and writes the documents that a restore must bring back."""

import os
import subprocess
import sys
import time

from tests.oned.processes.local_zone import LocalZone

SECONDS = 90
DOCUMENT_TYPE = 7
PROGRAM = (sys.executable, "-c", "from oned.cli.server.onedb import main; main()")


def onedb(*arguments: object, environment: dict[str, str], code: int = 0) -> str:
    """What it prints; no secret of ``environment`` may be in it."""
    inherited = {k: v for k, v in os.environ.items() if not k.startswith(("ONE_", "ONED_", "AWS_"))}
    done = subprocess.run(
        [*PROGRAM, *map(str, arguments)],
        capture_output=True,
        text=True,
        timeout=SECONDS,
        check=False,
        env=inherited | environment,
    )
    said = done.stdout + done.stderr
    assert done.returncode == code, said
    for name in ("AWS_SECRET_ACCESS_KEY", "AWS_ACCESS_KEY_ID"):
        assert environment.get(name, "\0") not in said
    assert "Traceback" not in said
    return said


def allocate(zone: LocalZone, server: dict, name: str) -> None:
    zone.client(server).document.allocate(f'NAME="{name}"', DOCUMENT_TYPE)


def documents(zone: LocalZone, server: dict) -> list[str]:
    pool = zone.client(server).documentpool.info(-2, -1, -1, DOCUMENT_TYPE)
    return sorted(document.get_NAME() for document in pool.get_DOCUMENT())


def until(condition, what: str):
    """What the condition comes to, once that is something."""
    end = time.monotonic() + SECONDS
    while not (found := condition()):
        assert time.monotonic() < end, f"not in time: {what}"
        time.sleep(0.05)
    return found


def status_of(zone: LocalZone, server: dict) -> dict:
    """Of a server that is slow to answer there is None, now and then: ask until there is one."""
    return until(lambda: zone.status(server), "it answers")
