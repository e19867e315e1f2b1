"""The snapshot file that a leader sends. Streams share it, and can resume from it."""

import asyncio
from dataclasses import dataclass
from pathlib import Path

from oned.base.background import Supervisor
from oned.node.runtime import Exporter
from oned.raft.types import Index
from oned.storage.export import Export

KEEP_SECONDS = 300.0
"""How long the file is kept for an interrupted stream to resume."""


@dataclass(slots=True)
class _File:
    """A snapshot file that is being written or is in use.

    Attributes:
        made: the export that writes it.
        streams: the number of its users.
        forget: the timer that deletes it while it is unused.
    """

    path: Path
    made: asyncio.Future[Export]
    streams: int = 0
    forget: asyncio.TimerHandle | None = None


class Exports:
    """Keeps at most one snapshot file, which concurrent streams share.

    Args:
        database: the path of this server's database.
        directory: where the file is written.
        export: writes the snapshot.
        kind: the prefix of its name; other files in the directory are left alone.
    """

    def __init__(
        self, database: Path, directory: Path, export: Exporter, kind: str = "outgoing"
    ) -> None:
        """Set up snapshots of ``database``, and delete leftover files named ``kind-*`` in
        ``directory``.
        """
        self._database = database
        self._directory = directory
        self._export = export
        self._kind = kind
        self._file: _File | None = None
        self._in_use: dict[Path, _File] = {}
        self._count = 0
        self._tasks = Supervisor()
        for left_over in directory.glob(f"{kind}-*"):
            left_over.unlink()

    async def take(self, oldest: Index) -> tuple[Path, Export]:
        """Return the path and metadata of a snapshot file. Release it with ``give_back``.

        The current file is reused if it is at index ``oldest`` or later. Otherwise a new one is
        exported, after any export that is still running.

        Raises:
            StorageError: the export failed.
        """
        was_running = self._file is not None and not self._file.made.done()
        path, export = await self._take_current(oldest)
        if was_running and export.header.index < oldest:
            self.give_back(path, whole=True)
            return await self._take_current(oldest)
        return path, export

    async def _take_current(self, oldest: Index) -> tuple[Path, Export]:
        """Return the path and metadata of a snapshot file, and count the caller as one of its
        users.

        If an export is running, wait for it and use its file, whatever its log index. Otherwise
        reuse the current file if its index is at least ``oldest``, or export a new one.
        """
        file = self._file
        if file is None or not self._fits(file, oldest):
            file = self._file = self._make()
        if file.forget is not None:
            file.forget.cancel()
            file.forget = None
        file.streams += 1
        self._in_use[file.path] = file
        try:
            await asyncio.wait([file.made])  # cancelling this stream must not cancel the export
            return file.path, file.made.result()
        except BaseException:
            self.give_back(file.path, whole=True)
            raise

    def give_back(self, path: Path, *, whole: bool) -> None:
        """Release a file from ``take``, and delete it if it is now unused.

        If the stream was interrupted (``whole`` is False), the current file is kept for
        ``KEEP_SECONDS``, so that the stream can resume.
        """
        file = self._in_use[path]
        file.streams -= 1
        if file.streams:
            return
        del self._in_use[path]
        if whole or file is not self._file:
            self._forget(file)
        else:
            loop = asyncio.get_running_loop()
            file.forget = loop.call_later(KEEP_SECONDS, self._forget, file)

    def _make(self) -> _File:
        """Start exporting the database to a new file, and return that file's record."""
        self._count += 1
        path = self._directory / f"{self._kind}-{self._count}.gz"
        return _File(path, self._tasks.awaited("export", self._export(self._database, path)))

    def _fits(self, file: _File, oldest: Index) -> bool:
        """Return True if the export is still running, or succeeded at index ``oldest`` or later."""
        if not file.made.done():
            return True
        return (
            not file.made.cancelled()
            and file.made.exception() is None
            and file.made.result().header.index >= oldest
        )

    def _forget(self, file: _File) -> None:
        """Cancel a file's export and expiry timer, delete the file, and stop tracking it."""
        if file.forget is not None:
            file.forget.cancel()
        file.made.cancel()
        file.path.unlink(missing_ok=True)
        if self._file is file:
            self._file = None

    def close(self) -> None:
        """Cancel the current export, if any, and delete its file."""
        if self._file is not None:
            self._forget(self._file)
