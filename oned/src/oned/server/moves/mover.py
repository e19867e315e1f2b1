"""Carries out pending moves, the address changes from ``oned move``, in a running server."""

import asyncio
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import partial

import structlog

from oned.base.background import until_tick
from oned.base.errors import OnedError
from oned.config import Environment
from oned.fitness.impairments import Finding, listed
from oned.fitness.probe import Probe
from oned.fitness.problems import MOVE_PENDING, SERVER_ENDPOINT
from oned.model.calls.failures import Failure
from oned.node import Node
from oned.raft.types import Configuration
from oned.resources.zone import addresses
from oned.server.moves import plan
from oned.server.moves.plan import Move
from oned.server.probes.files import Background
from oned.transactions.changes import Changes

INTERVAL_SECONDS = 1.0

_log = structlog.get_logger()


class Mover(Probe[None]):
    """Follows the file of moves, commits them on the leader, and then deletes the file.

    Raises:
        ConfigError: the file is damaged.
    """

    name = "moves"

    def __init__(self, node: Node, changes: Changes, environment: Environment) -> None:
        self._node = node
        self._changes = changes
        self._environment = environment
        self._moves = plan.read(environment.var)
        self._file: Background[tuple[Move, ...]] = Background()
        self._cached: tuple[Configuration, Configuration] | None = None
        self._logged: type[Exception] | None = None

    def relocated(self, registered: Configuration) -> Configuration:
        """Return the ``registered`` members with the pending moves applied. The result is cached.

        See ``oned.node.settings.Settings.relocated``.
        """
        if self._cached is None or self._cached[0] is not registered:
            self._cached = registered, plan.applied(registered, self._moves)
        return self._cached[1]

    def judge(self, _peers: Mapping[str, None]) -> Iterator[Finding]:
        """Yield the problems with this server's address and with pending moves.

        One finding says that ONED_SERVER_ENDPOINT or ONED_SERVER_PEER differs from the server's
        address in the zone. Another lists the moves that are not in the Raft log yet.
        """
        if detail := plan.contradiction(self._node.configuration(), self._environment):
            yield SERVER_ENDPOINT.found(detail)
        stored = self._node.core.configuration.members
        members = self._node.configuration().members
        if pending := [f"{new.name} to {new.endpoint}" for new in members if new not in stored]:
            yield MOVE_PENDING.found(f"has a move that the zone lacks: {listed(pending)}")

    async def run(self) -> None:
        """Reload the file of moves each second, until cancelled.

        The leader commits the moves. Each server deletes its file once they are committed.
        """
        finished: tuple[Move, ...] = ()
        while True:
            await asyncio.sleep(until_tick(INTERVAL_SECONDS))
            with suppress(OnedError, OSError):  # The moves stay; 'oned check' names the fault.
                moves = await self._file.result(partial(self._reload, finished))
                if moves is not None and moves != self._moves:
                    self._moves = moves
                    self._cached = None
            finished = self._moves if self._moves and await self._advance() else ()

    def _reload(self, finished: tuple[Move, ...]) -> tuple[Move, ...]:
        """Read the file of pending moves, and return them. This blocks.

        If they equal ``finished``, the moves that the zone has committed, delete the file and
        return ().
        """
        moves = plan.read(self._environment.var)
        if not moves or moves != finished:
            return moves
        (self._environment.var / plan.FILE).unlink()
        _log.info("the zone has the new addresses", servers=[move.name for move in moves])
        return ()

    async def _advance(self) -> bool:
        """Return True if the zone has already committed the pending moves.

        Otherwise return False, after trying to commit them if this server leads. Errors are only
        logged.
        """
        node = self._node
        try:
            await node.read_barrier()  # A server that is behind may yet get former addresses.
            is_in_log = node.configuration() == node.core.configuration
            if is_in_log and self._changes.read(addresses.are_stored):
                return not node.core.change_pending
            if node.leads():
                await self._changes.decide(addresses.store)
        except (OnedError, Failure) as error:
            if type(error) is not self._logged:
                self._logged = type(error)
                _log.info("the new addresses are not stored yet", error=str(error))
        return False
