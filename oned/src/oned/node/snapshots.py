"""Sends snapshots from the leader, and receives and installs them on followers."""

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import structlog

from oned.base.background import Supervisor
from oned.base.errors import DatabaseDamaged, OnedError, PeerError, StorageError
from oned.node.connections import Connections
from oned.node.exports import Exports
from oned.node.group_commit import GroupCommit
from oned.node.mailbox import Mailbox
from oned.node.metrics import Metrics
from oned.node.replica import Replica
from oned.node.runtime import Runtime
from oned.node.server_status import ServerStatus
from oned.raft.messages import SnapshotOffer
from oned.raft.types import Index, Member, ServerId, Term
from oned.storage import snapshot
from oned.storage.export import Export

RETRY_SECONDS = 1.0
"""Pause after a stream that failed."""

HEADERS = ("term", "leader", "to", "index")

_log = structlog.get_logger()


class Snapshots:
    """Snapshot streams in both directions. Only the newest file of each direction is kept.

    Args:
        directory: holds these files.
        installed: called when a snapshot has replaced this server's tables.
        database_failed: called if the database cannot be read.
    """

    def __init__(
        self,
        replica: Replica,
        status: ServerStatus,
        connections: Connections,
        *,
        mailbox: Mailbox,
        commits: GroupCommit,
        metrics: Metrics,
        directory: Path,
        runtime: Runtime,
        installed: Callable[[], None],
        database_failed: Callable[[StorageError], None],
    ) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        self._replica = replica
        self._status = status
        self._connections = connections
        self._mailbox = mailbox
        self._commits = commits
        self._metrics = metrics
        self._directory = directory
        self._now = runtime.now
        self._installed = installed
        self._database_failed = database_failed
        path = replica.store.path
        self._exports = Exports(path, directory, runtime.export)
        # Separate, so that a backup does not remove the file of an interrupted stream.
        self._backups = Exports(path, directory, runtime.export, kind="backup")
        self._streams = Supervisor("snapshot stream failed")
        self._retry_at: dict[ServerId, float] = {}
        self._receiving = asyncio.Lock()
        self._sending_since: dict[str, float] = {}
        self._received_bytes = 0

    async def close(self) -> None:
        """Cancel the outgoing streams, and delete the current snapshot and backup exports."""
        await self._streams.stop()
        self._exports.close()
        self._backups.close()

    @asynccontextmanager
    async def backup(self) -> AsyncIterator[tuple[Path, Export]]:
        """Export the database to a temporary file, and yield its path and metadata.

        Raises:
            StorageError: this server has no zone, its database is unhealthy, or the export failed.
        """
        core = self._replica.core
        if not core.initialised:
            raise StorageError("this server holds no zone yet")
        if self._status.database != "ok":
            raise StorageError(f"the database of this server is {self._status.database}")
        path, export = await self._backups.take(core.applied)
        try:
            yield path, export
        finally:
            self._backups.give_back(path, whole=True)

    def report(self, now: float) -> dict[str, Any]:
        """Report transfers for ``/status``: seconds spent per member, and bytes received."""
        return {
            "sending": {name: round(now - at, 3) for name, at in self._sending_since.items()},
            "receiving": self._receiving.locked(),
            "received_bytes": self._received_bytes if self._receiving.locked() else 0,
        }

    # --- as the leader -------------------------------------------------------------

    def reconcile(self) -> None:
        """Start a stream to each connected member that needs a snapshot, and has no stream yet.

        After a failed stream, a member is skipped for ``RETRY_SECONDS``.
        """
        core = self._replica.core
        for server_id in core.snapshots_wanted():
            member = core.configuration.get(server_id)
            if member is None or server_id in self._streams:
                continue
            is_pausing = self._now() < self._retry_at.get(server_id, 0.0)
            if is_pausing or not self._mailbox.route(server_id):
                continue
            stream = self._stream(member, core.term)
            self._streams.spawn("snapshot stream", stream, key=server_id, by=member.name)

    async def _stream(self, member: Member, term: Term) -> None:
        """Send a member a snapshot, and report the outcome to the Raft core and the metrics.

        A failure is logged, and delays the next attempt. A damaged local database starts recovery.
        """
        index: Index | None = None
        self._sending_since[member.name] = self._now()
        try:
            index = await self._send(member, term)
            _log.info("snapshot installed", by=member.name, index=index)
        except OnedError as error:
            _log.warning("snapshot not installed", by=member.name, error=str(error))
            if isinstance(error, DatabaseDamaged):
                self._database_failed(error)
        finally:
            self._sending_since.pop(member.name, None)
            self._metrics.snapshot("sent", "failed" if index is None else "success")
            if index is None:
                self._retry_at[member.server_id] = self._now() + RETRY_SECONDS
            self._replica.core.snapshot_ended(member.server_id, index)

    async def _send(self, member: Member, term: Term) -> Index:
        """Send ``member`` a snapshot, and return the log index that it has afterwards.

        An existing snapshot file is reused if this server still has all later log entries.
        Otherwise a new one is exported.
        """
        path, export = await self._exports.take(self._replica.core.log.base_index)
        index: Index | None = None
        try:
            _log.info(
                "sending a snapshot", to=member.name, index=export.header.index, bytes=export.size
            )
            core = self._replica.core
            peers = self._connections.peers
            assert peers is not None
            if core.configuration.get(member.server_id) is None:
                raise PeerError("it was removed while its snapshot was written")
            values = (term, core.server_id, member.server_id, export.header.index)
            headers = {name: str(value) for name, value in zip(HEADERS, values, strict=True)}
            index = Index(
                await peers.send_snapshot(
                    member.name, member.peer_endpoint, path, export.checksum, headers
                )
            )
        finally:
            self._exports.give_back(path, whole=index is not None)
        return index

    # --- as the receiver ----------------------------------------------------------

    def _incoming(self, checksum: str) -> Path:
        """Return the path at which the incoming snapshot with this checksum is stored."""
        return self._directory / f"incoming-{checksum}.gz"

    def offset(self, name: str, checksum: str) -> int:
        """Return the bytes already received of this snapshot, for resuming."""
        size = _size(self._incoming(checksum))
        _log.debug("snapshot offered", leader=name, have_bytes=size)
        return size

    async def receive(
        self, name: str, headers: Mapping[str, str], offset: int, blocks: AsyncIterator[bytes]
    ) -> int:
        """Store a stream from byte ``offset`` on, install it, and return the log index reached.

        Raises:
            PeerError: the snapshot is for another server, from an earlier term, damaged or cannot
                be installed; ``offset`` is wrong; or another one is being received.
        """
        if self._receiving.locked():
            raise PeerError("another snapshot is being received")
        async with self._receiving:
            outcome = "failed"
            try:
                index = await self._receive(name, headers, offset, blocks)
                outcome = "success"
            finally:
                self._metrics.snapshot("received", outcome)
            return index

    async def _receive(
        self, name: str, headers: Mapping[str, str], offset: int, blocks: AsyncIterator[bytes]
    ) -> int:
        """Store, verify and install a snapshot from the peer ``name``, and return the log index
        reached.

        The file is deleted afterwards, unless the stream was interrupted. Raises ``PeerError`` if
        the snapshot is for another server, from an earlier term, damaged, or cannot be installed.
        """
        offer = self._offer(headers)
        path = self._incoming(headers["checksum"])
        await self._store(path, offset, blocks)
        loop = asyncio.get_running_loop()
        if await loop.run_in_executor(None, snapshot.checksum, path) != headers["checksum"]:
            path.unlink()
            raise PeerError("the checksum is wrong: the stream was damaged")
        try:
            return await self._install(path, offer, name)
        except OnedError as error:
            raise PeerError(f"cannot install the snapshot: {error}") from error
        finally:
            path.unlink(missing_ok=True)

    def _offer(self, headers: Mapping[str, str]) -> SnapshotOffer:
        """Parse a snapshot's headers into an offer, pass it to the Raft core, and return it.

        Raises:
            PeerError: the headers are malformed, for another server, or from an earlier term.
        """
        try:
            term, leader, to, index = (int(headers[name]) for name in HEADERS)
        except (KeyError, ValueError) as error:
            raise PeerError("the snapshot does not say whose it is") from error
        core = self._replica.core
        if to != core.server_id or term < core.term:
            raise PeerError(f"not for server {core.server_id} in term {core.term}")
        offer = SnapshotOffer(Term(term), ServerId(leader), ServerId(to), Index(index))
        core.receive(self._now(), offer)
        return offer

    async def _store(self, path: Path, offset: int, blocks: AsyncIterator[bytes]) -> None:
        """Append the blocks to ``path``, after deleting all other incoming snapshots.

        Raises:
            PeerError: the file's size is not ``offset``.
        """
        for other in self._directory.glob("incoming-*"):
            if other != path:
                other.unlink()
        if _size(path) != offset:
            raise PeerError("the stream does not go on where this file ends")
        loop = asyncio.get_running_loop()
        self._received_bytes = offset
        with path.open("ab") as file:
            async for block in blocks:
                await loop.run_in_executor(None, file.write, block)
                self._received_bytes += len(block)

    async def _install(self, path: Path, offer: SnapshotOffer, name: str) -> int:
        """Replace the tables with the snapshot at ``path``, notify Raft, and return its index.

        If a later entry is already committed, change nothing and return the commit index.

        Raises:
            PeerError: a newer term has begun.
        """
        core = self._replica.core
        if offer.term < core.term:
            raise PeerError(f"term {core.term} has begun meanwhile")
        if offer.index < core.commit:
            return core.commit
        store = self._replica.store
        with self._commits.pause():
            header = await self._commits.exclusively(lambda: store.install(path))
            core = self._replica.core
            core.installed(self._now(), header.index, header.term, header.configuration)
        self._installed()
        index = Index(header.index)
        _log.info("snapshot installed here", index=index, leader=name)
        return index


def _size(path: Path) -> int:
    """Return a file's size in bytes, or 0 if it does not exist."""
    return path.stat().st_size if path.exists() else 0
