"""Follows the list of standing problems over time, and decides when a receiver is due a message.

Every server watches, so that a new leader knows for how long each problem has lasted. A change is
*ripe* once it has lasted long enough. A message waits a little for further ripe changes, so that a
cause and its consequences arrive together.

A server is *excused* for a while after an orderly stop, or while it joins. Its absence is then
neither a problem nor the end of one.
"""

import zlib
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from math import inf
from typing import NamedTuple

from msgspec.structs import replace

from oned.fitness import problem_list, problems
from oned.fitness.overview import Overview, State
from oned.fitness.problems import Concern
from oned.resources.notifications import incidents
from oned.resources.notifications.ledgers import MEMORY_SECONDS, Entry, Ledger, News, Repeats, Tally

BEGIN_SECONDS = 12.0
"""How long a problem must be listed, unless it declares more. Short gaps do not reset this."""
GAP_SECONDS = 60.0
END_SECONDS = 15.0
"""How long it must be gone."""

QUIET_SECONDS = 8.0
GATHER_SECONDS = 28.0
"""A message is sent once nothing has changed for the first time, and after the second at most."""

EXCUSED_SECONDS = 300.0
"""Enough for a machine's reboot, or for a pod to pull its image."""

NEW_LEADER_SECONDS = 120.0
"""How long a new leader may take to find a problem that only a leader can see."""

FREE_REPEATS = 3
"""How often a problem may begin, or the leader fail, before further messages are slowed down."""
PAUSE_SECONDS = 600.0
"""The first pause between repeated messages. It doubles, up to half an hour."""

_LEADERLESS = {problems.NO_QUORUM.name, problems.NO_LEADER.name}
_OF_ABSENCE = {problems.QUORUM.name, problems.NO_SUCCESSOR.name, problems.LAGGING.name}
_TICK_SECONDS_MAX = 3.0
"""A longer pause between two observations, as in a stalled process, proves no duration."""


@dataclass(slots=True)
class _Sighting:
    """A problem's latest form.

    Attributes:
        last: when it was last listed.
        counted_at: the same, but not while an excused server causes it.
        seconds: for how long it has counted.
        returns: how often it has returned meanwhile, after a short gap.
    """

    entry: Entry
    last: float
    counted_at: float = -inf
    seconds: float = 0.0
    returns: int = 0

    def counts(self, now: float) -> bool:
        """Return True if it counts now, or keeps returning faster than a message is gathered."""
        return now - self.counted_at <= (END_SECONDS if self.returns > FREE_REPEATS else 0)


class _Change(NamedTuple):
    """One difference between a ledger and the present.

    Attributes:
        part: the field of ``News`` for it.
        ripe_in: the seconds until it is ripe.
        is_repeat: it may join a message, but causes none.
    """

    part: str
    key: str
    value: Entry | Tally
    ripe_in: float = 0.0
    is_repeat: bool = False

    @property
    def identity(self) -> tuple[object, ...]:
        """What makes it another change. A problem's text does not, since it may have a figure."""
        value = self.value
        return self.part, self.key, value.extent if isinstance(value, Entry) else value.total


class _Gathering(NamedTuple):
    """The ripe changes for one receiver, when the first was ripe, and when they last changed."""

    changes: frozenset[tuple[object, ...]]
    first: float
    last: float


