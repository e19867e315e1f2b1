"""Diagnoses a zone, a Raft cluster: its leader, its members, and whether they have a quorum.

A leader is confirmed if two sources agree: its own view of its followers, and the reports of a
majority of the voters. Otherwise the zone is Uncertain, and nothing is forced.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum

from onezone_operator.models.observed import Member, ObservedZone, ServerReport

CONTACT_SECONDS = 5.0
"""A follower without contact to the leader for this long counts as down.

Heartbeats are answered several times a second, so this is far more than a slow response.
"""

CATCH_UP_LAG = 1000
"""Entries. A voter further behind than this would slow down or stop commits if it were needed."""

_LEADING = frozenset({"leader", "solo"})

_NO_SERVER = -1
"""``leader_id`` of a server that knows no leader."""


class Health(StrEnum):
    """The state of a zone in one word.

    It is the reason of the condition Quorate, and is shown in ``status.diagnosis`` and by the
    plugin.
    """

    NOT_BOOTSTRAPPED = "NotBootstrapped"
    """The zone's database was never created, so nothing can be lost."""
    HIBERNATED = "Hibernated"
    """The user has hibernated the zone, and too few servers are left for a quorum."""
    HEALTHY = "Healthy"
    """One leader, and every member follows it."""
    PARTIAL = "Partial"
    """One leader with a quorum; some member does not follow."""
    CONVERTING = "Converting"
    """A leader converts the data of an earlier release. Until then the zone serves no calls."""
    NO_LEADER = "NoLeader"
    """A quorum answers, but no server leads: an election, or trouble between the servers."""
    NO_QUORUM = "NoQuorum"
    """Fewer servers answer than a quorum needs."""
    SPLIT = "SplitBrain"
    """Two servers lead in the same term, or in different zones.

    Raft and the certificates should make this impossible.
    """
    UNCERTAIN = "Uncertain"
    """A server claims or is reported to lead, but no quorum confirms it."""
    UNKNOWN = "Unknown"
    """No server answered."""


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """The conclusion from all servers' reports.

    Attributes:
        leader: the report of the leader that a quorum follows; None without a quorum.
        members: as the leader reports them, or else the most up-to-date server.
        healthy: names of members that answer, follow this leader and are not far behind.
        is_settled: no membership change is in progress.
    """

    health: Health
    leader: ServerReport | None
    members: tuple[Member, ...]
    healthy: frozenset[str]
    is_settled: bool

    @property
    def is_quorate(self) -> bool:
        """Whether the zone has a leader that a majority of the voters confirms."""
        return self.leader is not None

    @property
    def voters(self) -> tuple[Member, ...]:
        """Members whose vote counts."""
        return tuple(member for member in self.members if member.voter)

    @property
    def healthy_voters(self) -> int:
        """The number of voters that answer, follow the leader and are not far behind."""
        return sum(member.name in self.healthy for member in self.voters)


def majority(voters: int) -> int:
    """The least number of voters that is a quorum."""
    return voters // 2 + 1


def diagnose(observed: ObservedZone, *, zone_uuid: str | None) -> Diagnosis:
    """Return the zone's health, leader and members, as derived from the servers' reports.

    Servers that have no database or are fenced (isolated on purpose) are ignored. So are those with
    another UUID than ``zone_uuid``, if that is given, except that a second leader among them counts
    as a split brain. The same reports are diagnosed only once.
    """
    known = observed.diagnoses.get(zone_uuid)
    if known is None or known[0] is not observed.reports:
        known = observed.diagnoses[zone_uuid] = observed.reports, _diagnose(observed, zone_uuid)
    diagnosis: Diagnosis = known[1]
    return diagnosis


def _diagnose(observed: ObservedZone, zone_uuid: str | None) -> Diagnosis:
    """Derive the diagnosis that ``diagnose`` returns."""
    reports = {
        name: report
        for name, report in observed.reports.items()
        if report.initialised
        and report.state != "fenced"
        and (zone_uuid is None or report.zone_uuid == zone_uuid)
    }
    if _is_split(observed.reports.values()):
        return Diagnosis(Health.SPLIT, None, _known_members(reports), frozenset(), False)
    leaders = [report for report in reports.values() if _is_leading(report)]
    if not leaders:
        return _without_leader(reports)
    return _with_leader(max(leaders, key=lambda report: report.term), reports)


