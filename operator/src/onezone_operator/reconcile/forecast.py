"""The dry run of a change: the steps that the plan would take if all of them succeeded.

The real plan is called repeatedly on simulated facts (an ``ObservedZone``). A forecast cannot
foresee failing servers, but it is exact about what the operator would do with those facts.

Each function named ``_`` is registered with ``_after`` for a type of step, and returns the facts as
they would be after that step has succeeded. No function changes its arguments.
"""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import singledispatch
from typing import Any

from onezone_operator import naming
from onezone_operator.models.observed import (
    SERVER_DAYS,
    Manifest,
    Member,
    ObservedApiCertificate,
    ObservedAuthority,
    ObservedPod,
    ObservedRoute,
    ObservedStatefulSet,
    ObservedVolume,
    ObservedZone,
    ReportedFederation,
    ServerReport,
)
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.objects.patches import PatchObject
from onezone_operator.reconcile.objects.retention import SetFinalizer
from onezone_operator.reconcile.plan import plan
from onezone_operator.reconcile.public_certificate import SetPublicCertificate
from onezone_operator.reconcile.sealing_steps import CreateRecoveryKey, WriteDeposit
from onezone_operator.reconcile.servers.placement import SetPlacement
from onezone_operator.reconcile.servers.routing import ResetRoute
from onezone_operator.reconcile.steps import (
    ApplyObjects,
    CreateAuthority,
    CreateCredentials,
    CreateSshKey,
    DeleteObject,
    DropCertificates,
    ExpandVolume,
    FenceServer,
    HandOver,
    HoldLevel,
    IssueApiCertificate,
    IssueCertificates,
    JoinFederation,
    ProtectObjects,
    RecordBootstrap,
    RecreateStatefulSet,
    RegisterMember,
    RemoveMember,
    RepairRoute,
    ReplacePod,
    SendBackupReport,
    SetReplicas,
    Step,
    Wait,
    WaitForCatchUp,
    WriteConfigSecret,
)
from onezone_operator.resources.drift import find_drift

STEPS_MAX = 100
"""Longest forecast. Scaling from one server to nine takes half as many steps."""

_CERTIFICATE = timedelta(days=SERVER_DAYS)
_NEW = "forecast"


def forecast(zone: OneZone, observed: ObservedZone, now: datetime) -> tuple[Step, ...]:
    """Return the steps that the operator would take next, in order, without executing any.

    The list ends with the first step that changes nothing or cannot be simulated, or after
    ``STEPS_MAX`` steps.
    """
    steps: list[Step] = []
    for _ in range(STEPS_MAX):
        step = plan(zone, observed, now)
        steps.append(step)
        if isinstance(step, SetFinalizer):
            metadata = zone.metadata.model_copy(update={"finalizers": step.finalizers(zone)})
            zone = zone.model_copy(update={"metadata": metadata})
            continue
        following = _after(step, _World(zone, observed, now))
        if following is None or following == observed:
            break
        observed = following
    return tuple(steps)


@dataclass(frozen=True, slots=True)
class _World:
    """The state in which a step is simulated."""

    zone: OneZone
    observed: ObservedZone
    now: datetime


@singledispatch
def _after(_step: Step, _world: _World) -> ObservedZone | None:
    """Return the facts after a step has taken effect.

    None ends the forecast. That is the default for steps without a function below.
    """
    return None


@_after.register
def _(step: CreateAuthority, world: _World) -> ObservedZone:
    """Return the facts with a new CA for the zone."""
    uuid = step.zone_uuid or world.zone.metadata.uid
    return replace(world.observed, authority=ObservedAuthority(uuid, step.bootstrapped, _NEW))


@_after.register
def _(_: RecordBootstrap, world: _World) -> ObservedZone:
    """Return the facts with the zone's database recorded as created."""
    assert world.observed.authority is not None
    return replace(world.observed, authority=replace(world.observed.authority, bootstrapped=True))


@_after.register
def _(_: CreateCredentials, world: _World) -> ObservedZone:
    observed = _with_secret(world, naming.auth_secret_name(world.zone.name))
    return replace(observed, has_credentials=True)


