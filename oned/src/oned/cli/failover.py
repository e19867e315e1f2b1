"""Carries a command's calls through a change of the zone's leader.

A write gets a random idempotency key, and a call that fails or falls silent is repeated, at another
server if one is known. A probe (see ``oned.server.leader_probe``) asks a server who leads, which
servers there are, and whether writes leave receipts. It precedes the first write, because a later
answer would not prove that the first attempt has left one: the zone's level may have risen since.
Without that proof, a write has no key, and is repeated only if it has certainly not run.

Each request runs in a thread of its own, so that no phase of it can block the probes.
"""

import os
import socket
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property
from queue import Empty, SimpleQueue
from typing import Any, NamedTuple
from urllib.parse import urlsplit
lazy import json

from oned.base.addresses import is_loopback
from oned.base.constants import HOLD_SECONDS, PROBE_HEADER
from oned.cli import known_servers
from oned.cli.client import (
    ApiError,
    Client,
    ClientError,
    NoAnswerError,
    Parameters,
    UnreachableError,
    kind_of_status,
)
from oned.cli.known_servers import Known
from oned.model.calls.failures import Code, FailureKind

REPEAT_SECONDS = 60.0
"""No attempt begins later than this after the first. A receipt is safe for twice as long."""

STRANGER_SECONDS = 5.0
"""The same for an endpoint that is not known to be OneZone's, so that a wrong one soon fails."""

SILENCE_SECONDS = 1.0
"""How often the servers are probed while a request has no answer."""

_PROBE_SECONDS = 2.0
_PROBE_BYTES = 16384
_PAUSE_SECONDS = 0.1
_ROUTING_SECONDS = 10.0
"""How long after an election the zone's address may still lead to the former leader."""

_TRANSFER = "one.zone.transferleader"
"""It changes the leader itself, and leaves no receipt."""

_READ_VERBS = frozenset(
    """accounting audit bodies certificate config differences dryrun find firewall fitness ha info
    infoextended infoset level log maintenance migrations monitoring operations orders outcome
    raftstatus report showback showbacktotals version why""".split()  # noqa: SIM905
)


def is_read(method: str) -> bool:
    """Return True if the method is known to change nothing, here and in OpenNebula."""
    return method.rpartition(".")[2] in _READ_VERBS or method == "one.federation.status"


class Probed(NamedTuple):
    """The answer to a probe. The defaults stand for a server that does not know probes.

    Attributes:
        history: identifies the zone's data.
        leader_seconds: how long the server has known its leader.
        servers: the endpoints of the zone's servers.
    """

    history: str = ""
    term: int = -1
    has_leader: bool = False
    leader_seconds: float = 0.0
    keeps_receipts: bool = False
    servers: tuple[str, ...] = ()


@dataclass(slots=True)
class _Attempt:
    """One request, whose connection another thread can end."""

    sock: socket.socket | None = None
    is_abandoned: bool = False

    def note_connected(self, sock: socket.socket) -> None:
        """Remember the socket, or raise ``UnreachableError`` if nothing must be sent any more."""
        self.sock = sock
        if self.is_abandoned:
            raise UnreachableError("The request was given up")

    def abandon(self) -> None:
        """End the connection, or prevent the request if there is none yet."""
        self.is_abandoned = True
        if self.sock:
            with suppress(OSError):  # After SSLSocket.shutdown, a write would be in plain text.
                socket.socket.shutdown(self.sock, socket.SHUT_RDWR)


type _Request = Callable[[Client], Any]
type _Outcomes = SimpleQueue[tuple[Client, Any]]


def with_failover(client: Client) -> Client:
    """Return a copy of ``client`` whose calls outlast a change of the leader."""
    return replace(client, failover=_Failover(client.endpoint).call)


