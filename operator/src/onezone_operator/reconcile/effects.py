"""The changes of the observed facts from which steps compose their ``effect``.

Each function returns the facts as they are once Kubernetes and the servers have reacted without a
fault. None changes its arguments.
"""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any

from onezone_operator import naming
from onezone_operator.models.base import timestamp
from onezone_operator.models.observed import (
    SERVER_DAYS,
    Manifest,
    Member,
    ObservedApiCertificate,
    ObservedAuthority,
    ObservedJob,
    ObservedPod,
    ObservedRoute,
    ObservedStatefulSet,
    ObservedVolume,
    ObservedZone,
    ServerReport,
)
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonebackup import OneZoneBackup
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.resources.drift import find_drift
from onezone_operator.resources.sealing import SEALING_VOLUME
from onezone_operator.resources.tls import read_protocols

NEW = "forecast"
"""Begins each uid, revision and fingerprint that does not exist yet."""

_CERTIFICATE = timedelta(days=SERVER_DAYS)


@dataclass(frozen=True, slots=True)
class State:
    """All that the plan reads, after ``steps`` steps of a forecast."""

    zone: OneZone
    observed: ObservedZone
    now: datetime
    steps: int = 0

    @property
    def token(self) -> str:
        """A uid, revision or fingerprint that no other step uses."""
        return f"{NEW}-{self.steps}"

    @property
    def authority(self) -> ObservedAuthority:
        """The zone's CA, which must exist."""
        assert self.observed.authority is not None
        return self.observed.authority

    def seeing(self, observed: ObservedZone) -> State:
        """Return this state with other observed facts."""
        return replace(self, observed=observed)

    def with_facts(self, **facts: Any) -> State:
        """Return this state with other values in these fields of the observed facts."""
        return self.seeing(replace(self.observed, **facts))

    def with_part(self, part: str, **facts: Any) -> State:
        """Return this state with other values in one part of the facts, such as "authority"."""
        return self.with_facts(**{part: replace(getattr(self.observed, part), **facts)})

    def with_report(self, server: str, **facts: Any) -> State:
        """Return this state with other values in a server's report."""
        reports = self.observed.reports
        return self.with_facts(reports={**reports, server: replace(reports[server], **facts)})

    def with_metadata(self, **fields: Any) -> State:
        """Return this state with other values in the OneZone's metadata."""
        metadata = self.zone.metadata.model_copy(update=fields)
        return replace(self, zone=self.zone.model_copy(update={"metadata": metadata}))


def with_certificates(state: State, servers: tuple[str, ...]) -> State:
    """Return the state with new certificates for ``servers``, in an up-to-date peers' Secret."""
    peers = state.observed.peers
    ends = {**state.observed.certificates, **dict.fromkeys(servers, state.now + _CERTIFICATE)}
    return state.with_facts(certificates=ends).with_part(
        "peers",
        trusted=state.authority.trusted,
        servers=peers.servers | set(servers),
        fingerprints={**peers.fingerprints, **dict.fromkeys(servers, state.token)},
        homes={**peers.homes, **dict.fromkeys(servers, state.zone.home)},
        has_one_key=True,
    )


def with_api_certificate(state: State, hosts: tuple[str, ...]) -> State:
    """Return the state with a new API certificate for ``hosts``, from the zone's CA."""
    certificate = ObservedApiCertificate(
        fingerprint=state.token,
        not_before=state.now,
        not_after=state.now + _CERTIFICATE,
        names=frozenset(hosts),
        trusted=state.authority.trusted,
        is_of_authority=True,
    )
    return state.with_facts(api_certificate=certificate)


def with_secret(state: State, name: str) -> State:
    """Return the state with a Secret of this name, which has no owner."""
    metadata = {"name": name, "labels": naming.object_labels(state.zone.name)}
    return with_object(state, {"kind": "Secret", "metadata": metadata})


def with_object(state: State, manifest: Manifest) -> State:
    """Return the state with a manifest applied. The servers' StatefulSet also changes its pods."""
    observed = state.observed
    key = (manifest["kind"], manifest["metadata"]["name"])
    live = observed.objects.get(key)
    applied = _merged(live or {"metadata": {"uid": state.token}}, manifest)
    state = state.with_facts(objects={**observed.objects, key: applied})
    if key == ("EndpointSlice", naming.leader_slice_name(state.zone.name)) and observed.route:
        term = manifest["metadata"].get("annotations", {}).get(naming.TERM_ANNOTATION)
        return state if term is None else state.with_part("route", term=int(term or 0))
    if key != ("StatefulSet", state.zone.name):
        return state
    before = observed.statefulset
    is_kept = before is not None and not _is_new_template(manifest, live)
    revision = before.update_revision if before and is_kept else state.token
    statefulset = ObservedStatefulSet(manifest["spec"]["replicas"], revision, True)
    return with_pods(state.with_facts(statefulset=statefulset))