@_after.register
def _(_: CreateSshKey, world: _World) -> ObservedZone:
    observed = _with_secret(world, naming.ssh_secret_name(world.zone.name))
    return replace(observed, keys=replace(observed.keys, lacks_ssh_key=False))


@_after.register
def _(_: WriteDeposit, world: _World) -> ObservedZone:
    return replace(world.observed, sealing=replace(world.observed.sealing, has_deposit=True))


@_after.register
def _(_: CreateRecoveryKey, world: _World) -> ObservedZone:
    return replace(world.observed, sealing=replace(world.observed.sealing, default_key="InCluster"))


@_after.register
def _(_: WriteConfigSecret, world: _World) -> ObservedZone:
    return replace(world.observed, config=replace(world.observed.config, is_written=True))


@_after.register
def _(step: PatchObject, world: _World) -> ObservedZone | None:
    """Return the facts with the object patched, or with its pending label patch marked as done."""
    key = (step.kind, step.name)
    observed = world.observed
    if step.part == "owner" and (live := observed.objects.get(key)):
        patched = live | {"metadata": live["metadata"] | step.change["metadata"]}
        return replace(observed, objects={**observed.objects, key: patched})
    if step.part == "owner":
        volumes = (
            replace(it, owners=()) if it.name == step.name else it for it in observed.volumes
        )
        return replace(observed, volumes=tuple(volumes))
    if key not in observed.label_patches:
        if key not in observed.objects:
            return None
        patched = observed.objects[key] | {step.part: step.change[step.part]}
        return replace(observed, objects={**observed.objects, key: patched})
    remaining = {other: patch for other, patch in observed.label_patches.items() if other != key}
    return replace(observed, label_patches=remaining)


@_after.register
def _(_: ProtectObjects, world: _World) -> ObservedZone:
    """Return the facts with no object left that lacks the annotations against pruning."""
    return replace(world.observed, unprotected=())


@_after.register
def _(step: IssueCertificates, world: _World) -> ObservedZone:
    keys = replace(world.observed.keys, login_lacks_one_key=False)
    return _with_certificates(replace(world.observed, keys=keys), step.servers, world.now)


@_after.register
def _(step: DropCertificates, world: _World) -> ObservedZone:
    peers = world.observed.peers
    return replace(world.observed, peers=replace(peers, servers=peers.servers - set(step.servers)))


@_after.register
def _(step: IssueApiCertificate, world: _World) -> ObservedZone:
    return _with_api_certificate(world.observed, step.hosts, world.now)


@_after.register
def _(step: ApplyObjects, world: _World) -> ObservedZone:
    observed = world.observed
    for manifest in step.manifests:
        observed = _with_object(observed, manifest, world.now)
    return observed


@_after.register
def _(step: DeleteObject, world: _World) -> ObservedZone:
    rest = {
        key: live for key, live in world.observed.objects.items() if key != (step.kind, step.name)
    }
    return replace(world.observed, objects=rest)


@_after.register(SetReplicas)
@_after.register(RecreateStatefulSet)
def _(step: SetReplicas | RecreateStatefulSet, world: _World) -> ObservedZone:
    """Return the facts with the step's StatefulSet applied, and its pods created or deleted.

    A recreated StatefulSet has the same template, so its pods do not become outdated.
    """
    return _with_object(world.observed, step.manifest, world.now)


@_after.register
def _(step: SetPlacement, world: _World) -> ObservedZone:
    """Return the facts with the step's StatefulSet applied, without making any pod outdated."""
    objects = _with_object(world.observed, step.manifest, world.now).objects
    return replace(world.observed, objects=objects)


@_after.register
def _(step: RegisterMember, world: _World) -> ObservedZone:
    learner = _learner(world.observed, step.server, step.endpoint)
    return _with_members(world.observed, (*_members(world.observed), learner))


@_after.register
def _(step: RemoveMember, world: _World) -> ObservedZone:
    return _without_member(world.observed, step.server)


@_after.register
def _(step: ReplacePod, world: _World) -> ObservedZone:
    return _with_new_pod(world.observed, step.server)


@_after.register
def _(step: FenceServer, world: _World) -> ObservedZone:
    """Return the facts with ``step.server`` marked as fenced (cut off from the zone) or
    unfenced.
    """
    return _with_fence(world.observed, step.server, is_fenced=step.is_fenced)


