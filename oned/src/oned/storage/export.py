"""Writes a snapshot in a separate process: ``python -m oned.storage.export DATABASE FILE``.

A snapshot of a large zone takes many seconds, and in the server it would compete with every call
for the GIL. The process is an ordinary reader of the database, runs at low priority, and prints its
result as one line of JSON.
"""

import asyncio
import os
import signal
import sqlite3
import sys
from dataclasses import dataclass
from pathlib import Path

import msgspec

from oned.base.errors import DatabaseDamaged, StorageError
from oned.storage import snapshot
from oned.storage.engine import translated

NICE = 10
"""The process's niceness, so that servers on the machine come first."""

EXIT_DAMAGED = 3
"""The exit code for a corrupt database."""

_STDERR_BYTES = 2000


@dataclass(frozen=True, slots=True)
class Export:
    """A completely written snapshot file.

    Attributes:
        checksum: SHA-256 of the file, in hexadecimal.
        size: of the file, in bytes.
        warnings: for the client that asked for it.
    """

    header: snapshot.Header
    checksum: str
    size: int
    warnings: tuple[str, ...] = ()


def write(database: Path, path: Path) -> Export:
    """Write a snapshot of ``database`` to ``path`` in this process.

    Raises:
        StorageError: the database cannot be read or the file cannot be written.
        DatabaseDamaged: the database is corrupt.
    """
    try:
        connection = sqlite3.connect(f"file:{database}?mode=rw", uri=True, isolation_level=None)
        try:
            header = snapshot.export(connection, path)
        finally:
            connection.close()
        return Export(header, snapshot.checksum(path), path.stat().st_size)
    except (sqlite3.Error, OSError) as error:
        raise translated(error, f"write the snapshot {path}") from error


async def write_beside(database: Path, path: Path) -> Export:
    """Write a snapshot of ``database`` to ``path`` in another process.

    Raises:
        StorageError: the process failed.
        DatabaseDamaged: the database is corrupt.
    """
    return await run("oned.storage.export", str(database), str(path))


async def run(module: str, *arguments: str, stop: int = signal.SIGKILL) -> Export:
    """Run a Python module in a subprocess, and return the ``Export`` that it prints.

    If this call is cancelled, the process gets the signal ``stop``.

    Raises:
        StorageError: the process failed; ``DatabaseDamaged`` if it found the database corrupt.
    """
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", module, *arguments),
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
    )
    try:
        out, stderr = await process.communicate()
    except asyncio.CancelledError:
        process.send_signal(stop)
        await process.wait()
        raise
    if process.returncode:
        failure = DatabaseDamaged if process.returncode == EXIT_DAMAGED else StorageError
        raise failure(stderr[-_STDERR_BYTES:].decode(errors="replace").strip())
    return msgspec.json.decode(out, type=Export)


def main() -> int:
    """Write one snapshot, and return the exit code."""
    database, path = map(Path, sys.argv[1:])
    os.nice(NICE)
    try:
        export = write(database, path)
    except StorageError as error:
        print(error, file=sys.stderr)  # noqa: T201 - the parent reads it
        return EXIT_DAMAGED if isinstance(error, DatabaseDamaged) else 1
    sys.stdout.buffer.write(msgspec.json.encode(export) + b"\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
