"""Declares every standing problem: a condition that is listed for as long as it lasts.

``onezone check``, the console, ``/status``, the metric ``oned_problem`` and the manual all come
from these declarations. A probe reports a problem by returning ``found`` from its ``judge``. Only
the impairments among them can move the leader.
"""

from dataclasses import dataclass
from enum import Enum, auto

from oned.fitness import impairments
from oned.fitness.impairments import DETAIL_LENGTH, Finding, Severity
from oned.manual import cite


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
        remedy: for bare metal. ``remedies`` has its variants for other platforms.
        failover: it concerns a failover, so ``onezone check`` exits with 1 unless it is a notice.
        runbook: a page of docs/runbooks, if there is one.
        after_seconds: how long a probe must find it before it is listed.
        notify_after_seconds: how long it must be listed before receivers are told, if ordinary
            work causes it for a while.
    """

    name: str
    severity: Severity
    subject: Subject
    when: str
    remedy: str
    failover: bool = False
    runbook: str = ""
    after_seconds: float = 0.0
    notify_after_seconds: float = 0.0

    def found(self, detail: str, *, severity: Severity | None = None, remedy: str = "") -> Finding:
        """Return a ``Finding`` of this problem, for a probe to report.

        Args:
            detail: a phrase that follows the server's name if the subject is a server, and else a
                sentence without its full stop. The admin port shows it without a login, so it
                must contain no secret, and no name or text of a tenant.
            severity: overrides the declared severity.
            remedy: overrides the declared remedy.
        """
        level = self.severity if severity is None else severity
        return Finding(self.name, int(level), detail[:DETAIL_LENGTH], remedy or self.remedy)

    def concern(self, text: str, *, server: str = "", remedy: str = "") -> Concern:
        """Return this problem's entry for the list of standing problems.

        ``text`` is a complete sentence. An empty ``server`` means the whole zone, and an empty
        ``remedy`` the declared one.
        """
        severity = self.severity.name.lower()
        return Concern(server, self.name, severity, text, remedy or self.remedy, self.failover)


def concern_of(finding: Finding, server: str) -> Concern:
    """Convert a finding of ``server``'s probes to an entry for the list of standing problems."""
    problem = ALL[finding.name]
    severity = Severity(finding.severity).name.lower()
    about = server if problem.subject is Subject.SERVER else ""
    text = f"{about} {finding.detail}".lstrip()
    return Concern(about, problem.name, severity, text, finding.remedy, problem.failover)


# --- quorum and leadership --------------------------------------------------------------------

NO_QUORUM = Problem(
    "no_quorum",
    Severity.CRITICAL,
    Subject.ZONE,
    "Fewer than a majority of the voters can vote",
    f"Bring back the missing servers. If they are lost, see {cite('recover-from-a-disaster')}.",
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
    "The leader's hook has not added the floating IP after 8 s, or the API does not answer there."
    " A notice if it answers at another floating IP",
    "Check RAFT_LEADER_HOOK, and read the hook's output in the leader's log.",
    failover=True,
    runbook="OneZoneFloatingIPInDoubt",
)

QUORUM = Problem(
    "quorum",
    Severity.CRITICAL,
    Subject.ZONE,
    "A server is missing or cannot vote, and one more failure would stop the zone",
    "Bring back the missing servers.",
    failover=True,
    runbook="OneZoneQuorumAtRisk",
)

NO_SUCCESSOR = Problem(
    "no_successor",
    Severity.CRITICAL,
    Subject.ZONE,
    "If the leader failed, no server could be elected, or only one with a critical impairment",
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
    "The zone has one or two servers",
    "For high availability, run three servers.",
    failover=True,
)

# --- servers ----------------------------------------------------------------------------------

