"""Checks that a floating IP works: that the leader has it, and that the API answers there.

In each *address round*, every server *asks* on its interface who has the address, as with an ARP
request. The holder's kernel answers. The questions are broadcasts, so they also show which servers
reach each other, even on interfaces without an address. Servers share their observations as a
``View``, and each reports only its own impairment: a fault that makes it less fit to lead.

Silence alone proves nothing, because a server may be in a routed site or in a network without ARP.
It counts only where there is evidence that an answer is due.

The leader also calls the API through the address, and the followers in its subnet connect to it.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from oned.fitness.impairments import ADDRESS, Finding, Severity, listed
from oned.fitness.probe import Probe
from oned.fitness.problems import FLOATING_IP

ROUND_SECONDS = 0.6
SILENT_ROUNDS = 3
"""Silence counts after this many rounds. A paused server counts none, and so blames nobody."""

HOOK_SECONDS = 8.0
"""How long a hook may take to add or remove the address."""

LEADER_SECONDS = 0.9
"""A cut-off leader reports one assessment later than the servers that are cut off with it."""

FOLLOWER_SECONDS = 1.9
"""How long a follower must be cut off. By then, the last report of a dead peer has expired."""

REMEMBER_SECONDS = 600.0
"""How long a former leader's failure counts, from when the zone's leaders have stopped failing."""


CALL_SECONDS = 3.0
"""Between calls through the floating IP, while they succeed."""

REFUSAL_SECONDS = 5.9
"""How long calls must fail. By then, the peers have reported a port that is blocked altogether."""

FAILED_CALLS = 3
"""This many calls in a row must fail."""

NEIGHBOUR_SECONDS = 60.0
"""How long a follower's kernel may still send to the address's former holder."""

_REFUSED = (
    "Let the API listen there (LISTEN_ADDRESS in oned.conf), and open its port in the firewall."
)


@dataclass(frozen=True, slots=True)
class Attempt:
    """The result of the leader's call through a floating IP, or of a follower's connection.

    Attributes:
        error: empty after a success.
    """

    port: int
    error: str = ""
    has_connected: bool = False


@dataclass(frozen=True, slots=True)
class Round:
    """What a server has noticed about one floating IP since the previous round.

    Attributes:
        mac: that of the configured interface; empty if it has none.
        other_macs: those of the machine's other interfaces, which may answer for it, as in a bond.
        holds: the address is on the configured interface.
        holds_elsewhere: it is on another interface of this machine.
        is_in_subnet: the interface has an address of its own in the floating IP's subnet.
        has_asked: False without a link, Ethernet or ``CAP_NET_RAW``.
        answers: the MAC addresses that have answered.
        askers: the MAC addresses that have asked the same question.
    """

    mac: str = ""
    other_macs: tuple[str, ...] = ()
    holds: bool = False
    holds_elsewhere: bool = False
    is_in_subnet: bool = False
    has_asked: bool = False
    answers: frozenset[str] = frozenset()
    askers: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class View:
    """What a server tells its peers about one floating IP. See also ``Round``.

    Attributes:
        holds: its machine has the address.
        is_asking: it has asked for long enough that silence means something.
        hears: the servers whose questions or answers arrive.
        has_met: the servers that it has heard since it started.
        reaches: the leader, if that answers.
        misses: the leader, if that has the address but does not answer.
        has_worked: it has had an answer from a leader, or has given one, since it started.
        is_failing: it leads, and the address does not work although no cause can be seen.
        listens: its API would listen on the address; None if that is not known.
        port: where it calls the API, if it leads and has the address.
        connects: the leader, if that accepts its connections at the address.
        cannot_connect: the leader, if that does not.
        is_refusing: it leads, and the API does not answer at the address.
    """

    mac: str = ""
    other_macs: tuple[str, ...] = ()
    holds: bool = False
    is_in_subnet: bool = False
    is_asking: bool = False
    hears: tuple[str, ...] = ()
    has_met: tuple[str, ...] = ()
    reaches: str = ""
    misses: str = ""
    has_worked: bool = False
    is_failing: bool = False
    listens: bool | None = None
    port: int = 0
    connects: str = ""
    cannot_connect: str = ""
    is_refusing: bool = False


class Roles(NamedTuple):
    """The names of the zone's leader and voters, as one server sees them.

    Attributes:
        leader: empty if there is none. A server names itself only once it serves.
    """

    leader: str
    voters: Collection[str]


@dataclass(frozen=True, slots=True)
class Segment:
    """The floating IP's network, as the views of all servers show it."""

    views: Mapping[str, View]
    roles: Roles

    def is_majority(self, names: Iterable[str]) -> bool:
        """Return True if ``names`` include more than half of the voters."""
        return 2 * len(set(names).intersection(self.roles.voters)) > len(self.roles.voters)

    def contacts(self, name: str) -> set[str]:
        """Return ``name`` and the servers with which it exchanges frames in both directions."""
        own = self.views[name]
        return {name} | {
            peer
            for peer, view in self.views.items()
            if (peer in own.hears and name in view.hears)
            or own.reaches == peer
            or view.reaches == name
        }

    def is_reachable(self, name: str) -> bool:
        """Return True if the server ``name`` is on the same network as a majority of the voters.

        That is so if it exchanges frames with a majority, or gets answers from a leader that does.
        """
        anchors = {name, self.views[name].reaches} & self.views.keys()
        return any(self.is_majority(self.contacts(anchor)) for anchor in anchors)

    def lost_peers(self, name: str) -> set[str]:
        """Return the servers with which ``name`` should exchange frames, but does not.

        Contact is expected if there was some earlier, or if both are in the floating IP's subnet
        and the peer is connected to a majority. Only peers that have been asking for several rounds
        count.
        """
        own = self.views[name]
        return {
            peer
            for peer, view in self.views.items()
            if view.is_asking
            and (
                peer in own.has_met
                or name in view.has_met
                or (own.is_in_subnet and view.is_in_subnet and self.is_reachable(peer))
            )
        } - self.contacts(name)

    def witnesses(self) -> list[str]:
        """Return the servers whose expected answer from the leader is missing.

        The list is empty unless they are a majority of the voters.
        """
        leader = self.roles.leader
        if leader not in self.views:
            return []
        lost = self.lost_peers(leader)
        names = [
            name
            for name, view in self.views.items()
            if view.misses == leader and (view.has_worked or name in lost)
        ]
        return names if self.is_majority(names) else []