def _is_split(reports: Iterable[ServerReport]) -> bool:
    """Whether two servers lead in the same term, even an old one, or in different zones.

    Two leaders of different terms are normal for a moment.
    """
    leaders = [report for report in reports if report.initialised and _is_leading(report)]
    terms = {leader.term for leader in leaders}
    zones = {leader.zone_uuid for leader in leaders}
    return len(terms) < len(leaders) or len(zones) > 1


def _with_leader(leader: ServerReport, reports: Mapping[str, ServerReport]) -> Diagnosis:
    """Diagnose a zone in which the server ``leader`` claims to lead.

    The health is Uncertain unless a majority of the voters report following that server, and it
    reports contact with a majority. Then it is Healthy if all members follow and are caught up, or
    else Partial.
    """
    voters = [member for member in leader.members if member.voter]
    following = {member.name for member in leader.members if _is_following(member, leader, reports)}
    in_contact = {member.name for member in leader.members if _is_in_contact(member, leader)}
    needed = majority(len(voters))
    confirmed = sum(member.name in following for member in voters)
    reached = sum(member.name in in_contact for member in voters)
    healthy = frozenset(
        member.name
        for member in leader.members
        if member.name in following & in_contact and (member.lag or 0) <= CATCH_UP_LAG
    )
    if not voters or confirmed < needed or reached < needed:
        return Diagnosis(
            Health.UNCERTAIN, None, leader.members, healthy, leader.configuration_committed
        )
    complete = len(healthy) == len(leader.members)
    return Diagnosis(
        Health.HEALTHY if complete else Health.PARTIAL,
        leader,
        leader.members,
        healthy,
        leader.configuration_committed,
    )


def _without_leader(reports: Mapping[str, ServerReport]) -> Diagnosis:
    """Diagnose a zone in which no answering server leads and serves.

    The health is Converting, NoLeader, NoQuorum, Uncertain, or Unknown if no report lists the
    members.
    """
    members = _known_members(reports)
    if not members:
        return Diagnosis(Health.UNKNOWN, None, (), frozenset(), False)
    voters = [member for member in members if member.voter]
    answering = [reports[member.name] for member in voters if member.name in reports]
    if len(answering) >= majority(len(voters)):
        health = Health.CONVERTING if find_conversion(answering) else Health.NO_LEADER
    else:
        # A voter forgets its leader before it campaigns. If one still has a leader that we cannot
        # reach, it may be the operator that is partitioned.
        ids = {report.server_id for report in reports.values()}
        has_unseen_leader = any(
            report.leader_id not in {None, _NO_SERVER, *ids} for report in answering
        )
        health = Health.UNCERTAIN if has_unseen_leader else Health.NO_QUORUM
    return Diagnosis(health, None, members, frozenset(), False)


def find_conversion(reports: Iterable[ServerReport]) -> str:
    """Return why the zone is closed, in the words of a leader that converts it, or else ""."""
    return next((it.closed for it in reports if it.closed and it.state in _LEADING), "")


def _is_leading(report: ServerReport) -> bool:
    """Return True if the server leads and serves.

    A standby counts even while closed: it stays so as long as its primary, and can be promoted.
    """
    is_open = not report.closed or report.standby is not None
    return report.state in _LEADING and report.serving and is_open


def _is_following(
    member: Member, leader: ServerReport, reports: Mapping[str, ServerReport]
) -> bool:
    """Return True if the member itself reports that it is or follows ``leader``, in its term."""
    report = reports.get(member.name)
    if report is None or report.term != leader.term:
        return False
    return leader.server_id in {report.server_id, report.leader_id}


def _is_in_contact(member: Member, leader: ServerReport) -> bool:
    """Return True if the member is the leader, or answered it within ``CONTACT_SECONDS``."""
    if member.id == leader.server_id:
        return True
    seconds = member.last_contact_seconds
    return seconds is not None and seconds <= CONTACT_SECONDS


def _known_members(reports: Mapping[str, ServerReport]) -> tuple[Member, ...]:
    """Return the members as reported by the server with the highest term and commit index."""
    with_members = [report for report in reports.values() if report.members]
    if not with_members:
        return ()
    return max(with_members, key=lambda report: (report.term, report.commit, report.name)).members
