"""The steps: the actions that the planner can choose. A reconciliation takes exactly one.

A step is only data. Its ``sentence`` describes it to users, its ``notice`` is the Kubernetes Event
to record after it, and ``awaited`` is the one-word reason of a step that waits. Its ``effect``
says how it changes the observed zone, from which ``forecast`` follows.

A new step needs a class here, a row in ``order``, and a method in ``execute.executor``.
"""

from abc import ABC, abstractmethod
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import reduce
from typing import ClassVar, Literal, override

from onezone_operator import naming
from onezone_operator.models.observed import (
    BackupReport,
    Manifest,
    ObservedAuthority,
    ObservedRoute,
    ReportedFederation,
)
from onezone_operator.models.onezonebackup import OneZoneBackup, OneZoneBackupStatus
from onezone_operator.models.onezonetask import OneZoneTask, OneZoneTaskStatus
from onezone_operator.models.tls import TlsStatus
from onezone_operator.reconcile import effects
from onezone_operator.reconcile.effects import State

BEST_SERVER = -1
"""The server ID that lets the leader choose its successor."""

_LAG_SHOWN = 64


def rounded_lag(lag: int) -> int:
    """Round a replication lag for the status: to 0 if it is below 64, or else up to a power of two.

    With exact figures, a busy zone's status would be rewritten in every reconciliation.
    """
    return 0 if lag < _LAG_SHOWN else 1 << (lag - 1).bit_length()


_TARGETS = (
    *("kind", "name", "part", "server", "secret", "task", "backup", "manifest", "manifests"),
    *("after", "is_fenced", "owned"),
)
"""The fields in which steps say what they act on, and in which direction."""


def _identify(target: object) -> str:
    """Return the name of a step's target. That of a manifest changes with its desired content."""
    match target:
        case tuple():
            return " ".join(map(_identify, target))
        case {"kind": kind, "metadata": {"name": name} as metadata}:
            digest = metadata.get("annotations", {}).get(naming.DESIRED_ANNOTATION, "")
            return f"{kind}/{name}#{digest}"
        case _:
            return str(getattr(target, "name", target))


@dataclass(frozen=True, slots=True)
class Notice:
    """A Kubernetes Event."""

    type: Literal["Normal", "Warning"]
    reason: str
    message: str


class Step(ABC):
    """What one reconciliation does, or why it does nothing."""

    __slots__ = ()

    event: ClassVar[str] = ""
    """The reason of the step's Event; empty if it has none."""

    @property
    @abstractmethod
    def sentence(self) -> str:
        """A description of the step for users, as shown in the status."""

    @abstractmethod
    def effect(self, state: State) -> State | None:
        """Return what the next reconciliation would observe if the step succeeded.

        Return None if only executing it can show that. A forecast ends there, and says so.
        """

    @property
    def key(self) -> str:
        """What identifies the step across reconciliations: its class, and what it acts on."""
        targets = (getattr(self, name) for name in _TARGETS if hasattr(self, name))
        return " ".join([type(self).__name__, *map(_identify, targets)])

    @property
    def notice(self) -> Notice | None:
        """The Event to record once the step has been executed."""
        return Notice("Normal", self.event, self.sentence) if self.event else None

    @property
    def awaited(self) -> str | None:
        """What the operator waits for, in one word; None if it does not wait."""
        return None


class Rest(Step):
    """A step that changes nothing."""

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class CreateAuthority(Step):
    """Create the zone's CA, and generate the zone's UUID unless it is given."""

    zone_uuid: str | None
    bootstrapped: bool

    @property
    def sentence(self) -> str:
        return "Creating the zone's CA"

    @property
    def notice(self) -> Notice | None:
        """A warning if the zone has had another CA."""
        text = "The zone has a new CA, which its clients must trust"
        return Notice("Warning", "AuthorityReplaced", text) if self.bootstrapped else None

    @override
    def effect(self, state: State) -> State:
        uuid = self.zone_uuid or state.zone.metadata.uid
        return state.with_facts(authority=ObservedAuthority(uuid, self.bootstrapped, state.token))