class AddressWatch:
    """One server's observations of one floating IP, and its verdict on itself.

    Attributes:
        is_missing: this server leads, and its hook has not added the address in time.
        listens: see ``View``.
        refusal: why the API does not answer at the address, if this server leads; else empty.
        is_spare: the API answers at another floating IP, so this one may be for other services.
        is_port_blocked: this server has the impairment ``api_port``, which explains failed calls.
    """

    def __init__(self, server: str, ip: str, interface: str) -> None:
        self._server = server
        self._ip = ip
        self._interface = interface
        self._peers: Mapping[str, View] = {}
        self._round = Round()
        self._rounds_asked = 0
        self._silent_rounds: dict[str, int] = {}
        self._holder = ""
        self._unanswered_rounds = 0
        self._has_answered = False
        self._has_worked = False
        self._since: dict[str, float] = {}
        self._failure = ""
        self._failed_at = 0.0
        self._is_failing = False
        self.is_missing = False
        self.listens: bool | None = None
        self.refusal = ""
        self.is_spare = self.is_port_blocked = False
        self._callee = ""
        self._attempt: Attempt | None = None
        self._failed_calls = 0
        self._call_at = 0.0
        self._counts_from: float | None = None

    def record(self, observed: Round, leader: str) -> None:
        """Store a round's observations, and update for how long peers and ``leader`` were
        silent.
        """
        self._round = observed
        self._rounds_asked = self._rounds_asked + 1 if observed.has_asked else 0
        heard = self._owners(observed.answers | observed.askers)
        self._silent_rounds = {name: count + 1 for name, count in self._silent_rounds.items()}
        self._silent_rounds |= dict.fromkeys(heard, 0)

        is_due = observed.has_asked and leader in self._peers and self._peers[leader].holds
        holder = leader if is_due else ""
        if holder != self._holder:
            self._holder = holder
            self._unanswered_rounds = 0
            self._has_answered = False
        if holder in self._owners(observed.answers):
            self._unanswered_rounds = 0
            self._has_answered = self._has_worked = True
        else:
            self._unanswered_rounds += 1
        if (callee := self._choose_callee(leader)) != self._callee:
            self._callee = callee
            self._attempt = None
            self._failed_calls = 0
            self._call_at = 0.0
            self._counts_from = None

    def _choose_callee(self, leader: str) -> str:
        """Return ``leader`` if this server should be able to reach its API at the address."""
        if leader == self._server:
            return leader if self._round.holds or self._round.holds_elsewhere else ""
        is_near = self._round.is_in_subnet and self.view().reaches == leader
        return leader if is_near and self.port_of(leader) else ""

    def port_of(self, leader: str) -> int:
        """Return the port at which a peer calls its own API through the address, or 0."""
        return self._peers.get(leader, View()).port

    def due_call(self, now: float) -> str:
        """Return the leader if it is time to try its API at the address, and otherwise ""."""
        return self._callee if now >= self._call_at else ""

    def record_call(self, now: float, callee: str, attempt: Attempt | None) -> None:
        """Store the result of what ``due_call`` has asked for. None is no result."""
        if callee != self._callee:
            return
        has_failed = attempt is not None and bool(attempt.error)
        if callee == self._server or not has_failed:
            self._counts_from = now
        elif self._counts_from is None:
            self._counts_from = now + NEIGHBOUR_SECONDS
        self._attempt = attempt or self._attempt
        counts = has_failed and now >= self._counts_from
        self._failed_calls = self._failed_calls + 1 if counts else 0
        self._call_at = now if counts else now + CALL_SECONDS

    @property
    def is_answering(self) -> bool:
        """Whether the last call or connection through the address has succeeded."""
        return self._attempt is not None and not self._attempt.error and not self.refusal

    def _owners(self, macs: frozenset[str]) -> list[str]:
        """Return the names of the peers that have any of these MAC addresses.

        A machine may also answer itself, so the address of its own interface is ignored.
        """
        macs -= {self._round.mac}
        foreign = macs.difference(self._round.other_macs)
        return [
            name
            for name, view in self._peers.items()
            if view.mac in macs or not foreign.isdisjoint(view.other_macs)
        ]

    def view(self) -> View:
        """Return the summary of the recent rounds that this server sends to its peers."""
        is_silent = self._unanswered_rounds >= SILENT_ROUNDS
        hears = (name for name, count in self._silent_rounds.items() if count < SILENT_ROUNDS)
        return View(
            mac=self._round.mac,
            other_macs=self._round.other_macs,
            holds=self._round.holds or self._round.holds_elsewhere,
            is_in_subnet=self._round.is_in_subnet,
            is_asking=self._rounds_asked > 2 * SILENT_ROUNDS,
            hears=tuple(hears),
            has_met=tuple(self._silent_rounds),
            reaches=self._holder if self._has_answered and not is_silent else "",
            misses=self._holder if is_silent else "",
            has_worked=self._has_worked,
            is_failing=self._is_failing,
            listens=self.listens,
            port=self._attempt.port if self._attempt and self._callee == self._server else 0,
            connects=self._callee if self.is_answering else "",
            cannot_connect=self._callee if self._failed_calls >= FAILED_CALLS else "",
            is_refusing=bool(self.refusal),
        )

    def forget_failure(self) -> None:
        """Clear the remembered failure and all timers, for example because the hook was changed."""
        self._since = {}
        self._failure = self.refusal = ""
        self._is_failing = self.is_missing = False

    def judge(self, now: float, peers: Mapping[str, View], roles: Roles) -> str:
        """Store the peers' views, and return this server's impairment as a phrase, or "" if none.

        It also tracks how long each fault has lasted, and sets ``is_missing`` if this server leads
        but has not got the address in time. A failure that this server had as the leader is still
        returned until no leader has failed for ``REMEMBER_SECONDS``.
        """
        self._peers = peers
        self._has_worked |= any(view.reaches == self._server for view in peers.values())
        for removed in self._silent_rounds.keys() - {*peers, *roles.voters}:
            del self._silent_rounds[removed]
        segment = Segment({**peers, self._server: self.view()}, roles)
        earlier = self._since
        self._since = {}

        def has_lasted(condition: str, seconds: float) -> bool:
            """Record that ``condition`` holds now, and return True if it has held for
            ``seconds``.
            """
            self._since[condition] = earlier.get(condition, now)
            return now - self._since[condition] >= seconds

        self._is_failing = self.is_missing = False
        self.refusal = ""
        if roles.leader == self._server:
            verdict = self._judge_leader(segment, has_lasted)
        else:
            verdict = self._judge_follower(segment, has_lasted)
        # If failures expired while the leader fails, too, leadership would go round for ever.
        if self._is_failing or any(view.is_failing for view in peers.values()):
            self._failed_at = now
        elif now - self._failed_at >= REMEMBER_SECONDS:
            self._failure = ""
        return verdict or self._failure

    def outage(self, leader: str) -> str:
        """Return a message if the leader lacks the floating IP, and otherwise "".

        Only two servers report that: the leader itself, if its hook has not added the address in
        time, and a server whose own address failed when it last led. The message names the present
        holder, if any.
        """
        successor = self._peers.get(leader)
        if not self.is_missing and not (self._failure and successor and not successor.holds):
            return ""
        if answers := self._round.answers:
            holders = listed(self._owners(answers) or answers)
            return f"The floating IP {self._ip} is held by {holders}, and not by the leader"
        return f"Nobody holds the floating IP {self._ip}"

    def _judge_leader(self, segment: Segment, has_lasted: Callable[[str, float], bool]) -> str:
        """Return this leader's impairment as a phrase, or "", and update the remembered failure.

        It is impaired if its hook has not added the address in time, a majority gets no answer,
        or the API does not answer there.
        """
        address = f"the floating IP {self._ip} on {self._interface}"
        if not segment.views[self._server].holds:
            if not has_lasted("missing", HOOK_SECONDS):
                return ""
            self._is_failing = self.is_missing = True
            self._failure = f"did not get {address} from its leader hook, when it last led"
            return f"leads, but its leader hook has not added {address}"
        self._failure = ""
        witnesses = segment.witnesses()
        if not witnesses:
            return self._judge_calls(segment, has_lasted)
        if not has_lasted("cut off", LEADER_SECONDS):
            return ""
        if not segment.is_reachable(self._server):
            return self._cut_off(witnesses)
        self._is_failing = True
        self._failure = f"did not answer for {address}, when it last led"
        return f"has {address}, but does not answer {listed(witnesses)} when they ask for it"

    def _judge_calls(self, segment: Segment, has_lasted: Callable[[str, float], bool]) -> str:
        """Set ``refusal``, and return a phrase if the API of this leader answers at no floating IP.

        A firewall may treat the leader's own connections differently from others, so a follower
        that connects, or a majority that cannot, overrules it.
        """
        if (attempt := self._attempt) is None or self.is_port_blocked:
            return ""
        peers = self._peers
        is_open = any(view.connects == self._server for view in peers.values())
        refused = [name for name, view in peers.items() if view.cannot_connect == self._server]
        if self._failed_calls >= FAILED_CALLS and (attempt.has_connected or not is_open):
            cause = attempt.error
        elif not is_open and segment.is_majority(refused):
            cause = f"{listed(refused)} cannot connect"
        else:
            return ""
        if not has_lasted("refusing", REFUSAL_SECONDS):
            return ""
        self.refusal = f"the floating IP {self._ip}, port {attempt.port}: {cause}"
        if self.is_spare:
            return ""
        self._is_failing = True
        self._failure = f"did not serve the API at the floating IP {self._ip}, when it last led"
        return f"does not serve the API at {self.refusal}"

    def _judge_follower(self, segment: Segment, has_lasted: Callable[[str, float], bool]) -> str:
        """Return a phrase if this follower has the address, would not listen there, or is cut off.

        Return "" otherwise. A leader that answers without listening there shows that a proxy does.
        """
        own = segment.views[self._server]
        leader = segment.views.get(segment.roles.leader)
        is_left_over = self._round.holds and leader is not None and leader.mac != own.mac
        if is_left_over and has_lasted("left over", HOOK_SECONDS):
            return f"does not lead, but has the floating IP {self._ip} on {self._interface}"
        needs_listener = leader is not None and (leader.listens or leader.is_refusing)
        if self.listens is False and needs_listener and not self.is_spare:
            return f"would not serve the floating IP {self._ip}, which its LISTEN_ADDRESS excludes"
        if not own.is_asking or segment.is_reachable(self._server):
            return ""
        lost = segment.lost_peers(self._server)
        if lost and has_lasted("cut off", FOLLOWER_SECONDS):
            return self._cut_off(lost)
        # The leader is about to hand over, and must not choose this server.
        strangers = set(segment.witnesses()) - segment.contacts(self._server)
        return self._cut_off(strangers) if strangers else ""

    def _cut_off(self, peers: Iterable[str]) -> str:
        """Return the phrase that says this server has no contact with ``peers`` on the
        interface.
        """
        return (
            f"has a link on {self._interface}, but does not reach the network of the floating IP"
            f" {self._ip}: it has no contact there with {listed(peers)}"
        )


