"""Decides when a host must *withhold* a gateway: stop answering for its addresses.

A host that is cut off cannot learn that its zone has given a gateway, or its addresses, to someone
else. But silence of the zone proves nothing, since gateways must work while the zone is down. So a
gateway is in doubt only while it is *alone*: it hears neither its leader nor its peer. It then
asks by ARP, and is withheld on either of two signs:

- Someone else answers for one of its addresses.
- None of the host's next hops answers any more. Then the host is *cut off*, and waits for the
  leader after its return.

If the second sign misleads, the gateway had no way out anyway, and its guests lose DHCP and DNS
too. The leader or the peer ends any doubt at once. Times are monotonic seconds.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum
from math import inf

from oned.agent.protocol.gateways import OUTSIDE

LEADER_SECONDS = 5.5
"""How long a sign of the leader lasts. An agent asks for one sooner, while a peer is missing."""
HOLD_SECONDS = 30.0
"""How long a gateway stays withheld after the last sign. A leader reconnects in much less."""
YIELD_SECONDS = 3.0

_ANSWER_SECONDS = 0.2
_ROUND_SECONDS = 1.0
_HURRIED_ROUND_SECONDS = 0.4
"""A standby must find a rival before it takes over, which can be 1.6 seconds after a change."""
_HURRY_SECONDS = 6.0
_BROADCAST_SECONDS = 3.0
_LEARN_SECONDS = 60.0
_UNANSWERED = 4
"""The number of questions in a row after which a next hop counts as silent."""

RIVAL = "Another machine answers for its address, and this host hears neither leader nor peer"
CUT_OFF = "Its host was cut off, and waits for the leader"
NO_WAY_OUT = "Its host has lost the outside network, so the other host takes over"


class Question(Enum):
    """What a gateway asks for by ARP."""

    PEER = "peer"
    NEXT_HOP = "next hop"
    OWN_ADDRESSES = "own addresses"


@dataclass
class Surroundings:
    """What all gateways of a host know together."""

    leader_at: float
    next_hop_at: float = -inf
    cut_off_until: float = -inf

    def has_leader(self, now: float) -> bool:
        return now - self.leader_at < LEADER_SECONDS


@dataclass
class Guard:
    """One gateway's questions, the answers to them, and the verdict.

    Attributes:
        is_peer_missing: it has no peer, or the last question got no answer on any side.
    """

    host: Surroundings
    is_peer_missing: bool = False
    _peer_at: dict[str, float] = field(default_factory=dict)
    _asked_at: float = -inf
    _broadcast_at: float = -inf
    _alone_since: float = inf
    _rival_until: float = -inf
    _knows_next_hop: bool = False
    _unanswered: int = 0
    _yielded_at: float | None = None

    def hear(self, answer: Question, side: str, now: float) -> None:
        """Note an answer that has arrived on one side."""
        if answer is Question.PEER:
            self._peer_at[side] = now
            self.is_peer_missing = False
        elif answer is Question.NEXT_HOP:
            self.host.next_hop_at = now
            self._knows_next_hop = True
            self._unanswered = 0
            self._yielded_at = None
        else:
            self._rival_until = now + HOLD_SECONDS

    def questions(self, now: float) -> list[Question]:
        """Return what to ask now, if anything. Call this several times a second."""
        if now - self._asked_at >= _ANSWER_SECONDS:
            self.is_peer_missing = max(self._peer_at.values(), default=-inf) < self._asked_at
        is_alone = self._is_alone(now)
        if not is_alone:
            self._alone_since = inf
        elif self._alone_since == inf:  # Ask at once, and let no old silence count.
            self._alone_since, self._asked_at, self._unanswered = now, -inf, 0
        pause = _ROUND_SECONDS if self.host.has_leader(now) else _HURRIED_ROUND_SECONDS
        if now - self._asked_at < pause:
            return []
        self._asked_at = now
        if now - self._broadcast_at < self._broadcast_pause(now):
            return [Question.PEER]
        self._broadcast_at = now
        self._unanswered += 1
        return [Question.PEER, Question.NEXT_HOP, *([Question.OWN_ADDRESSES] if is_alone else [])]

    def _broadcast_pause(self, now: float) -> float:
        """Return the seconds between the questions that the whole network receives."""
        if 0 <= now - self._alone_since < _HURRY_SECONDS or 0 < self._unanswered <= _UNANSWERED:
            return 0
        is_in_doubt = self._is_alone(now) or self._is_half_cut(now)
        return _BROADCAST_SECONDS if is_in_doubt else _LEARN_SECONDS

    def verdict(self, now: float, *, is_active: bool) -> str:
        """Return why the gateway must be withheld now, or "" if it may run."""
        host = self.host
        has_lost_next_hop = self._knows_next_hop and self._unanswered > _UNANSWERED
        if host.has_leader(now):
            host.cut_off_until = -inf
        if not self._is_alone(now):
            self._rival_until = -inf
            if is_active and has_lost_next_hop and self._is_half_cut(now):
                self._yielded_at = self._yielded_at or now  # Once, in case the peer is no better.
            is_yielding = self._yielded_at is not None and now - self._yielded_at < YIELD_SECONDS
            return NO_WAY_OUT if is_yielding else ""
        if has_lost_next_hop and now - host.next_hop_at > _BROADCAST_SECONDS + _ROUND_SECONDS:
            host.cut_off_until = now + HOLD_SECONDS
        if now < self._rival_until:
            return RIVAL
        return CUT_OFF if now < host.cut_off_until else ""

    def _is_alone(self, now: float) -> bool:
        return self.is_peer_missing and not self.host.has_leader(now)

    def _is_half_cut(self, now: float) -> bool:
        """Return True if the peer answers on the inside, but no longer on the outside."""
        silence = now - self._peer_at.get(OUTSIDE, now)
        return not self.is_peer_missing and silence > 2 * _ROUND_SECONDS