class _Failover:
    """What a command knows of its zone's servers, and which of them it calls now."""

    def __init__(self, first: str) -> None:
        self._first = first
        self._endpoint = ""
        self._probed: Probed | None = None
        self._servers: tuple[str, ...] = ()
        self._has_called = False

    def call(self, client: Client, method: str, parameters: Parameters) -> Any:
        """Do what ``Client.call`` does, with as many attempts as are safe and useful.

        Once an attempt at a write may have run, only its true answer or an error of the kind
        ``UNKNOWN`` ends the call.
        """
        writes = not is_read(method)
        if self._probed is None and (writes or self._has_called):  # One read needs no probe.
            self._meet(client)
        self._has_called = True
        has_receipt = self._probed and self._probed.keeps_receipts and method != _TRANSFER
        key = os.urandom(16).hex() if writes and has_receipt else ""
        return self._repeat(
            client, lambda server: server.call_once(method, parameters, key), writes=writes, key=key
        )

    def _meet(self, client: Client) -> None:
        """Probe the client's endpoint. One that takes connections, but no probes, is a stranger."""
        started = time.monotonic()
        try:
            probed = self._repeat(client, _probe)
            self._learn(self._at(client, self._endpoint), probed)
        except ClientError as error:
            if isinstance(error, UnreachableError) or error.kind is FailureKind.REFUSED:
                raise
            if time.monotonic() - started >= client.timeout_seconds:
                raise UnreachableError(str(error)) from error
            self._probed = self._probed or Probed()

    def _repeat(
        self, client: Client, request: _Request, *, writes: bool = False, key: str = ""
    ) -> Any:
        """Return the result of ``request``, trying it again after errors that a failover causes."""
        started = time.monotonic()
        deadline = started + min(REPEAT_SECONDS, client.timeout_seconds)
        is_repeatable = bool(key) or not writes
        lost = None
        is_first = True
        while True:
            server = self._at(client, self._endpoint)
            try:
                if is_repeatable:
                    return self._watch(client, server, request, deadline)
                return request(server)
            except ClientError as error:
                if writes and error.kind is FailureKind.UNKNOWN:
                    lost = error
                if lost and not is_repeatable:
                    raise
                patience = self._patience(server, error, is_first=is_first, is_lost=bool(lost))
                end = min(started + patience, deadline)
                # A zone that was restored meanwhile lacks the receipt of a write that has run.
                while patience and not self._find_server(client) and lost:
                    if time.monotonic() >= end:
                        break
                if time.monotonic() >= end:
                    raise error if lost is None or _is_true_answer(error) else lost from None
            is_first = False

    def _patience(
        self, server: Client, error: ClientError, *, is_first: bool, is_lost: bool
    ) -> float:
        """Return for how many seconds after its start a call is repeated that has this error."""
        if error.kind is FailureKind.REFUSED:
            return 0
        if isinstance(error, ApiError):
            if error.code == Code.AUTHENTICATION and not is_lost:  # It would count as a guess.
                return 0
            if self._probed is None:
                with suppress(ClientError):
                    self._learn(server, _probe(_quick(server)))
            if not self._knows_zone:
                return 0
            # The server has held the call for that long, or has stopped doing so in this outage.
            return REPEAT_SECONDS if is_lost else HOLD_SECONDS
        if self._knows_zone:
            return REPEAT_SECONDS
        if self._probed is None and self._remembered.servers:
            return HOLD_SECONDS
        is_unreached = is_first and isinstance(error, UnreachableError)
        is_fixed = is_loopback(urlsplit(server.endpoint.strip()).hostname or "")
        if is_unreached and (is_fixed or isinstance(error.__cause__, socket.gaierror)):
            return 0  # No election makes this address work.
        return STRANGER_SECONDS

    @cached_property
    def _remembered(self) -> Known:
        """What an earlier command has learned. It counts until a probe is answered."""
        return known_servers.load(self._first)

    @property
    def _knows_zone(self) -> bool:
        return self._probed is not None and self._probed.term >= 0

    def _watch(self, client: Client, server: Client, request: _Request, deadline: float) -> Any:
        """Send ``request`` to ``server``, and return its result, however long that takes.

        Raises:
            NoAnswerError: before ``deadline``, a probe has shown that no answer will come.
        """
        outcomes: _Outcomes = SimpleQueue()
        attempt = _Attempt()
        sender = replace(server, on_connect=attempt.note_connected)
        _start(outcomes, request, sender)
        started = time.monotonic()
        next_probes = started + SILENCE_SECONDS
        is_silent = False
        while True:
            try:
                source, outcome = outcomes.get(timeout=max(next_probes - time.monotonic(), 0))
            except Empty:
                next_probes = time.monotonic() + SILENCE_SECONDS
                if time.monotonic() < deadline and (self._probed is None or self._knows_zone):
                    self._probe_all(client, outcomes)
                continue
            if source is sender:
                if isinstance(outcome, Exception):
                    raise outcome
                return outcome
            if is_same := source.endpoint == server.endpoint:
                is_silent = not isinstance(outcome, Probed)
            if time.monotonic() >= deadline or not self._serves(outcome):
                continue
            is_unsent = attempt.sock is None or request is _probe
            is_recent = outcome.leader_seconds < time.monotonic() - started + _ROUTING_SECONDS
            is_new = is_recent and (self._probed is None or outcome.term > self._probed.term)
            if is_new or is_silent or (is_same and is_unsent):
                attempt.abandon()
                self._learn(source, outcome)
                raise NoAnswerError(f"{server.endpoint} did not answer")

    def _find_server(self, client: Client) -> bool:
        """Pause, and turn to the first server of the known history that says that it has a leader.

        Returns False if none says so soon.
        """
        time.sleep(_PAUSE_SECONDS)
        if not (self._knows_zone if self._probed else self._remembered.servers):
            return False
        outcomes: _Outcomes = SimpleQueue()
        with suppress(Empty):
            for _ in range(self._probe_all(client, outcomes)):
                source, outcome = outcomes.get(timeout=SILENCE_SECONDS / 2)
                if self._serves(outcome):
                    self._learn(source, outcome)
                    return True
        return False

    def _probe_all(self, client: Client, outcomes: _Outcomes) -> int:
        """Start a probe of each known server, and return their number. HTTPS is never given up."""
        schemes = ("https:", client.endpoint.partition("//")[0])
        servers = self._servers if self._probed else self._remembered.servers
        others = (endpoint for endpoint in servers if endpoint.startswith(schemes))
        endpoints = dict.fromkeys((self._endpoint or client.endpoint, client.endpoint, *others))
        started = 0
        for endpoint in endpoints:
            with suppress(ClientError):  # Its saved CA is unusable.
                _start(outcomes, _probe, _quick(self._at(client, endpoint)))
                started += 1
        return started

    def _serves(self, outcome: object) -> bool:
        """Return True if a probe's outcome is from a server of this zone with a current leader."""
        if not (isinstance(outcome, Probed) and outcome.has_leader):
            return False
        known = self._probed
        if known is None:
            return self._remembered.history in ("", outcome.history)
        return outcome.history == known.history and outcome.term >= known.term

    def _learn(self, server: Client, probed: Probed) -> None:
        """Send further requests to ``server``, which has answered a probe."""
        self._endpoint = server.endpoint
        self._servers = probed.servers or self._servers
        known_servers.save(self._first, Known(probed.history, self._servers))
        # Without a leader, the term may be that of an election whose winner is still to come.
        self._probed = probed if probed.has_leader else probed._replace(term=min(probed.term, 0))

    @staticmethod
    def _at(client: Client, endpoint: str) -> Client:
        """Return a client with the same settings for one of the zone's endpoints."""
        if endpoint in ("", client.endpoint):
            return client
        other = client.at(endpoint, timeout_seconds=client.timeout_seconds)
        return replace(other, linearizable=client.linearizable)


