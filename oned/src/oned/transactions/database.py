"""The interface of the replicated database, which ``oned.node.Node`` implements."""

import asyncio
from contextlib import AbstractAsyncContextManager
from pathlib import Path
from typing import Protocol

from oned.fitness.overview import Overview
from oned.model.tables.entry import Change, Reader
from oned.raft.types import Configuration, Follower, RaftStatus, Reign, ServerId, Term
from oned.storage.export import Export


class ReplicatedDatabase(Protocol):
    """The replicated database as one API call sees it."""

    @property
    def reader(self) -> Reader:
        """This server's own tables, at its applied index. Do not keep it across an await."""
        ...

    @property
    def is_removed(self) -> bool:
        """Whether this server has seen its removal from the zone, which freezes its tables."""
        ...

    def status(self) -> RaftStatus: ...

    def is_stalled(self) -> bool:
        """Return ``status().is_stalled``, without building the whole status for each write."""
        ...

    def leaderless_seconds(self) -> float:
        """Return for how long this server has known no leader; 0 if it knows one."""
        ...

    def serves(self) -> bool:
        """Return True if this server is ready for calls. Cheaper than ``status().serving``."""
        ...

    def leads(self, *, is_confirmed: bool = False) -> bool:
        """Return True if this server is the leader and ready for calls. Cheaper than ``status``.

        With ``is_confirmed``, also require that ``read_barrier`` would return without waiting.
        """
        ...

    @property
    def term(self) -> Term: ...

    @property
    def reign(self) -> Reign:
        """The current term, as the key for what this server keeps in memory while it leads."""
        ...

    @property
    def leader_id(self) -> ServerId:
        """The same as ``status().leader_id``, but cheaper."""
        ...

    def configuration(self) -> Configuration:
        """Return the latest Raft member set in the log, committed or not."""
        ...

    def table_version(self, table: str, *others: str) -> int:
        """Return a counter that grows whenever one of the tables changes, to validate caches."""
        ...

    def propose(
        self, change: Change, *, term: Term, configuration: Configuration | None = None
    ) -> asyncio.Future[None]:
        """Queue ``change`` at once; the future is done when this server has applied it.

        Args:
            change: the statements, built from what was read in ``term``.
            term: the term of the caller's reads. The change is refused in any other term.
            configuration: the new member set when the change is one of membership.

        Raises:
            NotLeader, Busy, MembershipPending, Rejected: nothing was changed.
            OutcomeUnknown: it may have been, or may be later.
        """
        ...

    async def wait_until_mirrored(self) -> None:
        """Wait until the MySQL mirror, if there is a healthy one, has all changes applied here.

        This never fails. ``propose`` and ``read_barrier`` include this wait.
        """
        ...

    async def read_barrier(self) -> None:
        """Return once ``reader`` shows every change acknowledged anywhere before this call.

        A leader confirms that it still leads; a follower asks the leader for the read index.

        Raises:
            NotLeader: no leader confirmed the read; another server may succeed.
            Busy: too many reads are waiting, or this follower is too far behind.
        """
        ...

    async def transfer_leadership(self, to: ServerId | None = None) -> bool:
        """Transfer leadership to ``to`` or the best follower. Return False on a timeout."""
        ...

    def hands_over(self) -> bool:
        """Return True if this server is transferring leadership, or last lost it by a transfer."""
        ...

    def backup(self) -> AbstractAsyncContextManager[tuple[Path, Export]]:
        """Provide a backup file of the applied state, which ``oned.storage.backup`` can restore.

        Raises:
            StorageError: this server has no content, or it cannot be written to a file now.
        """
        ...

    def successor(self) -> ServerId | None:
        """Return the best server to take over leadership; None if none can, or on a non-leader."""
        ...

    def follower(self, server_id: ServerId) -> Follower | None:
        """Return a follower's progress; None if it is unknown or this server does not lead."""
        ...

    def lagging(self, level: int) -> tuple[str, ...]:
        """Return the names of the servers that keep the zone from reaching this level."""
        ...

    def conversion_obstacle(self) -> str:
        """Say which servers keep a closed zone from reaching the floor's level; "" if none."""
        ...

    def level_change(self) -> asyncio.Future[None] | None:
        """Return a future for the change of the zone's level that is in progress, or None.

        Writes must wait for it.
        """
        ...

    def overview(self) -> Overview:
        """Return this server's view of each member's fitness to lead."""
        ...

    def accept_clock(self) -> bool:
        """Make this server's clock the zone's time. Return False if a majority contradicts it."""
        ...

    def troubles(self) -> list[str]:
        """Describe problems of this server or its peers, as phrases to follow the server's name."""
        ...

    async def reset_server(self, server_id: ServerId) -> None:
        """Send a server a new snapshot, regardless of its log. An unknown ID is ignored."""
        ...
