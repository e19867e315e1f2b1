"""Runs ``onedb`` on a local zone, and writes the documents that a restore must bring back."""

import os
import subprocess
import sys
import time
from pathlib import Path

from oned.cli.server import local_zone as shipped
from tests.oned.processes.local_zone import LocalZone

SECONDS = 60
DOCUMENT_TYPE = 7


def run(
    *arguments: object, environment: dict[str, str] | None = None
) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [
            sys.executable,
            "-c",
            "from oned.cli.server.onedb import main; main()",
            *map(str, arguments),
        ],
        capture_output=True,
        text=True,
        timeout=SECONDS,
        check=False,
        env={**os.environ, **(environment or {})},
    )


def onedb(*arguments: object, environment: dict[str, str] | None = None) -> str:
    done = run(*arguments, environment=environment)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def managed(zone: LocalZone) -> shipped.LocalZone:
    """The zone as ``oned zone`` itself sees it."""
    found = shipped.LocalZone(zone.directory)
    assert found.load()
    return found


def database(zone: LocalZone, name: str) -> Path:
    return zone.directory / name / "var" / "one.db"


def allocate(zone: LocalZone, server: dict, *names: str) -> None:
    for name in names:
        zone.client(server).document.allocate(f'NAME="{name}"', DOCUMENT_TYPE)


def documents(zone: LocalZone, server: dict) -> list[str]:
    pool = zone.client(server).documentpool.info(-2, -1, -1, DOCUMENT_TYPE)
    return sorted(document.get_NAME() for document in pool.get_DOCUMENT())


def until(condition, what: str) -> None:
    end = time.monotonic() + SECONDS
    while not condition():
        assert time.monotonic() < end, f"not in time: {what}"
        time.sleep(0.05)