@dataclass(frozen=True, slots=True)
class CreateCredentials(Step):
    """Generate oneadmin's credentials."""

    @property
    def sentence(self) -> str:
        return "Creating oneadmin's credentials"

    @override
    def effect(self, state: State) -> State:
        state = effects.with_secret(state, naming.auth_secret_name(state.zone.name))
        return state.with_facts(has_credentials=True)


@dataclass(frozen=True, slots=True)
class CreateSshKey(Step):
    """Create the Secret with which the servers log in to hosts."""

    @property
    def sentence(self) -> str:
        return "Creating the SSH key for hosts"

    @override
    def effect(self, state: State) -> State:
        state = effects.with_secret(state, naming.ssh_secret_name(state.zone.name))
        return state.with_part("keys", lacks_ssh_key=False)


@dataclass(frozen=True, slots=True)
class WriteCompanionKeys(Step):
    """Write the keys of FireEdge and OneFlow, for this version of the password."""

    leader: str
    version: str

    @property
    def sentence(self) -> str:
        return "Writing the keys of FireEdge and OneFlow"

    @override
    def effect(self, state: State) -> State:
        access = state.observed.companions.access
        return state.with_part("companions", access=access and replace(access, is_written=True))


@dataclass(frozen=True, slots=True)
class WriteConfigSecret(Step):
    """Write the oned.conf that holds values of Secrets; an empty version removes it."""

    version: str

    @property
    def sentence(self) -> str:
        if self.version:
            return "Writing oned.conf with the secrets of spec.config"
        return "Removing the secrets that spec.config no longer uses"

    @override
    def effect(self, state: State) -> State:
        return state.with_part("config", is_written=True)


@dataclass(frozen=True, slots=True)
class ProtectObjects(Step):
    """Annotate kept objects that lack the annotations, so that Argo CD never prunes them."""

    objects: tuple[tuple[str, str], ...]

    @property
    def sentence(self) -> str:
        return f"Protecting {', '.join(map('/'.join, self.objects))} from pruning"

    @override
    def effect(self, state: State) -> State:
        return state.with_facts(unprotected=())


@dataclass(frozen=True, slots=True)
class IssueCertificates(Step):
    """Issue peers' certificates for these servers, and leave valid ones alone."""

    servers: tuple[str, ...]

    @property
    def sentence(self) -> str:
        if not self.servers:
            return "Updating the CAs that the servers trust, and their key of encrypted attributes"
        return f"Issuing certificates for {', '.join(self.servers)}"

    @override
    def effect(self, state: State) -> State:
        state = state.with_part("keys", login_lacks_one_key=False)
        return effects.with_certificates(state, self.servers)


@dataclass(frozen=True, slots=True)
class DropCertificates(Step):
    """Remove the certificates of removed servers from the Secret."""

    servers: tuple[str, ...]

    @property
    def sentence(self) -> str:
        return f"Removing the certificates of {', '.join(self.servers)}"

    @override
    def effect(self, state: State) -> State:
        ends = {
            name: end
            for name, end in state.observed.certificates.items()
            if name not in self.servers
        }
        state = state.with_part("peers", servers=state.observed.peers.servers - set(self.servers))
        return state.with_facts(certificates=ends)


@dataclass(frozen=True, slots=True)
class IssueApiCertificate(Step):
    """Issue the certificate of the API's port, for these names and addresses."""

    hosts: tuple[str, ...]
    reason: str

    @property
    def sentence(self) -> str:
        return f"Issuing the API certificate: {self.reason}"

    @override
    def effect(self, state: State) -> State:
        return effects.with_api_certificate(state, self.hosts)


@dataclass(frozen=True, slots=True)
class AnnounceAuthority(Step):
    """Create the zone's next CA, which is trusted from now on but issues nothing yet."""

    event = "AuthorityChanges"

    fingerprint: str
    """The current CA's fingerprint."""
    now: datetime
    reason: str

    @property
    def sentence(self) -> str:
        return f"Creating the zone's next CA: {self.reason}"

    @override
    def effect(self, state: State) -> State:
        return state.with_part(
            "authority", next=state.token, announced=self.now, is_rotation_wanted=False
        )


