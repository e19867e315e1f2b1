"""Which connections lead nowhere: decided from the table of connections and from probes."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import NamedTuple

__all__ = ["Address", "Changes", "Cleaner", "Flow", "State"]

UNANSWERED_SECONDS = 0.7
"""A connection attempt that had no answer for so long has met nobody: an answer takes milliseconds,
and clients retransmit after a second."""

SILENT_PROBES = 3
"""A server that answered before, and missed so many probes in a row, is gone. A paused one still
answers: its kernel does."""

FORGET_SECONDS = 600.0
"""A server with no connections through this node is remembered for so long."""


class Address(NamedTuple):
    """An IP address and a TCP port."""

    ip: str
    port: int


class State(Enum):
    """How far a connection has come."""

    ATTEMPT = auto()
    """The client has had no answer."""
    OPEN = auto()
    CLOSED = auto()
    """The kernel keeps it for two minutes: it reveals a server that gets only short calls."""


class Flow(NamedTuple):
    """A connection as this node knows it.

    Attributes:
        service: where the client thinks that it is connected to.
        server: where its packets go.
    """

    client: Address
    service: Address
    server: Address
    state: State


class Changes(NamedTuple):
    """What a round of probes found."""

    watched: set[Address]
    """Servers that have begun to answer: from now on their silence means something."""
    gone: set[Address]
    """Servers whose open connections are to be reset."""


@dataclass(slots=True)
class _Server:
    """What is known of one server.

    Attributes:
        seen: when the table last had a connection to it, in the caller's monotonic seconds.
        missed: probes since its last answer. None until it answers: a NetworkPolicy may let
            clients in, and not this node.
    """

    seen: float
    missed: int | None = None


@dataclass(slots=True)
class Cleaner:
    """Tracks connection attempts and servers, and decides which connections to drop."""

    _attempts: dict[Flow, float] = field(default_factory=dict)
    _servers: dict[Address, _Server] = field(default_factory=dict)

    def stuck(self, flows: Iterable[Flow], now: float) -> list[Flow]:
        """The attempts to remove from the table, so that their next packet is routed again."""
        self._attempts = {
            flow: self._attempts.get(flow, now)
            for flow in flows
            if flow.state is State.ATTEMPT and not self._is_direct(flow)
        }
        return [flow for flow, since in self._attempts.items() if now - since >= UNANSWERED_SECONDS]

    def _is_direct(self, flow: Flow) -> bool:
        """Whether the client names the server itself, as probes do: no other route exists.

        An untranslated address does not prove it: an attempt at a floating IP that arrives before
        kube-proxy's rule is untranslated too, and so are its retransmissions.
        """
        return flow.service in self._servers

    @property
    def has_attempts(self) -> bool:
        """Whether somebody waits for an answer: time to read the table more often."""
        return bool(self._attempts)

    def learn(self, flows: Iterable[Flow], now: float) -> None:
        """Take note of the servers that have answered clients, and forget those long unused."""
        for address in {flow.server for flow in flows if flow.state is not State.ATTEMPT}:
            self._servers.setdefault(address, _Server(now)).seen = now
        self._servers = {
            address: server
            for address, server in self._servers.items()
            if now - server.seen < FORGET_SECONDS
        }

    @property
    def servers(self) -> Collection[Address]:
        """Those to probe."""
        return tuple(self._servers)

    def probed(self, answers: Mapping[Address, bool]) -> Changes:
        """Take in which of ``servers`` answered.

        A server is gone once, until it answers again: its address may be given to a pod that this
        node cannot probe, or a NetworkPolicy may be new.
        """
        changes = Changes(set(), set())
        for address, has_answered in answers.items():
            server = self._servers[address]
            if has_answered:
                if server.missed is None:
                    changes.watched.add(address)
                server.missed = 0
            elif server.missed is not None:
                server.missed += 1
                if server.missed == SILENT_PROBES:
                    server.missed = None
                    changes.gone.add(address)
        return changes