class Watch:
    """One server's memory of the list. Times are monotonic, except for ``wall``."""

    def __init__(self, now: float) -> None:
        self._now = self._leads_since = now
        self._sightings: dict[str, _Sighting] = {}
        self._stopped_at: dict[str, float] = {}
        self._joins_since: dict[str, float] = {}
        self._away_at: dict[str, float] = {}
        self._gatherings: dict[str, _Gathering] = {}

    def hear(self, server: str, now: float, *, is_stopping: bool) -> None:
        """Note a peer's report, which says whether it has begun an orderly stop."""
        if is_stopping:
            self._stopped_at[server] = now
        else:
            self._stopped_at.pop(server, None)

    def is_excused(self, server: str) -> bool:
        since = max(self._stopped_at.get(server, -inf), self._joins_since.get(server, -inf))
        return self._now - since < EXCUSED_SECONDS

    def observe(
        self, now: float, zone: Overview, objects: Mapping[str, Collection[object]], *, leads: bool
    ) -> None:
        """Note this server's present view. Call it about once a second.

        ``objects`` identifies the objects that have each problem, by the problem's name.
        """
        if not leads or now - self._now > END_SECONDS:
            self._leads_since = now
        before, self._now = self._now, now
        elapsed = min(now - before, _TICK_SECONDS_MAX)
        away = self._note_servers(zone)
        is_planned = bool(away) and all(map(self.is_excused, away))
        for entry in _entries(zone, objects):
            sighting = self._sightings.setdefault(entry.key, _Sighting(entry, now))
            if now - sighting.counted_at > GAP_SECONDS:
                sighting.seconds, sighting.returns = 0.0, 0
            elif sighting.last < before:
                sighting.returns += 1
            sighting.entry, sighting.last = entry, now
            if not (
                (entry.server in away and self.is_excused(entry.server))
                or (is_planned and entry.name in _OF_ABSENCE)
            ):
                sighting.counted_at = now
                sighting.seconds += elapsed
        self._sightings = {
            key: each for key, each in self._sightings.items() if now - each.last <= MEMORY_SECONDS
        }

    def _note_servers(self, zone: Overview) -> list[str]:
        """Note which servers are away or join, and return the names of both."""
        now = self._now
        away = [it.name for it in zone.servers if it.state is State.UNREACHABLE or not it.voter]
        self._away_at = {it.name: self._away_at.get(it.name, -inf) for it in zone.servers}
        self._away_at |= dict.fromkeys(away, now)
        self._joins_since = {
            it.name: self._joins_since.get(it.name, now) for it in zone.servers if not it.voter
        }
        return away

    def plan(self, receiver: str, ledger: Ledger, wall: float, *, leads: bool) -> News | None:
        """Return the message that a receiver is due now, or None. Call it after each ``observe``.

        A server that does not lead knows too little to say that something has ended. It reports
        only that the zone has no leader, with the likely causes, and only once.
        """
        changes = list(self._of_problems(ledger, wall))
        if leads:
            changes += [*self._of_ends(ledger), *_of_incidents(ledger, wall)]
        elif any(entry.name in _LEADERLESS for entry in ledger.told.values()):
            changes = []
        ripe = [change for change in changes if change.ripe_in <= 0]
        causes = [change for change in ripe if not change.is_repeat]
        if not causes or not (leads or any(_is_leaderless(change) for change in causes)):
            self._gatherings.pop(receiver, None)
            return None
        now = self._now
        identities = frozenset(change.identity for change in causes)
        gathering = self._gatherings.get(receiver, _Gathering(identities, now, now))
        is_more_coming = any(0 < change.ripe_in <= END_SECONDS for change in changes)
        if is_more_coming or identities != gathering.changes:
            gathering = _Gathering(identities, gathering.first, now)
        self._gatherings[receiver] = gathering
        if now < min(gathering.last + QUIET_SECONDS, gathering.first + GATHER_SECONDS):
            return None
        return _news(ripe)

    def note_sent(self, receiver: str) -> None:
        """Note that a receiver has got its message, so that the next one gathers anew."""
        self._gatherings.pop(receiver, None)

    def _of_problems(self, ledger: Ledger, wall: float) -> Iterator[_Change]:
        """Yield a change for each listed problem that is new to the ledger, or has changed."""
        for key, sighting in self._sightings.items():
            entry, told = sighting.entry, ledger.told.get(key)
            is_own_failure = ledger.error and entry.name == problems.RECEIVER.name
            if is_own_failure or not sighting.counts(self._now):
                continue
            if told is None:
                declared = problems.ALL.get(entry.name)
                needed = max(BEGIN_SECONDS, declared.notify_after_seconds if declared else 0)
                yield _Change("begun", key, entry, needed - sighting.seconds)
            elif entry.is_critical and not told.is_critical:
                yield _Change("changed", key, entry)
            elif entry.extent and entry.extent != told.extent:
                is_repeat = _is_too_soon(ledger.repeats.get(key), wall, free=1)
                yield _Change("changed", key, entry, is_repeat=is_repeat)

    def _of_ends(self, ledger: Ledger) -> Iterator[_Change]:
        """Yield a change for each problem in the ledger that this server knows to be gone.

        The end of one that keeps returning is held back, so its next return is no news.
        """
        for key, told in ledger.told.items():
            sighting = self._sightings.get(key)
            witness = (sighting.entry if sighting else told).witness
            since = max(sighting.last if sighting else -inf, self._away_at.get(witness, -inf))
            if since == self._now:
                continue
            gone = self._now - max(since, self._leads_since)
            declared = problems.ALL.get(told.name)
            ripe_in = END_SECONDS + (declared.after_seconds if declared else 0) - gone
            has_seen = sighting is not None and sighting.last > self._leads_since + END_SECONDS
            if witness and not (told.server or has_seen):
                ripe_in = max(ripe_in, self._leads_since + NEW_LEADER_SECONDS - self._now)
            pause = _pause(ledger.repeats.get(key, Repeats()).count - FREE_REPEATS)
            yield _Change("ended", key, told, ripe_in, is_repeat=gone < pause)


