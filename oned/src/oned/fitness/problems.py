"""Declares every standing problem: a condition that is listed for as long as it lasts.

``onezone check``, the console, ``/status``, the metric ``oned_problem`` and the manual all come
from these declarations. A probe reports a problem by returning ``found`` from its ``judge``. Only
the impairments among them can move the leader.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto

from oned.fitness import impairments
from oned.fitness.impairments import DETAIL_LENGTH, Finding, Severity


class Subject(Enum):
    """What a problem is about, which also decides who may see it."""

    SERVER = auto()
    """Listed once for each server that has it. Only administrators see it."""
    ZONE = auto()
    """Listed once, however many servers report it. Only administrators see it."""
    OBJECTS = auto()
    """Listed once, with the objects' IDs. Tenants see it for the objects that they may see."""


@dataclass(frozen=True, slots=True)
class Concern:
    """An entry in the list of standing problems. A notice may well be intended.

    It is complete in itself, because the peer or client that shows it may be of an older release.

    Attributes:
        server: empty if it is about the whole zone.
        name: that of its ``Problem``.
        text: a sentence without its full stop.
        failover: whether it concerns a failover.
    """

    server: str
    name: str
    severity: str
    text: str
    remedy: str
    failover: bool = True


@dataclass(frozen=True, slots=True)
class Problem:
    """A kind of standing problem.

    Attributes:
        when: when it is listed, for the manual.
        failover: it concerns a failover, so ``onezone check`` exits with 1 unless it is a notice.
        runbook: a page of docs/runbooks, if there is one.
        after_seconds: how long a probe must find it before it is listed.
    """

    name: str
    severity: Severity
    subject: Subject
    when: str
    remedy: str
    failover: bool = False
    runbook: str = ""
    after_seconds: float = 0.0

    def found(self, detail: str, *, severity: Severity | None = None, remedy: str = "") -> Finding:
        """Return a probe's finding.

        Args:
            detail: a phrase that follows the server's name if the subject is a server, and else a
                sentence without its full stop. The admin port shows it without a login, so it
                must contain no secret, and no name or text of a tenant.
            severity: replaces the declared one.
            remedy: replaces the declared one.
        """
        level = self.severity if severity is None else severity
        return Finding(self.name, int(level), detail[:DETAIL_LENGTH], remedy or self.remedy)

    def concern(self, text: str, *, server: str = "", remedy: str = "") -> Concern:
        """Return an entry for the list, with a whole sentence as its text."""
        severity = self.severity.name.lower()
        return Concern(server, self.name, severity, text, remedy or self.remedy, self.failover)


def concern_of(finding: Finding, server: str) -> Concern:
    """Turn a finding of this server's probes into an entry for the list."""
    problem, severity = ALL[finding.name], Severity(finding.severity).name.lower()
    about = server if problem.subject is Subject.SERVER else ""
    text = f"{about} {finding.detail}".lstrip()
    return Concern(about, problem.name, severity, text, finding.remedy, problem.failover)


# --- quorum and leadership --------------------------------------------------------------------

NO_QUORUM = Problem(
    "no_quorum",
    Severity.CRITICAL,
    Subject.ZONE,
    "Fewer than a majority of the voters can vote",
    "Bring back the missing servers. If they are lost, see"
    " docs/how-to/recover-from-lost-quorum.md.",
    failover=True,
    runbook="OneZoneQuorumLost",
)

NO_LEADER = Problem(
    "no_leader",
    Severity.CRITICAL,
    Subject.ZONE,
    "A majority can vote, but no server leads",
    "An election takes seconds. If this lasts, read the servers' logs.",
    failover=True,
    runbook="OneZoneNoLeader",
)

WRITES_STALLED = Problem(
    "writes_stalled",
    Severity.CRITICAL,
    Subject.ZONE,
    "The zone has a leader, but refuses changes or does not complete them",
    "Check the servers' disks and the network between them, and read the leader's log.",
    failover=True,
    runbook="OneZoneCommitsSlow",
)

FLOATING_IP = Problem(
    "floating_ip",
    Severity.CRITICAL,
    Subject.ZONE,
    "The leader's hook has not added the floating IP after 8 s",
    "Check RAFT_LEADER_HOOK, and read the hook's output in the leader's log.",
    failover=True,
    runbook="OneZoneFloatingIPInDoubt",
)

QUORUM = Problem(
    "quorum",
    Severity.CRITICAL,
    Subject.ZONE,
    "A voter is missing, and one more failure would stop the zone",
    "Bring back the missing servers.",
    failover=True,
    runbook="OneZoneQuorumAtRisk",
)