@dataclass(frozen=True, slots=True)
class PromoteAuthority(Step):
    """Let the next CA issue; the previous one is still trusted."""

    event = "AuthorityChanges"

    fingerprint: str
    """The next CA's fingerprint."""

    @property
    def sentence(self) -> str:
        return "Issuing certificates with the zone's next CA from now on"

    @override
    def effect(self, state: State) -> State:
        old = state.authority.fingerprint
        state = state.with_part(
            "authority", fingerprint=self.fingerprint, next=None, old=old, not_after=None
        )
        if state.observed.api_certificate is not None:
            state = state.with_part("api_certificate", is_of_authority=False)
        return state.with_facts(certificates={})


@dataclass(frozen=True, slots=True)
class RetireAuthority(Step):
    """Stop trusting the previous CA."""

    event = "AuthorityChanges"

    fingerprint: str
    """The previous CA's fingerprint."""

    @property
    def sentence(self) -> str:
        return "Removing the old CA from the trusted CAs"

    @override
    def effect(self, state: State) -> State:
        return state.with_part("authority", old=None)


@dataclass(frozen=True, slots=True)
class ApplyObjects(Step):
    """Apply the objects that differ from their manifests."""

    manifests: tuple[Manifest, ...]
    reasons: tuple[str, ...]

    @property
    def sentence(self) -> str:
        names = [f"{each['kind']}/{each['metadata']['name']}" for each in self.manifests]
        return f"Writing {', '.join(names)}"

    @override
    def effect(self, state: State) -> State:
        return reduce(effects.with_object, self.manifests, state)


@dataclass(frozen=True, slots=True)
class DeleteObject(Step):
    """Delete an object that is not needed any more, and nothing else depends on."""

    kind: str
    name: str
    uid: str
    reason: str
    version: str | None = None
    """The resourceVersion that it must still have."""

    @property
    def sentence(self) -> str:
        return f"Deleting {self.kind} {self.name}, {self.reason}"

    @override
    def effect(self, state: State) -> State:
        return effects.without_object(state, self.kind, self.name, self.uid)


@dataclass(frozen=True, slots=True)
class RecordBootstrap(Step):
    """Record permanently that the zone's database exists."""

    zone_uuid: str

    @property
    def sentence(self) -> str:
        return "Recording that the zone's database exists"

    @property
    def notice(self) -> Notice:
        return Notice("Normal", "ZoneBootstrapped", "The zone's database was created")

    @override
    def effect(self, state: State) -> State:
        return state.with_part("authority", bootstrapped=True)


@dataclass(frozen=True, slots=True)
class RegisterMember(Step):
    """Add a server to the zone, as a learner."""

    event = "ServerAdded"

    server: str
    endpoint: str
    peer: str
    leader: str

    @property
    def sentence(self) -> str:
        return f"Adding server {self.server} to the zone"

    @override
    def effect(self, state: State) -> State:
        observed = state.observed
        learner = effects.build_learner(state, self.server, self.endpoint)
        return state.seeing(
            effects.with_members(observed, (*effects.members_of(observed), learner))
        )


@dataclass(frozen=True, slots=True)
class RemoveMember(Step):
    """Remove a server from the zone; if it leads, it transfers leadership first."""

    event = "ServerRemoved"

    server: str
    server_id: int
    leader: str

    @property
    def sentence(self) -> str:
        return f"Removing server {self.server} from the zone"

    @override
    def effect(self, state: State) -> State:
        return state.seeing(effects.without_member(state.observed, self.server))


@dataclass(frozen=True, slots=True)
class SetReplicas(Step):
    """Scale the StatefulSet."""

    event = "PodsResized"

    manifest: Manifest
    before: int
    after: int

    @property
    def sentence(self) -> str:
        return f"Changing the number of pods from {self.before} to {self.after}"

    @override
    def effect(self, state: State) -> State:
        return effects.with_object(state, self.manifest)


@dataclass(frozen=True, slots=True)
class ReplacePod(Step):
    """Delete a server's pod, so that it is recreated from the current template."""

    event = "PodReplaced"

    server: str
    uid: str
    is_leader: bool
    reason: str

    @property
    def sentence(self) -> str:
        return f"Replacing the pod of {self.server}: {self.reason}"

    @override
    def effect(self, state: State) -> State:
        return effects.with_new_pod(state, self.server)