def with_created(state: State, manifest: Manifest) -> State | None:
    """Return the state with a new Job, task, backup or backups' PVC; None for another kind."""
    observed = state.observed
    metadata = manifest["metadata"] | {
        "uid": state.token,
        "creationTimestamp": timestamp(state.now),
    }
    live = manifest | {"metadata": metadata}
    match manifest["kind"]:
        case "Job":
            backup = metadata.get("labels", {}).get(naming.BACKUP_LABEL, "")
            generation = metadata.get("annotations", {}).get(naming.GENERATION_ANNOTATION, "")
            job = ObservedJob(
                metadata["name"], backup, "Running", uid=state.token, generation=generation
            )
            return state.with_facts(jobs=(*observed.jobs, job))
        case naming.TASK_KIND:
            return state.with_facts(tasks=(*observed.tasks, OneZoneTask.model_validate(live)))
        case naming.BACKUP_KIND:
            return state.with_facts(backups=(*observed.backups, OneZoneBackup.model_validate(live)))
        case "PersistentVolumeClaim":
            return state.with_facts(lacks_backup_volume=False)
        case _:
            return None


def without_object(state: State, kind: str, name: str, uid: str) -> State:
    """Return the state without an object, wherever the facts list it."""
    observed = state.observed

    def kept[T: (ObservedJob, ObservedVolume, OneZoneBackup, OneZoneTask)](
        listed: tuple[T, ...],
    ) -> tuple[T, ...]:
        return tuple(it for it in listed if (it.name, it.uid) != (name, uid))

    if uid == observed.sealing.bundle_uid:
        state = state.with_part("sealing", bundle_uid="", has_bundle=False)
    if (kind, name) == ("StatefulSet", state.zone.name):
        state = state.with_facts(statefulset=None, pods=(), reports={})
    return state.with_facts(
        objects={key: live for key, live in observed.objects.items() if key != (kind, name)},
        jobs=kept(observed.jobs),
        tasks=kept(observed.tasks),
        backups=kept(observed.backups),
        volumes=kept(observed.volumes),
    )


def with_status[T: (OneZoneBackup, OneZoneTask)](
    listed: tuple[T, ...], name: str, status: object
) -> tuple[T, ...]:
    """Return the tasks or backups, of which that called ``name`` has a new status."""
    return tuple(
        it.model_copy(update={"status": status}) if it.name == name else it for it in listed
    )


def with_pods(state: State) -> State:
    """Return the state with pods and PVCs as the StatefulSet's controller would leave them."""
    observed = state.observed
    if observed.statefulset is None:
        return state
    ordinals = range(observed.statefulset.replicas)
    wanted = [naming.server_name(state.zone.name, ordinal) for ordinal in ordinals]
    claims = {f"{naming.DATA_VOLUME}-{name}": observed.pod(name) for name in wanted}
    volumes = {
        it.name: it for it in observed.volumes if claims.get(it.name) or not it.is_terminating
    }
    for claim in claims:
        volumes.setdefault(claim, ObservedVolume(claim, is_bound=True, uid=state.token))
    observed = replace(
        observed,
        pods=tuple(observed.pod(name) or _build_pod(state, name) for name in wanted),
        volumes=tuple(volumes.values()),
        reports={name: report for name, report in observed.reports.items() if name in wanted},
    )
    return state.seeing(with_members(observed, members_of(observed)))


def with_new_pod(state: State, server: str) -> State:
    """Return the state with a server's pod recreated from the current template, and ready."""
    observed = state.observed
    old = observed.pod(server)
    state = with_pods(state.with_facts(pods=tuple(it for it in observed.pods if it is not old)))
    if old is None or old.address is None:
        return state
    # It keeps its place, so that placement and routes need no simulation.
    pods = (
        replace(pod, node=old.node, address=old.address) if pod.name == server else pod
        for pod in state.observed.pods
    )
    return state.with_facts(pods=tuple(pods))


def _build_pod(state: State, name: str) -> ObservedPod:
    """Build a ready pod from the StatefulSet's template."""
    assert state.observed.statefulset is not None
    live = state.observed.objects.get(("StatefulSet", state.zone.name), {})
    spec = live.get("spec", {}).get("template", {}).get("spec", {})
    images = {each["name"]: each["image"] for each in spec.get("containers", ())}
    return ObservedPod(
        name=name,
        uid=f"{state.token}-{name}",
        ready=True,
        created=state.now,
        address=f"{NEW}-{name}",
        revision=state.observed.statefulset.update_revision,
        image=images.get(naming.CONTAINER, ""),
        protocols=read_protocols(spec),
        seals=any(volume["name"] == SEALING_VOLUME for volume in spec.get("volumes", ())),
    )