@_after.register
def _(step: ResetRoute, world: _World) -> ObservedZone | None:
    """Return the facts with the leader Service pointing at the leader in ``step.repair``."""
    return _after(step.repair, world)


@_after.register
def _(step: RepairRoute, world: _World) -> ObservedZone:
    """Return the facts with the leader Service pointing at ``step.leader``."""
    return replace(world.observed, route=ObservedRoute((step.address,), step.leader, step.term))


@_after.register
def _(step: ExpandVolume, world: _World) -> ObservedZone:
    volumes = tuple(
        replace(volume, requested=step.after, capacity=step.after)
        if volume.name == step.volume
        else volume
        for volume in world.observed.volumes
    )
    return replace(world.observed, volumes=volumes)


@_after.register
def _(step: HandOver, world: _World) -> ObservedZone:
    """Return the facts after ``step.leader`` has transferred leadership to another voter."""
    return _handed_over(world.observed, step.leader, to=step.server)


@_after.register
def _(step: SendBackupReport, world: _World) -> ObservedZone:
    """Return the facts in which the leader reports ``step.report`` as the state of the backups."""
    report = replace(world.observed.reports[step.leader], backup=step.report)
    return replace(world.observed, reports={**world.observed.reports, step.leader: report})


@_after.register
def _(step: SetPublicCertificate, world: _World) -> ObservedZone:
    """Return the facts in which the leader has the Secret's public certificate, or none."""
    observed = world.observed
    report = replace(observed.reports[step.leader], public_certificate=observed.public_certificate)
    return replace(observed, reports={**observed.reports, step.leader: report})


@_after.register
def _(step: HoldLevel, world: _World) -> ObservedZone:
    """Return the facts in which upgrades of the storage format are on hold if ``step.is_held``."""
    leader = world.observed.reports[step.leader]
    assert leader.level is not None
    report = replace(leader, level=replace(leader.level, is_held=step.is_held))
    return replace(world.observed, reports={**world.observed.reports, step.leader: report})


@_after.register
def _(step: JoinFederation, world: _World) -> ObservedZone:
    report = replace(world.observed.reports[step.leader], federation=ReportedFederation("slave"))
    return replace(world.observed, reports={**world.observed.reports, step.leader: report})


@_after.register
def _(step: WaitForCatchUp, world: _World) -> ObservedZone:
    """Return the facts in which the awaited server has caught up and become a voter."""
    members = [
        replace(member, voter=True, lag=0) if member.name == step.server else member
        for member in _members(world.observed)
    ]
    return _with_members(world.observed, tuple(members))


@_after.register
def _(step: Wait, world: _World) -> ObservedZone | None:
    """If the step waits for a new zone's first server, return the facts with that server leading.

    For any other wait, return None, which ends the forecast.
    """
    return _with_seed(world.zone, world.observed) if step.reason == "SeedStarting" else None


def _with_certificates(
    observed: ObservedZone, servers: tuple[str, ...], now: datetime
) -> ObservedZone:
    """Return the facts with new certificates for ``servers``, in an up-to-date peers' Secret."""
    assert observed.authority is not None
    ends = dict.fromkeys(servers, now + _CERTIFICATE)
    peers = replace(
        observed.peers,
        trusted=observed.authority.trusted,
        servers=observed.peers.servers | set(servers),
        has_one_key=True,
    )
    return replace(observed, certificates={**observed.certificates, **ends}, peers=peers)


def _with_api_certificate(
    observed: ObservedZone, hosts: tuple[str, ...], now: datetime
) -> ObservedZone:
    """Return the facts with a new API certificate for ``hosts``, from the zone's CA."""
    assert observed.authority is not None
    certificate = ObservedApiCertificate(
        fingerprint=_NEW,
        not_after=now + _CERTIFICATE,
        names=frozenset(hosts),
        trusted=observed.authority.trusted,
        is_of_authority=True,
    )
    return replace(observed, api_certificate=certificate)


def _with_secret(world: _World, name: str) -> ObservedZone:
    """Return the facts with a Secret of this name, which has no owner."""
    metadata = {"name": name, "labels": naming.object_labels(world.zone.name)}
    secret = {"kind": "Secret", "metadata": metadata}
    return replace(world.observed, objects={**world.observed.objects, ("Secret", name): secret})