@dataclass(frozen=True, slots=True)
class FenceServer(Step):
    """Fence or unfence a server, by an annotation on its pod."""

    event = "FenceChanged"

    server: str
    uid: str
    is_fenced: bool

    @property
    def sentence(self) -> str:
        return f"Fencing {self.server}" if self.is_fenced else f"Unfencing {self.server}"

    @override
    def effect(self, state: State) -> State:
        return state.seeing(
            effects.with_fence(state.observed, self.server, is_fenced=self.is_fenced)
        )


@dataclass(frozen=True, slots=True)
class RepairRoute(Step):
    """Point the leader Service at the leader, unless it was written in a later term."""

    leader: str
    address: str
    node: str | None
    pod_uid: str
    term: int
    is_routine: bool = field(default=False, compare=False, repr=False)
    """The leader of a planned change is new, and has had no time to write the route itself."""

    @property
    def sentence(self) -> str:
        return f"Pointing the leader Service at {self.leader} (term {self.term})"

    @property
    def notice(self) -> Notice:
        return Notice("Normal" if self.is_routine else "Warning", "RouteRepaired", self.sentence)

    @override
    def effect(self, state: State) -> State:
        return state.with_facts(route=ObservedRoute((self.address,), self.leader, self.term))


@dataclass(frozen=True, slots=True)
class HandOver(Step):
    """Transfer leadership to a server, or to the best one (None, ``BEST_SERVER``)."""

    task: OneZoneTask | None
    """The task that requested it; None in a rollout."""
    leader: str
    server: str | None
    server_id: int
    despite: tuple[str, ...] = ()
    """The impairments despite which the zone is to keep that server."""

    @property
    def sentence(self) -> str:
        if self.despite:
            return f"Making {self.server} the leader despite {', '.join(self.despite)}"
        successor = "the best server" if self.server is None else self.server
        purpose = "" if self.task else ", before its pod is replaced"
        return f"Transferring leadership from {self.leader} to {successor}{purpose}"

    @override
    def effect(self, state: State) -> State:
        if self.server != self.leader:
            state = state.seeing(
                effects.with_new_leader(state.observed, self.leader, to=self.server)
            )
        return effects.with_kept_leader(state, self.server, self.despite) if self.server else state


@dataclass(frozen=True, slots=True)
class ReleaseLeader(Step):
    """No longer keep a server as the leader despite its impairments."""

    leader: str
    server: str

    @property
    def sentence(self) -> str:
        return f"No longer keeping {self.server} as the leader"

    @override
    def effect(self, state: State) -> State:
        return effects.with_kept_leader(state, self.server, ())


@dataclass(frozen=True, slots=True)
class SendBackupReport(Step):
    """Tell the zone the state of its scheduled backups, so that it can list failures as
    problems.
    """

    leader: str
    report: BackupReport

    @property
    def sentence(self) -> str:
        return "Telling the zone the state of its scheduled backups"

    @override
    def effect(self, state: State) -> State:
        return state.with_report(self.leader, backup=self.report)


@dataclass(frozen=True, slots=True)
class HoldLevel(Step):
    """Hold the zone's level, so that its servers can be downgraded, or release it."""

    event = "LevelHoldChanged"

    leader: str
    is_held: bool
    why: str = "as spec.updateStrategy.holdLevel says"

    @property
    def sentence(self) -> str:
        act = "Holding the zone's level" if self.is_held else "Releasing the zone's level"
        return f"{act}, {self.why}"

    @override
    def effect(self, state: State) -> State:
        level = state.observed.reports[self.leader].level
        return state.with_report(self.leader, level=level and replace(level, is_held=self.is_held))


@dataclass(frozen=True, slots=True)
class SwitchProtocols(Step):
    """Enter a stage of the move to HTTPS. The status that announces the step records it."""

    event = "ProtocolsSwitched"

    stage: TlsStatus

    @property
    def sentence(self) -> str:
        protocols = self.stage.protocols
        taken = "HTTP and HTTPS" if protocols == "Both" else f"only {protocols}"
        return f"Moving to HTTPS: servers take {taken}, clients use {self.stage.scheme}"

    @override
    def effect(self, state: State) -> State:
        """The status has the new stage. An unread ENDPOINT is taken to be the default."""
        default = naming.zone_endpoint(state.zone.name, state.zone.namespace, scheme="http")
        return state.with_facts(zone_endpoint=state.observed.zone_endpoint or default)