def _rejoined(observed: ObservedZone, server: str) -> ObservedZone:
    """Return the facts in which a server is ready, and follows the leader if it is no leader."""
    pods = tuple(replace(pod, ready=True) if pod.name == server else pod for pod in observed.pods)
    reports = {name: it for name, it in observed.reports.items() if name != server or it.serving}
    return with_members(replace(observed, pods=pods, reports=reports), members_of(observed))


def _is_new_template(manifest: Manifest, live: Manifest | None) -> bool:
    """Return True if applying ``manifest`` would change the pod template of StatefulSet ``live``.

    That includes a difference only in the annotation with the manifest's hash. It means that a
    field was removed, and only the template has removable fields.
    """
    drift = find_drift(manifest, live)
    if live is None or any(path.startswith("spec.template") for path in drift):
        return True
    return bool(drift) and all(naming.DESIRED_ANNOTATION in path for path in drift)


def with_fence(observed: ObservedZone, server: str, *, is_fenced: bool) -> ObservedZone:
    """Return the facts with a server's pod fenced (cut off from the zone) or unfenced.

    A fenced leader transfers leadership if there is another voter. An unfenced server follows.
    """
    pods = tuple(
        replace(pod, is_fenced=is_fenced) if pod.name == server else pod for pod in observed.pods
    )
    observed = replace(observed, pods=pods)
    leader = leader_of(observed)
    if not is_fenced and leader is not None:
        return _rejoined(observed, server)
    if leader is None or leader.name != server:
        return observed
    return with_new_leader(observed, server)


def with_new_leader(observed: ObservedZone, server: str, *, to: str | None = None) -> ObservedZone:
    """Return the facts after ``server`` has transferred leadership to ``to``, or any other voter.

    They are unchanged if there is no such voter.
    """
    members = members_of(observed)
    candidates = [
        member
        for member in members
        if member.voter and member.name != server and to in {None, member.name}
    ]
    if not candidates:
        return observed
    leader = leader_of(observed)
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
    # The successor takes over what only a leader reports.
    own = reports.get(successor.name, leader)
    reports[successor.name] = replace(
        leader,
        name=successor.name,
        server_id=successor.id,
        leader_id=successor.id,
        term=term,
        version=own.version,
        level=leader.level and own.level and replace(leader.level, known=own.level.known),
    )
    if leader.level is not None:
        reports[server] = replace(reports[server], level=replace(leader.level, is_held=None))
    pod = observed.pod(successor.name)
    address = () if pod is None or pod.address is None else (pod.address,)
    observed = replace(
        observed, reports=reports, route=ObservedRoute(address, successor.name, term)
    )
    return with_members(observed, members)


def with_kept_leader(state: State, server: str, despite: tuple[str, ...]) -> State:
    """Return the state in which a server is kept as the leader ``despite`` these impairments."""
    for name, report in state.observed.reports.items():
        if (fitness := report.fitness) and server in fitness.servers:
            servers = {**fitness.servers, server: replace(fitness.servers[server], despite=despite)}
            state = state.with_report(name, fitness=replace(fitness, servers=servers))
    return state


def without_member(observed: ObservedZone, server: str) -> ObservedZone:
    """Return the facts with a member removed, after a transfer of leadership if it leads."""
    leader = leader_of(observed)
    if leader is not None and leader.name == server:
        observed = with_new_leader(observed, server)
    rest = tuple(member for member in members_of(observed) if member.name != server)
    reports = {name: report for name, report in observed.reports.items() if name != server}
    return with_members(replace(observed, reports=reports), rest)


def with_seed(zone: OneZone, observed: ObservedZone) -> ObservedZone:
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


def leader_of(observed: ObservedZone) -> ServerReport | None:
    """Return the report of the serving server with the highest term, or None."""
    leading = [report for report in observed.reports.values() if report.serving and report.members]
    return max(leading, key=lambda report: report.term, default=None)


def members_of(observed: ObservedZone) -> tuple[Member, ...]:
    """Return the members that the leader reports, or () without a leader."""
    leader = leader_of(observed)
    return leader.members if leader is not None else ()


def build_learner(state: State, server: str, endpoint: str) -> Member:
    """Build a new non-voting member, with a server ID that no earlier one had."""
    server_id = (
        max((member.id for member in members_of(state.observed)), default=-1) + 1 + state.steps
    )
    return Member(server_id, server, endpoint, voter=False, lag=0, last_contact_seconds=0.0)


def with_members(observed: ObservedZone, members: tuple[Member, ...]) -> ObservedZone:
    """Return the facts in which each running member reports ``members`` and follows the leader.

    They are unchanged if there is no leader.
    """
    leader = leader_of(observed)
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
        level = leader.level and replace(leader.level, is_held=None)
        base = known or replace(
            leader, name=member.name, state="follower", serving=False, level=level
        )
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