UNREACHABLE = Problem(
    "unreachable",
    Severity.DEGRADED,
    Subject.SERVER,
    "It is down, fenced or cut off",
    "Start it, lift its fence, or repair the network. If it runs, read its log. If it is lost,"
    f" see {cite('replace-a-server')}.",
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


MYSQL_BEHIND = Problem(
    "mysql_behind",
    Severity.DEGRADED,
    Subject.SERVER,
    "Its copy in MySQL lacks changes, because MySQL is down, locked or slow",
    "Repair MySQL. The server then brings the copy up to date by itself.",
)

DATABASE_REPLACED = Problem(
    "database_replaced",
    Severity.DEGRADED,
    Subject.SERVER,
    "Its database was damaged and replaced in the last seven days, and the damaged file is kept",
    "Check this server's disk and memory. Then delete the damaged files.",
    runbook="OneZoneDatabaseTrouble",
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
    "If it has moved, run the same 'oned move' on every server, this one included: see"
    f" {cite('change-addresses')}. Otherwise, correct the variable and restart it.",
)

MOVE_PENDING = Problem(
    "move_pending",
    Severity.DEGRADED,
    Subject.SERVER,
    "It has new addresses from 'oned move' that the zone lacks, and would store them as the leader",
    "Run the same 'oned move' on every server. To undo it, run it here with the former addresses.",
    failover=True,
    after_seconds=5.0,
    notify_after_seconds=300,
)

TROUBLE = Problem(
    "trouble",
    Severity.CRITICAL,
    Subject.SERVER,
    "It refuses a peer's data, finds that the databases differ, or has a floating IP in doubt",
    f"Read its log, and {cite('troubleshooting')}.",
    failover=True,
    runbook="OneZoneDatabaseTrouble",
)

CERTIFICATE = Problem(
    "certificate",
    Severity.DEGRADED,
    Subject.SERVER,
    "Its peer or API certificate has less than 30 days and a quarter of its lifetime left."
    " Critical below 7 days and a twelfth",
    f"Run 'oned pki renew' there, or install a new certificate: see {cite('renew-certificates')}.",
    runbook="OneZoneCertificateExpiring",
)

IDENTITY_PROVIDER = Problem(
    "identity_provider",
    Severity.DEGRADED,
    Subject.SERVER,
    "Twice in a row, it gets no answer from the OpenID Connect provider, or from any server of"
    " an LDAP directory, or cannot verify their TLS",
    "Repair the provider, or this server's route to it. Local passwords and tokens still work.",
)

TASK_FAILING = Problem(
    "task_failing",
    Severity.DEGRADED,
    Subject.SERVER,
    "A background task has failed unexpectedly three times in the last five minutes",
    "Report the traceback in the server's log as a bug. If the failures go on, restart the server.",
)

NEXT_START = Problem(
    "next_start",
    Severity.DEGRADED,
    Subject.SERVER,
    "It would not start after a reboot: its systemd unit is not enabled, or its oned.conf or"
    " oned.env on disk would be refused",
    "Run 'oned check' there, and correct what it names.",
    after_seconds=10.0,
    notify_after_seconds=300,  # as while somebody edits the file
)

AUDIT_OFF = Problem(
    "audit_off",
    Severity.DEGRADED,
    Subject.SERVER,
    "Its audit trail is turned off",
    "Remove AUDIT/ENABLED from its oned.conf, and restart it.",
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

RESTORE_WAITS = Problem(
    "restore_waits",
    Severity.DEGRADED,
    Subject.ZONE,
    "A restored zone cannot compare a host or datastore, and refuses what might collide with it",
    "'onezone reclaim' shows why. Bring it back, or make sure that it is off and run 'onezone"
    " reclaim --give-up NAME'.",
)

RESTORE_DIFFERS = Problem(
    "restore_differs",
    Severity.DEGRADED,
    Subject.ZONE,
    "VMs, their backups or gateways have changed since the point to which the zone was restored",
    "Run 'onezone reclaim'. It shows the differences, and asks before it takes them in.",
)

PROTECTION = Problem(
    "protection",
    Severity.NOTICE,
    Subject.ZONE,
    "The credentials of an upgraded, restored or imported zone are not protected yet, so a copy of"
    " the database is enough to log in",
    f"Remove the cause, and the leader goes on by itself: see {cite('protected-credentials')}.",
    after_seconds=5,
)

RECOVERY_KEY = Problem(
    "recovery_key",
    Severity.NOTICE,
    Subject.ZONE,
    "A server has no sealing key, so only one_key opens its backups, and they lack the CA. A local"
    " zone needs none. Or a server still has the recovery key itself",
    "Keep a copy of /var/lib/one/.one/one_key away from the servers. Better, run 'onedb seal"
    " --new-key FILE' on the CA's server, then 'oned pki renew' on the others.",
)

NO_BACKUPS = Problem(
    "no_backups",
    Severity.NOTICE,
    Subject.ZONE,
    "No server has taken a nightly backup, and no schedule has been reported. A standby, a local"
    " zone and a zone on loopback need none",
    f"Schedule backups: see {cite('back-up-a-zone')}.",
)

BACKUPS_LOCAL = Problem(
    "backups_local",
    Severity.NOTICE,
    Subject.ZONE,
    "The nightly backups are only on the servers' own disks",
    "Set ONE_BACKUPS in /etc/one/oned.env to a directory on a network file system. Or copy the"
    " backups with a daily job that ends with 'touch /var/lib/one/nightly-backup.copied'.",
)

ARCHIVE = Problem(
    "archive",
    Severity.DEGRADED,
    Subject.ZONE,
    "The archive of the log cannot be written, or is more than a minute behind",
    "Repair ARCHIVE/LOCATION. The leader's log has the error.",
    runbook="OneZoneArchiveFailing",
    after_seconds=10.0,
)

AUTHORITY = Problem(
    "authority",
    Severity.DEGRADED,
    Subject.ZONE,
    "The CA of a peer or API certificate has less than a year and a quarter of its lifetime"
    " left. Critical below 7 days and a twelfth",
    f"Rotate the CA, since no certificate outlasts it: see {cite('renew-certificates')}.",
)

NO_AUTHORITY = Problem(
    "no_authority",
    Severity.DEGRADED,
    Subject.ZONE,
    "All servers run, but none serves the zone's CA any more. A notice without the package",
    "Run 'oned pki serve' on the server that has /etc/one/ca/ca.key. If none has,"
    f" see {cite('replace-a-server#the-first-server-is-lost')}.",
    after_seconds=20.0,
    notify_after_seconds=300,
)

PUBLIC_CERTIFICATE = Problem(
    "public_certificate",
    Severity.DEGRADED,
    Subject.ZONE,
    "The public certificate has less than 30 days and a quarter of its lifetime left."
    " Critical below 7 days and a twelfth",
    f"Renew it, and set it with 'onezone certificate': see {cite('own-certificate')}.",
)

PUBLIC_CERTIFICATE_UNUSABLE = Problem(
    "public_certificate_unusable",
    Severity.DEGRADED,
    Subject.SERVER,
    "It cannot decrypt or load the public certificate",
    "Give it the zone's one_key. If that was lost, set the certificate again with"
    " 'onezone certificate'.",
    after_seconds=30,
)

RECEIVER = Problem(
    "receiver",
    Severity.DEGRADED,
    Subject.ZONE,
    "A receiver of notifications has failed twice in a row",
    "Repair it, or the servers' route to it, and run 'onezone notify test NAME'. To change its URL,"
    " add it again.",
)

ZONE_DISABLED = Problem(
    "zone_disabled",
    Severity.DEGRADED,
    Subject.ZONE,
    "The zone is disabled",
    "When the maintenance is over, run 'onezone enable'.",
    notify_after_seconds=3600,
)

CLOSED = Problem(
    "closed",
    Severity.DEGRADED,
    Subject.SERVER,
    "The server refuses calls until the zone's data is converted to the current format",
    "Do what its text says, if it names an obstacle. Otherwise wait: the leader converts the data.",
    notify_after_seconds=300,
)

LEVEL_HELD = Problem(
    "level_held",
    Severity.NOTICE,
    Subject.ZONE,
    "The zone is held below its release's level, and lacks that level's features and safeguards",
    "When you no longer need a rollback, run 'onezone level --release'.",
)

INACTIVE = Problem(
    "inactive",
    Severity.DEGRADED,
    Subject.ZONE,
    "A restored or imported zone is not activated. A notice in a standby, and while it activates",
    "Stop the old front-ends, and run 'onezone activate'.",
    runbook="OneZoneInactive",
)

TAKEOVER = Problem(
    "takeover",
    Severity.CRITICAL,
    Subject.ZONE,
    "A host or the federation reports that another zone has taken over",
    f"Find out which zone is in use, and stop the other: see {cite('standby')}.",
    runbook="OneZoneTakeoverReported",
)

STANDBY = Problem(
    "standby",
    Severity.DEGRADED,
    Subject.ZONE,
    "A standby cannot follow its primary, or is more than five minutes behind",
    "Check the primary's archive and STANDBY/LOCATION. 'onezone show' has the error.",
    runbook="OneZoneStandbyNotFollowing",
    after_seconds=10.0,
)

FEDERATION = Problem(
    "federation",
    Severity.DEGRADED,
    Subject.ZONE,
    "The federation's master has been silent for a minute, or is more than 1,000 changes ahead",
    "Check the master, and the route to its federation port.",
    runbook="OneZoneFederationLagging",
)

FEDERATION_WAITING = Problem(
    "federation_waiting",
    Severity.CRITICAL,
    Subject.ZONE,
    "A restored master changes no shared object yet",
    "Run 'onezone federation resume'. It first shows what will change.",
    runbook="OneZoneFederationWaiting",
)

LAGGING = Problem(
    "lagging",
    Severity.DEGRADED,
    Subject.ZONE,
    "A voter that answers is more than 1,000 entries behind the leader",
    "Check its disk, and its network to the leader.",
    runbook="OneZoneFollowerLagging",
    after_seconds=10.0,
)

FLAPPING = Problem(
    "flapping",
    Severity.NOTICE,
    Subject.ZONE,
    "The leader has changed more than three times in 15 minutes",
    "Unless that was maintenance, read the servers' logs.",
    runbook="OneZoneLeaderFlapping",
)

ENDPOINT = Problem(
    "endpoint",
    Severity.NOTICE,
    Subject.ZONE,
    "The zone's ENDPOINT names HTTP, but its servers serve only HTTPS",
    "Change it with 'onezone update'.",
    failover=True,
)

# --- objects ----------------------------------------------------------------------------------

VM_BACKUPS = Problem(
    "vm_backups",
    Severity.DEGRADED,
    Subject.OBJECTS,
    "A VM's scheduled backup is refused, or the last one failed; or two backups in a row"
    " failed, and the VM still shows the error",
    "Repair the cause in the VM's log, and back it up again, or delete its schedule. Replace a"
    " schedule whose author is disabled.",
)

VM_BLOCKED = Problem(
    "vm_blocked",
    Severity.DEGRADED,
    Subject.ZONE,
    "A running VM whose HA_POLICY is to restart would stay down if its host failed",
    "Repair the cause in 'onevm show', or set the VM's HA_POLICY to NONE: see"
    f" {cite('survive-host-failures')}.",
    after_seconds=5.0,
    notify_after_seconds=3600,  # as while another host is in maintenance
)

VM_RECORDS = Problem(
    "vm_records",
    Severity.DEGRADED,
    Subject.ZONE,
    "A VM's record cannot be written beside its disks, so a restore may miss its latest changes",
    'Repair the cause, which the leader logs as "a VM\'s record cannot be written". The write is'
    " retried.",
    after_seconds=25.0,
)

BACKUP_JOBS = Problem(
    "backup_jobs",
    Severity.DEGRADED,
    Subject.OBJECTS,
    "The last run of a scheduled backup job failed for a VM, or has not ended when the next is due",
    "Repair the cause in 'onebackupjob show', and run 'onebackupjob retry'.",
)

NETWORK_FULL = Problem(
    "network_full",
    Severity.DEGRADED,
    Subject.OBJECTS,
    "A virtual network has no free address. A notice for a reservation",
    "Add or enlarge an address range, or release addresses.",
)

GATEWAY_DOWN = Problem(
    "gateway_down",
    Severity.DEGRADED,
    Subject.OBJECTS,
    "No host is known to run a gateway, so its network lacks DHCP, DNS and a way out",
    "Repair the cause, which 'onevrouter show' names, or enable or 'onehost prepare' a host.",
)

GATEWAY_STANDBY = Problem(
    "gateway_standby",
    Severity.DEGRADED,
    Subject.OBJECTS,
    "A gateway has no standby, or lacks its latest settings. A notice if there is only one host",
    "Repair the cause, which 'onevrouter show' names, or enable or 'onehost prepare' a host.",
)

DATASTORE_FULL = Problem(
    "datastore_full",
    Severity.DEGRADED,
    Subject.OBJECTS,
    "A datastore has 10 % or less of its space or its LIMIT_MB left",
    "Delete images or backups, or enlarge the storage.",
    runbook="OneZoneDatastoreFilling",
)

DATASTORE_ERROR = Problem(
    "datastore_error",
    Severity.DEGRADED,
    Subject.OBJECTS,
    "A datastore has an ERROR",
    "Repair the cause in 'onedatastore show'.",
)

HOST_DOWN = Problem(
    "host_down",
    Severity.DEGRADED,
    Subject.OBJECTS,
    "A host is in the state ERROR",
    "Repair the cause in 'onehost show', or set the host offline.",
    runbook="OneZoneHostDown",
)

HOST_DISK_FULL = Problem(
    "host_disk_full",
    Severity.DEGRADED,
    Subject.OBJECTS,
    "A host that keeps VMs on its own disk has 10 % or less of it left",
    "Move VMs to other hosts, or enlarge the disk.",
    runbook="OneZoneDatastoreFilling",
)

HOST_FIREWALL = Problem(
    "host_firewall",
    Severity.DEGRADED,
    Subject.OBJECTS,
    "A host that is in service cannot load the rules of its VMs' security groups",
    "Repair the cause, which 'onevm show' of a VM on that host names. Loading is retried.",
)

HOST_OFFLINE = Problem(
    "host_offline",
    Severity.NOTICE,
    Subject.OBJECTS,
    "An offline host has VMs",
    "Enable the host, or recover its VMs.",
)

HOST_NOT_EMPTIED = Problem(
    "host_not_emptied",
    Severity.NOTICE,
    Subject.OBJECTS,
    "A host in maintenance has VMs that cannot leave it",
    "Repair the causes in 'onehost show' and flush the host again, or enable it.",
)

HOST_VMS_AWAY = Problem(
    "host_vms_away",
    Severity.NOTICE,
    Subject.OBJECTS,
    "VMs cannot return to their host after its maintenance",
    "Repair the causes in 'onehost show', and run 'onehost enable --bring-back' again.",
)

HOSTS_BOOKED = Problem(
    "hosts_booked",
    Severity.NOTICE,
    Subject.OBJECTS,
    "90 % of the CPU or memory of all hosts in service is booked",
    "Add a host, or undeploy VMs.",
)

VM_FAILED = Problem(
    "vm_failed",
    Severity.NOTICE,
    Subject.OBJECTS,
    "A VM is in a failure state, or UNKNOWN",
    "Repair the cause in the VM's log, and recover it.",
)

VM_UNPLACED = Problem(
    "vm_unplaced",
    Severity.NOTICE,
    Subject.OBJECTS,
    "The scheduler finds no place for a pending VM",
    "'onevm why ID' names the cause. Provide the host, capacity, address or right that is missing,"
    " or change what the VM asks for.",
)

VM_OVER_QUOTA = Problem(
    "vm_over_quota",
    Severity.NOTICE,
    Subject.OBJECTS,
    "A pending VM would exceed a quota on a system datastore, a cluster or a network",
    "'onevm why ID' names the quota. Raise it with 'oneuser quota' or 'onegroup quota', or free"
    " some of it.",
)

VM_SCHEDULES = Problem(
    "vm_schedules",
    Severity.NOTICE,
    Subject.OBJECTS,
    "A VM's scheduled action, other than a backup, is refused",
    "Repair the cause in the VM's log, or delete the action.",
)

IMAGE_ERROR = Problem(
    "image_error",
    Severity.NOTICE,
    Subject.OBJECTS,
    "An image is in the state ERROR",
    "Delete the image, and create it again.",
)

HOOK_FAILED = Problem(
    "hook_failed",
    Severity.DEGRADED,
    Subject.OBJECTS,
    "The last execution of a hook has failed",
    "Find it with 'onehook log --error', and read its output with 'onehook show HOOK -e ID'. Repair"
    " the cause and run 'onehook retry HOOK ID', or delete the hook.",
)

FORMER_DEFAULTS = Problem(
    "former_defaults",
    Severity.NOTICE,
    Subject.OBJECTS,
    "An object keeps an unsafe default from before an upgrade or import, or a VM's console has its"
    " former owner's password",
    f"Check that its guests do not depend on it ({cite('networks#former-defaults')}). Then end it:"
    " echo 'FORMER_DEFAULTS=\"\"' | onevnet update ID --append, or the same with onesecgroup."
    " For a VM: onevm poweroff ID, and then onevm resume ID.",
)

_RUNBOOKS = {impairments.DATABASE.name: "OneZoneDatabaseTrouble"}

ALL: dict[str, Problem] = {
    impairment.name: Problem(
        impairment.name,
        impairment.severity,
        Subject.SERVER,
        impairment.probe,
        impairment.remedy,
        failover=True,
        runbook=_RUNBOOKS.get(impairment.name, "OneZoneServerImpaired"),
        after_seconds=impairment.after_seconds,
    )
    for impairment in impairments.ALL.values()
} | {value.name: value for value in list(globals().values()) if isinstance(value, Problem)}
"""The impairments, and each problem that is declared above."""