@dataclass(frozen=True, slots=True)
class SetZoneEndpoint(Step):
    """Write the ENDPOINT in the zone's template."""

    event = "EndpointChanged"

    leader: str
    endpoint: str

    @property
    def sentence(self) -> str:
        return f"Setting the zone's ENDPOINT to {self.endpoint}"

    @override
    def effect(self, state: State) -> State:
        return state.with_facts(zone_endpoint=self.endpoint)


@dataclass(frozen=True, slots=True)
class JoinFederation(Step):
    """Make the zone a slave, with the token in a Secret."""

    event = "FederationJoined"

    leader: str
    secret: str
    keeps_accounts: bool = False

    @property
    def sentence(self) -> str:
        return f"Joining the federation with the token in Secret {self.secret}"

    @override
    def effect(self, state: State) -> State:
        return state.with_report(
            self.leader, federation=ReportedFederation("slave", is_in_step=True)
        )


@dataclass(frozen=True, slots=True)
class PromoteStandby(Step):
    """Let a standby take over its primary's hosts."""

    event = "StandbyPromoted"

    leader: str
    mode: str

    @property
    def sentence(self) -> str:
        return f"Promoting the standby ({self.mode}), as spec.standby.promote says"

    @override
    def effect(self, state: State) -> State:
        return state.with_report(self.leader, standby=None)


@dataclass(frozen=True, slots=True)
class DeleteVolume(Step):
    """Delete the PVC of a removed member, and the pod that mounts it."""

    event = "VolumeDeleted"

    server: str
    volume: str
    volume_uid: str
    pod_uid: str | None
    leader: str
    is_forced: bool = False
    """The pod's node is lost, so no kubelet will confirm its deletion."""

    @property
    def sentence(self) -> str:
        what = "the volume and the pod" if self.pod_uid else "the volume"
        return f"Deleting {what} of {self.server}, which is not a member now"

    @override
    def effect(self, state: State) -> State:
        """The PVC stays until its pod is gone."""
        volumes = (
            replace(it, is_terminating=True) if it.name == self.volume else it
            for it in state.observed.volumes
        )
        state = state.with_facts(volumes=tuple(volumes))
        if self.pod_uid is None:
            return effects.with_pods(state)
        return effects.with_new_pod(state, self.server)


@dataclass(frozen=True, slots=True)
class ExpandVolume(Step):
    """Request a larger size for a server's PVC."""

    event = "VolumeExpands"

    server: str
    volume: str
    volume_uid: str
    version: str
    before: str
    after: str

    @property
    def sentence(self) -> str:
        return f"Expanding the volume of {self.server} from {self.before} to {self.after}"

    @override
    def effect(self, state: State) -> State:
        volumes = (
            replace(it, requested=self.after, capacity=self.after) if it.name == self.volume else it
            for it in state.observed.volumes
        )
        return state.with_facts(volumes=tuple(volumes))


@dataclass(frozen=True, slots=True)
class RecreateStatefulSet(Step):
    """Delete the StatefulSet, but not its pods and volumes.

    The next reconciliation recreates it.
    """

    event = "StatefulSetRecreated"

    manifest: Manifest
    """The StatefulSet as it will be recreated."""
    uid: str
    version: str
    reason: str

    @property
    def sentence(self) -> str:
        return f"Recreating the StatefulSet; its pods keep running: {self.reason}"

    @override
    def effect(self, state: State) -> State:
        """Its pods become outdated only if the template changes too."""
        return effects.with_object(state, self.manifest)