def _is_true_answer(error: ClientError) -> bool:
    """Return True if a repeated write has failed after the server looked for its receipt."""
    is_refusal = isinstance(error, ApiError) and error.kind is FailureKind.REFUSED
    return is_refusal and getattr(error, "code", None) != Code.AUTHENTICATION


def _quick(server: Client) -> Client:
    return replace(server, timeout_seconds=min(_PROBE_SECONDS, server.timeout_seconds))


def _probe(server: Client) -> Probed:
    """Probe a server. Raise ``ClientError`` if it, or a proxy before it, cannot answer now."""
    with server.answer("GET", None, None, {PROBE_HEADER: "1"}) as response:
        if (kind := kind_of_status(response)) is not FailureKind.REFUSED:
            text = f"{server.endpoint} answered {response.status} {response.reason}"
            raise ClientError(text, kind=kind)
        body = response.read(_PROBE_BYTES)
        if response.length and len(body) < _PROBE_BYTES:
            raise NoAnswerError(f"{server.endpoint} did not finish its answer")
    try:
        reply = json.loads(body)
        return Probed(
            str(reply["history"]),
            int(reply["term"]),
            reply["has_leader"] is True,
            float(reply["leader_seconds"]),
            reply["keeps_receipts"] is True,
            tuple(map(str, reply["servers"])),
        )
    except ValueError, TypeError, LookupError, OverflowError, RecursionError:
        return Probed()


def _start(outcomes: _Outcomes, request: _Request, server: Client) -> None:
    """Run ``request`` in a thread, which puts ``server`` and the result or error in the queue."""

    def run() -> None:
        try:
            outcomes.put((server, request(server)))
        except Exception as error:  # noqa: BLE001 - the waiting thread raises it
            outcomes.put((server, error))

    # A daemon thread, because a hanging connection must not delay the exit.
    threading.Thread(target=run, daemon=True).start()