NO_SUCCESSOR = Problem(
    "no_successor",
    Severity.CRITICAL,
    Subject.ZONE,
    "No fit server could take over from the leader",
    "Repair the other servers.",
    failover=True,
    runbook="OneZoneServerImpaired",
)

STAYS = Problem(
    "stays",
    Severity.DEGRADED,
    Subject.SERVER,
    "It is impaired, but still leads",
    "Repair it, or choose another leader with 'onezone server-promote'.",
    failover=True,
    runbook="OneZoneServerImpaired",
)

KEPT = Problem(
    "kept",
    Severity.NOTICE,
    Subject.SERVER,
    "An administrator lets it lead despite impairments",
    "When that is no longer needed, run 'onezone server-release'.",
    failover=True,
)

TRANSFERS_OFF = Problem(
    "transfers_off",
    Severity.NOTICE,
    Subject.ZONE,
    "Automatic transfers are turned off on a server",
    "To turn them on, remove RAFT/AUTO_TRANSFER from oned.conf, and restart.",
    failover=True,
)

SIZE = Problem(
    "size",
    Severity.NOTICE,
    Subject.ZONE,
    "The zone has one or two voters",
    "For high availability, run three servers.",
    failover=True,
)

# --- servers ----------------------------------------------------------------------------------

UNREACHABLE = Problem(
    "unreachable",
    Severity.DEGRADED,
    Subject.SERVER,
    "It is down, fenced or cut off",
    "Start it, lift its fence, or repair the network. If it is lost, replace it.",
    failover=True,
    runbook="OneZoneServerDown",
)

LEARNER = Problem(
    "learner",
    Severity.DEGRADED,
    Subject.SERVER,
    "It has no vote until it has caught up",
    "Wait. If this lasts, read its log.",
    failover=True,
    runbook="OneZoneLearnerNotPromoted",
)

UNKNOWN = Problem(
    "unknown",
    Severity.NOTICE,
    Subject.SERVER,
    "Its release reports no fitness",
    "Finish the upgrade.",
    failover=True,
)

MYSQL_BEHIND = Problem(
    "mysql_behind",
    Severity.DEGRADED,
    Subject.SERVER,
    "Its copy in MySQL lacks changes, because MySQL is down, locked or slow",
    "Repair MySQL. The server then brings the copy up to date by itself.",
)

PEER_NAMES = Problem(
    "peer_names",
    Severity.DEGRADED,
    Subject.SERVER,
    "It cannot resolve the name of a peer, unless that is a stopped peer's name which is gone."
    " A notice if DNS fails only for hosts or other zones",
    "Repair DNS, or add the names to /etc/hosts. Meanwhile, the last known addresses are used.",
    failover=True,
)

SERVER_ENDPOINT = Problem(
    "server_endpoint",
    Severity.NOTICE,
    Subject.SERVER,
    "Its ONED_SERVER_ENDPOINT or ONED_SERVER_PEER is not the address that the zone has for it",
    "Correct the variable and restart it, or change its address with 'oned move': see"
    " docs/how-to/change-addresses.md.",
)

DESCRIPTORS = Problem(
    "descriptors",
    Severity.CRITICAL,
    Subject.SERVER,
    "It has run out of file descriptors",
    "Find what holds its connections open, or raise LimitNOFILE and restart it.",
    failover=True,
)

# --- the zone ---------------------------------------------------------------------------------

DISKS_SLOW = Problem(
    "disks_slow",
    Severity.DEGRADED,
    Subject.ZONE,
    "The disks of all servers are slow, so another leader would not help",
    "Stop what else uses the servers' storage, or move the databases to faster disks.",
    runbook="OneZoneDiskSlow",
)

CLOCK_HELD = Problem(
    "clock_held",
    Severity.DEGRADED,
    Subject.ZONE,
    "The clocks have leapt, so work that deletes by date is held",
    "Correct the clocks. If they are right, run 'onezone clock-accept'.",
)

BACKUP = Problem(
    "backup",
    Severity.DEGRADED,
    Subject.ZONE,
    "A scheduled backup of the zone has failed or is overdue",
    "Read the log of the job that takes the backup, repair the cause, and run it again.",
    runbook="OneZoneBackupStale",
)

ALL: dict[str, Problem] = {
    impairment.name: Problem(
        impairment.name,
        impairment.severity,
        Subject.SERVER,
        impairment.probe,
        impairment.remedy,
        failover=True,
        runbook="OneZoneServerImpaired",
        after_seconds=impairment.after_seconds,
    )
    for impairment in impairments.ALL.values()
} | {value.name: value for value in list(globals().values()) if isinstance(value, Problem)}
"""The impairments, and each problem that is declared above."""