@dataclass(frozen=True, slots=True)
class ReportTask(Step):
    """Write a task's status."""

    task: OneZoneTask
    status: OneZoneTaskStatus

    @property
    def sentence(self) -> str:
        return f"Task {self.task.name} ({self.task.spec.type}): {self.status.message}"

    @property
    def notice(self) -> Notice | None:
        """An Event when the task starts or finishes, but not while it waits."""
        if self.task.is_finished:
            return None
        text = f"{self.task.name} ({self.task.spec.type}): {self.status.message}"
        if self.status.completed_at is not None:
            if self.status.outcome is not None and self.status.outcome.status == "True":
                return Notice("Normal", "TaskSucceeded", text)
            return Notice("Warning", "TaskFailed", text)
        is_start = self.status.started_at is not None and not self.task.is_started
        return Notice("Normal", "TaskStarted", text) if is_start else None

    @override
    def effect(self, state: State) -> State:
        return state.with_facts(
            tasks=effects.with_status(state.observed.tasks, self.task.name, self.status)
        )


@dataclass(frozen=True, slots=True)
class CreateObject(Step):
    """Create an object that the operator never updates, such as a Job."""

    manifest: Manifest
    purpose: str

    @property
    def sentence(self) -> str:
        return (
            f"Creating {self.manifest['kind']} {self.manifest['metadata']['name']}, {self.purpose}"
        )

    @override
    def effect(self, state: State) -> State | None:
        return effects.with_created(state, self.manifest)


@dataclass(frozen=True, slots=True)
class ReportBackup(Step):
    """Write a backup's status."""

    backup: OneZoneBackup
    status: OneZoneBackupStatus

    @property
    def sentence(self) -> str:
        return f"Backup {self.backup.name}: {self.status.message}"

    @property
    def notice(self) -> Notice | None:
        """An Event when the backup finishes or is retried."""
        if self.backup.is_finished:
            return None
        text = f"{self.backup.name}: {self.status.message}"
        if self.status.completed_at is not None:
            if self.status.outcome is not None and self.status.outcome.status == "True":
                return Notice("Normal", "BackupTaken", text)
            return Notice("Warning", "BackupFailed", text)
        is_again = self.status.attempts > self.backup.status.attempts > 0
        return Notice("Warning", "BackupTriedAgain", text) if is_again else None

    @override
    def effect(self, state: State) -> State:
        return state.with_facts(
            backups=effects.with_status(state.observed.backups, self.backup.name, self.status)
        )


@dataclass(frozen=True, slots=True)
class WaitForCatchUp(Rest):
    """Wait until a new server has caught up, after which it becomes a voter by itself."""

    server: str
    lag: int | None

    @property
    def sentence(self) -> str:
        behind = f", up to {rounded_lag(self.lag)} entries behind" if self.lag else ""
        return f"Waiting until {self.server} has caught up and votes{behind}"

    @property
    def awaited(self) -> str:
        return "CatchUp"

    @override
    def effect(self, state: State) -> State:
        members = tuple(
            replace(member, voter=True, lag=0) if member.name == self.server else member
            for member in effects.members_of(state.observed)
        )
        return state.seeing(effects.with_members(state.observed, members))


FENCED = "ServerFenced"
"""The reason of a wait for a server that a user has fenced, which may last for days."""

STEP_RETRIED = "StepRetried"
"""The reason of the wait that reports a step which the zone could not complete just now."""


@dataclass(frozen=True, slots=True)
class Wait(Rest):
    """Wait for something outside the operator's control.

    Attributes:
        is_trouble: the zone is reported as degraded.
        is_slow: it can take hours, so the zone is checked only as often as one at rest. A change
            by a user still triggers a reconciliation at once.
    """

    reason: str
    message: str
    is_trouble: bool = False
    is_slow: bool = False

    @property
    def sentence(self) -> str:
        return self.message

    @property
    def awaited(self) -> str:
        return self.reason

    @override
    def effect(self, state: State) -> State | None:
        """Only the start of a new zone's first server can be foreseen."""
        if self.reason != "SeedStarting":
            return None
        return state.seeing(effects.with_seed(state.zone, state.observed))


@dataclass(frozen=True, slots=True)
class Nothing(Rest):
    """Do nothing: the zone is as desired, or the operator must leave it alone."""

    reason: str
    message: str

    @property
    def sentence(self) -> str:
        return self.message

    @override
    def effect(self, state: State) -> None:
        """No step follows."""
