"""Decides which connections are dead, from conntrack entries and probe results. Does no I/O.

A *connection probe* is a test connection from this node to a server.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import NamedTuple

UNANSWERED_SECONDS = 0.7
"""An attempt that is unanswered for this long is stuck.

A response takes milliseconds, and clients retransmit after a second.
"""

SILENT_PROBES = 3
"""Missed probes in a row after which a server is considered gone.

A frozen server still answers, because its kernel does.
"""

FROZEN_ROUNDS = 7
"""Rounds for which a server must leave a probe's connection open to be considered frozen.

The probe has closed its own side, so a running process closes the other as soon as it accepts it.
"""

FORGET_SECONDS = 600.0
"""How long a server without connections through this node is still probed."""


class Address(NamedTuple):
    """An IP address and a TCP port."""

    ip: str
    port: int


class State(Enum):
    """The state of a connection."""

    ATTEMPT = auto()
    """The client has had no answer."""
    OPEN = auto()
    CLOSED = auto()
    """Kept by the kernel for two minutes, which reveals servers that only get short calls."""


class Flow(NamedTuple):
    """A connection in this node's conntrack table.

    Attributes:
        service: the address that the client connected to.
        server: the address that its packets are forwarded to.
    """

    client: Address
    service: Address
    server: Address
    state: State


class Changes(NamedTuple):
    """The result of one round of probes."""

    watched: set[Address]
    """Servers that have started to answer, so that missed probes count from now on."""
    gone: set[Address]
    """Servers whose open connections are to be reset."""


@dataclass(slots=True)
class _Server:
    """The probe state of one server.

    Attributes:
        seen: when the table last had a connection to it, in the caller's monotonic seconds.
        missed: probes missed since its last answer. None until it first answers, because a
            NetworkPolicy may admit clients but not this node.
        ignored: rounds since it last closed a probe's connection. None until it first does, because
            another program at this port may never do that.
        clients: those of its answered connections, when the table was last read.
        may_live: one of these was open or new. Without that, a silent server is not probed.
    """

    seen: float
    missed: int | None = None
    ignored: int | None = None
    clients: frozenset[Address] = frozenset()
    may_live: bool = False


@dataclass(slots=True)
class Cleaner:
    """Tracks connection attempts and servers, and decides which connections to drop."""

    _attempts: dict[Flow, float] = field(default_factory=dict)
    _servers: dict[Address, _Server] = field(default_factory=dict)
    _awaits_answers: bool = field(default=False, init=False)
    """Whether ``learn`` last saw an attempt, whose answer may reveal a server."""
    own_addresses: set[str] = field(default_factory=set, init=False)
    """The IP addresses that probes come from. Their closed connections are not clients'."""

    def needs_attempts(self, arrivals: Iterable[Flow] | None) -> bool:
        """Return True if ``stuck`` could find anything, so that the table must be read for it.

        ``arrivals`` are the connections that began since the last call, or None if unknown.
        """
        return arrivals is None or self.has_attempts or not all(map(self._is_direct, arrivals))

    def needs_flows(self, arrivals: Iterable[Flow] | None) -> bool:
        """Return True if ``learn`` could find a further server to probe.

        ``arrivals`` are the connections that began since the last call, or None if unknown.
        """
        if arrivals is None or self._awaits_answers:
            return True
        return not {flow.server for flow in arrivals} <= set(self.servers)

    def stuck(self, flows: Iterable[Flow], now: float) -> list[Flow]:
        """Record the unanswered attempts in ``flows``, and return those that are stuck.

        An attempt is stuck once it has been seen for ``UNANSWERED_SECONDS``. The caller deletes its
        entry, so that its next packet is routed again. Attempts to a server's own address are
        ignored.
        """
        self._attempts = {
            flow: self._attempts.get(flow, now)
            for flow in flows
            if flow.state is State.ATTEMPT and not self._is_direct(flow)
        }
        return [flow for flow, since in self._attempts.items() if now - since >= UNANSWERED_SECONDS]

    def _is_direct(self, flow: Flow) -> bool:
        """Return True if the client connected to a known server's own address, not to a Service.

        Such a connection, a probe for example, cannot be routed elsewhere. The absence of NAT would
        be a wrong test: an attempt to reach a floating IP before kube-proxy's rule exists has no
        NAT either, nor have its retransmissions.
        """
        return flow.service in self._servers

    def _is_former_probe(self, flow: Flow) -> bool:
        """Return True if this is a closed connection from this node to a server's own address."""
        is_own = flow.client.ip in self.own_addresses and flow.service == flow.server
        return is_own and flow.state is State.CLOSED

    @property
    def has_attempts(self) -> bool:
        """Whether any attempt is unanswered, in which case the table is read more often."""
        return bool(self._attempts)

    def learn(self, flows: Iterable[Flow], now: float) -> None:
        """Add the servers of the answered connections in ``flows`` to the servers to probe.

        Drop the servers that have had no such connection for ``FORGET_SECONDS``.
        """
        answered: dict[Address, list[Flow]] = {address: [] for address in self._servers}
        self._awaits_answers = False
        for flow in flows:
            if self._is_former_probe(flow):
                continue
            if flow.state is not State.ATTEMPT:
                answered.setdefault(flow.server, []).append(flow)
            elif not self._is_direct(flow):
                self._awaits_answers = True
        for address, own in answered.items():
            server = self._servers.setdefault(address, _Server(now))
            server.seen = now if own else server.seen
            server.may_live = any(
                flow.state is State.OPEN or flow.client not in server.clients for flow in own
            )
            server.clients = frozenset(flow.client for flow in own)
        self._servers = {
            address: server
            for address, server in self._servers.items()
            if now - server.seen < FORGET_SECONDS
        }

    @property
    def servers(self) -> Collection[Address]:
        """The servers to probe: those that answer, and those whose connections suggest it."""
        return tuple(
            address
            for address, server in self._servers.items()
            if server.missed is not None or server.may_live
        )

    def probed(self, answers: Mapping[Address, bool]) -> Changes:
        """Record one round of probes, and return the servers that began or ceased to answer.

        A server that has answered before is reported as gone after ``SILENT_PROBES`` missed probes
        in a row, and only once until it answers again: its address may be reused by a pod that this
        node cannot probe, or a NetworkPolicy may have been added.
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
                    server.may_live = False
                    changes.gone.add(address)
        return changes

    def frozen(self, closed: Mapping[Address, bool]) -> set[Address]:
        """Record which servers have closed an earlier probe's connection, and return frozen ones.

        Like a silent server, a frozen one is reported only once until it reacts again.
        """
        frozen = set()
        for address, has_closed in closed.items():
            server = self._servers[address]
            if has_closed:
                server.ignored = 0
            elif server.ignored is not None:
                server.ignored += 1
                if server.ignored == FROZEN_ROUNDS:
                    server.ignored = None
                    frozen.add(address)
        return frozen