def _of_incidents(ledger: Ledger, wall: float) -> Iterator[_Change]:
    """Yield a change for each kind of which there are untold incidents."""
    for kind, tally in ledger.incidents.items():
        if tally.total > tally.told:
            free = FREE_REPEATS if kind == incidents.FAILOVER else 1
            is_repeat = _is_too_soon(ledger.repeats.get(kind), wall, free=free)
            yield _Change("incidents", kind, tally, is_repeat=is_repeat)


def _is_too_soon(repeats: Repeats | None, wall: float, *, free: int) -> bool:
    """Return True if another message on a subject must wait. The first ``free`` ones need not."""
    return bool(repeats and abs(wall - repeats.time) < _pause(repeats.recent(wall) + 1 - free))


def _pause(excess: int) -> float:
    """Return the pause that so many repeats beyond the free ones have earned."""
    # Half of the memory, or the count would start again after each pause.
    return min(PAUSE_SECONDS * 2.0 ** min(excess - 1, 8), MEMORY_SECONDS / 2) if excess > 0 else 0.0


def _is_leaderless(change: _Change) -> bool:
    return isinstance(change.value, Entry) and change.value.name in _LEADERLESS


def _news(changes: list[_Change]) -> News:
    """Return the content of a message with these changes."""

    def entries(part: str) -> tuple[Entry, ...]:
        return tuple(it.value for it in changes if it.part == part and isinstance(it.value, Entry))

    return News(
        begun=entries("begun"),
        changed=entries("changed"),
        ended=entries("ended"),
        incidents={it.key: it.value for it in changes if isinstance(it.value, Tally)},
    )


def _entries(zone: Overview, objects: Mapping[str, Collection[object]]) -> Iterator[Entry]:
    """Yield the list of standing problems without its notices, with one entry for each key."""
    reporters = defaultdict[str, set[str]](set)
    for server in zone.servers:
        for concern in server.problems:
            reporters[concern.name].add(server.name)
    by_key = defaultdict[tuple[str, str], list[Concern]](list)
    for concern in problem_list.standing(zone):
        if concern.severity != problem_list.NOTICE:
            by_key[concern.name, concern.server].append(concern)
    for (name, server_name), concerns in by_key.items():
        entry = Entry(
            name=name,
            server=server_name,
            is_critical=any(concern.severity == problem_list.CRITICAL for concern in concerns),
            text=". ".join(concern.text for concern in concerns),
            remedy=concerns[0].remedy,
            witness=server_name or ("".join(reporters[name]) if len(reporters[name]) == 1 else ""),
        )
        if affected := objects.get(name):
            entry = replace(entry, extent=f"{zlib.crc32(repr(affected).encode()):08x}")
        yield entry