def _with_object(observed: ObservedZone, manifest: Manifest, now: datetime) -> ObservedZone:
    """Return the facts with a manifest applied. For a StatefulSet, update revision and pods too."""
    key = (manifest["kind"], manifest["metadata"]["name"])
    live = observed.objects.get(key)
    observed = replace(observed, objects={**observed.objects, key: _merged(live or {}, manifest)})
    if manifest["kind"] != "StatefulSet":
        return observed
    before = observed.statefulset
    rolls = before is None or _is_new_template(manifest, live)
    revision = _NEW if rolls or before is None else before.update_revision
    replicas = manifest["spec"]["replicas"]
    statefulset = ObservedStatefulSet(replicas, revision, True)
    return _with_pods(replace(observed, statefulset=statefulset), manifest, now)


def _is_new_template(manifest: Manifest, live: Manifest | None) -> bool:
    """Return True if applying ``manifest`` would change the pod template of StatefulSet ``live``.

    That includes a difference only in the annotation with the manifest's hash. It means that a
    field was removed, and only the template has removable fields.
    """
    drift = find_drift(manifest, live)
    if live is None or any(path.startswith("spec.template") for path in drift):
        return True
    return bool(drift) and all(naming.DESIRED_ANNOTATION in path for path in drift)


def _with_pods(observed: ObservedZone, manifest: Manifest, now: datetime) -> ObservedZone:
    """Return the facts with pods and PVCs as the StatefulSet's controller would leave them."""
    assert observed.statefulset is not None
    zone = manifest["metadata"]["name"]
    wanted = [naming.server_name(zone, ordinal) for ordinal in range(observed.statefulset.replicas)]
    pods = []
    for ordinal, name in enumerate(wanted):
        fresh = ObservedPod(
            name=name,
            uid=f"{_NEW}-{name}",
            ready=True,
            created=now,
            address=f"{_NEW}-{ordinal}",
            revision=observed.statefulset.update_revision,
        )
        pods.append(observed.pod(name) or fresh)
    claims = {volume.name for volume in observed.volumes}
    volumes = [
        ObservedVolume(f"{naming.DATA_VOLUME}-{name}", is_bound=True)
        for name in wanted
        if f"{naming.DATA_VOLUME}-{name}" not in claims
    ]
    observed = replace(observed, pods=tuple(pods), volumes=(*observed.volumes, *volumes))
    gone = observed.reports.keys() - set(wanted)
    reports = {name: report for name, report in observed.reports.items() if name not in gone}
    observed = replace(observed, reports=reports)
    return _with_members(observed, _members(observed)) if _leader(observed) else observed


def _with_new_pod(observed: ObservedZone, server: str) -> ObservedZone:
    """Return the facts with a server's pod recreated from the current template, and ready."""
    revision = observed.statefulset.update_revision if observed.statefulset else _NEW
    pods = tuple(
        replace(pod, uid=f"{_NEW}-{server}", ready=True, revision=revision, trouble=None)
        if pod.name == server
        else pod
        for pod in observed.pods
    )
    observed = replace(observed, pods=pods)
    return _with_members(observed, _members(observed))


def _with_fence(observed: ObservedZone, server: str, *, is_fenced: bool) -> ObservedZone:
    """Return the facts with a server's pod fenced (cut off from the zone) or unfenced.

    A fenced leader transfers leadership if there is another voter. An unfenced server's return to
    the zone is not simulated.
    """
    pods = tuple(
        replace(pod, is_fenced=is_fenced) if pod.name == server else pod for pod in observed.pods
    )
    observed = replace(observed, pods=pods)
    leader = _leader(observed)
    if not is_fenced or leader is None or leader.name != server:
        return observed
    return _handed_over(observed, server)


