"""Declares all impairments: faults that make a running server less fit to lead.

An impaired leader automatically transfers leadership to a fitter server. Status, metrics, the
console, conditions and the manual all come from this list.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import IntEnum

DETAIL_LENGTH = 500
NAMES_SHOWN = 8


class Severity(IntEnum):
    NOTICE = 0
    """Reported, but no reason to change the leader."""
    DEGRADED = 1
    """Under this leader, some things would fail or be slow."""
    CRITICAL = 2
    """Under this leader, the zone would be of little use."""


@dataclass(frozen=True, slots=True)
class Finding:
    """An impairment that a server has now.

    It carries its severity and remedy, because the peer that shows it may be of an older release.

    Attributes:
        detail: a phrase that follows the server's name, such as "has no link on eth1".
    """

    name: str
    severity: int
    detail: str
    remedy: str


@dataclass(frozen=True, slots=True)
class Impairment:
    """Something that can keep a server from doing a leader's job.

    Attributes:
        probe: the condition under which a server has it, as text for the manual.
        after_seconds: how long a probe must find it before it counts.
        counts_as: another impairment that the same fault can cause. Both share one rate limit
            for automatic transfers.
    """

    name: str
    severity: Severity
    probe: str
    remedy: str
    after_seconds: float = 0.0
    counts_as: str = ""

    def found(self, detail: str, *, remedy: str = "") -> Finding:
        """Return a ``Finding`` of this impairment. ``detail`` is public, so put no secret in it.

        ``remedy`` overrides the declared one.
        """
        return Finding(self.name, int(self.severity), detail[:DETAIL_LENGTH], remedy or self.remedy)


ADDRESS = Impairment(
    "address",
    Severity.CRITICAL,
    "It could not hold the floating IP or write the leader's EndpointSlice, its leader hook"
    " cannot run or does not add the address, a majority cannot reach it on that network, or its"
    " API does not answer there",
    "Repair the link, the permission, the hook or the setting that the message names.",
)

API_PORT = Impairment(
    "api_port",
    Severity.CRITICAL,
    "No other server can connect to its ENDPOINT, so changes could not be forwarded to it",
    "Open the API port in this server's firewall, or correct its LISTEN_ADDRESS or ENDPOINT.",
)

DATABASE = Impairment(
    "database",
    Severity.CRITICAL,
    "Its database cannot be written, or its file was deleted",
    "Free or repair the disk, and the server recovers by itself.",
    counts_as="disk_space",
)

DESCRIPTORS = Impairment(
    "descriptors",
    Severity.CRITICAL,
    "It has run out of file descriptors within the last ten seconds",
    "See what holds them in /proc/PID/fd, or raise LimitNOFILE and restart this server.",
)

NO_HOSTS = Impairment(
    "no_hosts",
    Severity.CRITICAL,
    "It reaches none of the hosts that another server reaches",
    "Repair this server's route to the hosts, or its SSH files.",
    counts_as="hosts",
)

HOSTS = Impairment(
    "hosts",
    Severity.DEGRADED,
    "It cannot reach some hosts that another server reaches",
    "Check the route and the firewall between this server and these hosts.",
)

CLOCK = Impairment(
    "clock",
    Severity.DEGRADED,
    "Its clock differs from the majority's by more than 5 s, or has leapt without the majority's;"
    " or no majority can be had, and it differs from a peer's by more than 10 minutes",
    "Synchronise this server's clock, for example with chrony.",
)

PEERS = Impairment(
    "peers",
    Severity.DEGRADED,
    "It has no contact with a server that a third one has contact with",
    "Check the route and the firewall between these servers, on the peer port.",
    after_seconds=2.0,
)

CPU = Impairment(
    "cpu",
    Severity.DEGRADED,
    "Timers wake it 30 ms late and ten times later than a peer, and its own work is not the cause",
    "Stop what competes for this server's CPU or memory, or raise its limits.",
)

DISK_SPEED = Impairment(
    "disk_speed",
    Severity.DEGRADED,
    "Four syncs in a row each take 50 ms, and ten times as long as a peer's",
    "Stop what else uses this server's disk, or replace the disk.",
    counts_as="cpu",
)

DISK_SPACE = Impairment(
    "disk_space",
    Severity.DEGRADED,
    "The database's disk has less than 10 % and less than 4 GiB free, or almost no inodes."
    " Once the database is full, only that is listed",
    "Free space on this server's disk, or enlarge it.",
)

KEY = Impairment(
    "key",
    Severity.DEGRADED,
    "It lacks the zone's one_key, the SSH key for its hosts, a valid LDAP file or API certificate,"
    " or the archive's directory or credentials",
    "Provide what the message names. 'onezone serversync' copies keys from a server that has them.",
)

HOOK_SCRIPT = Impairment(
    "hook_script",
    Severity.DEGRADED,
    "It lacks the script of a hook, or cannot run it",
    "Store the script for all servers with 'onehook script-add FILE', or install the program.",
)

SETTINGS = Impairment(
    "settings",
    Severity.NOTICE,
    "Its oned.conf differs from a peer's in settings that decide calls",
    "Give all servers the same values, and restart them. This is expected during a rollout.",
)

ALL = {
    impairment.name: impairment
    for impairment in (
        *(ADDRESS, API_PORT, DATABASE, NO_HOSTS, HOSTS, CLOCK, PEERS, CPU),
        *(DISK_SPEED, DISK_SPACE, KEY, HOOK_SCRIPT, SETTINGS, DESCRIPTORS),
    )
}


def impairing(findings: Iterable[Finding]) -> list[Finding]:
    """Return the findings that are more severe than a notice, and so count against a server."""
    return [finding for finding in findings if finding.severity > Severity.NOTICE]


def cause(finding: Finding) -> str:
    """Return the name under which a leadership transfer for ``finding`` is rate-limited.

    That is the impairment's own name, or that of a related impairment with which it shares a limit.
    """
    return ALL[finding.name].counts_as or finding.name


def listed(names: Iterable[str]) -> str:
    """Return the names sorted and joined by commas. A long list ends in "and N more"."""
    ordered = sorted(names)
    more = len(ordered) - NAMES_SHOWN
    return ", ".join(ordered[:NAMES_SHOWN]) + (f" and {more} more" if more > 0 else "")