class FloatingIpProbe(Probe[dict[str, View]]):
    """Shares a view of each floating IP. A subclass calls ``record`` every ``ROUND_SECONDS``.

    Args:
        interfaces: the configured interface of each floating IP.

    Attributes:
        is_port_blocked: returns True while this server has the impairment ``api_port``.
    """

    name = "floating_ip"
    shares = dict[str, View]

    def __init__(
        self,
        server: str,
        interfaces: Mapping[str, str],
        roles: Callable[[], Roles],
        now: Callable[[], float],
    ) -> None:
        self._roles = roles
        self._now = now
        self.is_port_blocked: Callable[[], bool] = lambda: False
        self.watches = {ip: AddressWatch(server, ip, name) for ip, name in interfaces.items()}

    def record(self, ip: str, observed: Round) -> None:
        """Pass one round's observations to the ``AddressWatch`` of ``ip``."""
        self.watches[ip].record(observed, self._roles().leader)

    def facts(self) -> dict[str, View] | None:
        """Return this server's view of each floating IP, or None if none is configured."""
        return {ip: watch.view() for ip, watch in self.watches.items()} or None

    def judge(self, peers: Mapping[str, dict[str, View]]) -> Iterator[Finding]:
        """Update each watch with the peers' views, and yield the resulting findings.

        They are ``ADDRESS`` if this server is impaired, and ``FLOATING_IP`` if the leader lacks an
        address, or its API does not answer at one.
        """
        verdicts = []
        for ip, watch in self.watches.items():
            views = {name: facts[ip] for name, facts in peers.items() if ip in facts}
            watch.is_spare = any(self._serves(other, peers) for other in self.watches.keys() - {ip})
            watch.is_port_blocked = self.is_port_blocked()
            verdicts.append(watch.judge(self._now(), views, self._roles()))
        if any(verdicts):
            yield ADDRESS.found("; ".join(filter(None, verdicts)))
        outages = [watch.outage(self._roles().leader) for watch in self.watches.values()]
        if any(outages):
            yield FLOATING_IP.found(". ".join(filter(None, outages)))
        elif refusing := [watch for watch in self.watches.values() if watch.refusal]:
            yield FLOATING_IP.found(
                f"The API does not answer at {'; '.join(watch.refusal for watch in refusing)}",
                severity=Severity.NOTICE if refusing[0].is_spare else None,
                remedy=_REFUSED,
            )

    def _serves(self, ip: str, peers: Mapping[str, dict[str, View]]) -> bool:
        """Return True if the leader's API answers at ``ip``, and this server's would."""
        watch = self.watches[ip]
        leader = self._roles().leader
        if leader not in peers:
            return watch.is_answering
        return bool(watch.listens) and peers[leader].get(ip, View()).connects == leader