def _handed_over(observed: ObservedZone, server: str, *, to: str | None = None) -> ObservedZone:
    """Return the facts after ``server`` has transferred leadership to ``to``, or any other voter.

    They are unchanged if there is no such voter.
    """
    members = _members(observed)
    candidates = [
        member
        for member in members
        if member.voter and member.name != server and to in {None, member.name}
    ]
    if not candidates:
        return observed
    leader = _leader(observed)
    assert leader is not None
    term = leader.term + 1
    successor = candidates[0]
    reports = {
        name: replace(
            report,
            state="leader" if name == successor.name else "follower",
            serving=name == successor.name,
            leader_id=successor.id,
            term=term,
        )
        for name, report in observed.reports.items()
    }
    pod = observed.pod(successor.name)
    address = () if pod is None or pod.address is None else (pod.address,)
    observed = replace(
        observed, reports=reports, route=ObservedRoute(address, successor.name, term)
    )
    return _with_members(observed, members)


def _without_member(observed: ObservedZone, server: str) -> ObservedZone:
    """Return the facts with a member removed, after a transfer of leadership if it leads."""
    leader = _leader(observed)
    if leader is not None and leader.name == server:
        observed = _handed_over(observed, server)
    rest = tuple(member for member in _members(observed) if member.name != server)
    reports = {name: report for name, report in observed.reports.items() if name != server}
    return _with_members(replace(observed, reports=reports), rest)


def _with_seed(zone: OneZone, observed: ObservedZone) -> ObservedZone:
    """Return the facts in which the first server has created the database, and leads alone."""
    assert observed.authority is not None
    name = naming.server_name(zone.name, 0)
    scheme = zone.api.server_scheme
    endpoint = naming.server_endpoint(zone.name, zone.namespace, name, scheme=scheme)
    report = ServerReport(
        name=name,
        zone_uuid=observed.authority.zone_uuid or "",
        server_id=0,
        state="solo",
        term=1,
        leader_id=0,
        commit=1,
        serving=True,
        initialised=True,
        configuration_committed=True,
        members=(Member(0, name, endpoint, True, 0, 0.0),),
    )
    pods = tuple(replace(seed_pod, ready=True, trouble=None) for seed_pod in observed.pods)
    pod = observed.pod(name)
    address = () if pod is None or pod.address is None else (pod.address,)
    route = ObservedRoute(address, name, 1)
    return replace(observed, pods=pods, reports={name: report}, route=route)


def _leader(observed: ObservedZone) -> ServerReport | None:
    """Return the report of the serving server with the highest term, or None."""
    leading = [report for report in observed.reports.values() if report.serving and report.members]
    return max(leading, key=lambda report: report.term, default=None)


def _members(observed: ObservedZone) -> tuple[Member, ...]:
    """Return the members that the leader reports, or () without a leader."""
    leader = _leader(observed)
    return leader.members if leader is not None else ()


def _learner(observed: ObservedZone, server: str, endpoint: str) -> Member:
    """Build a new non-voting member with the next server ID."""
    server_id = max((member.id for member in _members(observed)), default=-1) + 1
    return Member(server_id, server, endpoint, voter=False, lag=0, last_contact_seconds=0.0)


def _with_members(observed: ObservedZone, members: tuple[Member, ...]) -> ObservedZone:
    """Return the facts in which each running member reports ``members`` and follows the leader.

    They are unchanged if there is no leader.
    """
    leader = _leader(observed)
    if leader is None:
        return observed
    reports: dict[str, ServerReport] = {}
    updated = []
    for member in members:
        pod = observed.pod(member.name)
        known = observed.reports.get(member.name)
        if known is None and (pod is None or not pod.ready):
            updated.append(member)
            continue
        updated.append(
            replace(member, lag=0 if member.voter else member.lag, last_contact_seconds=0.0)
        )
        base = known or replace(leader, name=member.name, state="follower", serving=False)
        reports[member.name] = replace(base, server_id=member.id, term=leader.term)
    reported = tuple(updated)
    reports = {
        name: replace(
            report, members=reported, leader_id=leader.server_id, configuration_committed=True
        )
        for name, report in reports.items()
    }
    return replace(observed, reports={**observed.reports, **reports})


def _merged(live: Any, desired: Any) -> Any:
    """Return ``desired`` merged recursively into ``live``. Lists are replaced.

    This approximates server-side apply closely enough for drift detection.
    """
    if isinstance(live, dict) and isinstance(desired, dict):
        return {**live, **{key: _merged(live.get(key), value) for key, value in desired.items()}}
    return desired
