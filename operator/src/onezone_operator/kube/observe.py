"""Reads a zone's Kubernetes objects, and turns them into facts.

Facts are the parsed observations from which the operator plans. They never contain a key or a
password.
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from pydantic import ValidationError

from onezone_operator import naming
from onezone_operator.errors import KindUnknown, NotFound
from onezone_operator.kube.apply import read_secret, secret_data
from onezone_operator.kube.authority import certificate_ends
from onezone_operator.kube.backups import (
    is_backup_volume_deleted,
    lacks_backup_volume,
    read_backup_facts,
    read_source_claims,
)
from onezone_operator.kube.certificates import (
    parse_api_certificate,
    parse_authority,
    parse_peers,
    parse_public_certificate,
)
from onezone_operator.kube.companions import read_companion_objects
from onezone_operator.kube.configuration import observe_config
from onezone_operator.kube.federation import observe_token
from onezone_operator.kube.importing import find_secret_problem
from onezone_operator.kube.interface import KubeApi
from onezone_operator.kube.keys import KeyCopy, copy_keys, observe_keys
from onezone_operator.kube.nodes import is_abandoned, observe_nodes, observe_volume_affinity
from onezone_operator.kube.patches import observe_label_patches, observe_spare_slice
from onezone_operator.kube.receivers import observe_receivers
from onezone_operator.kube.references import find_missing_reference
from onezone_operator.kube.revisions import carry_revisions
from onezone_operator.kube.sealing import observe_sealing
from onezone_operator.models.console import IngressTrust
from onezone_operator.models.observed import (
    Manifest,
    ObjectKey,
    ObservedPod,
    ObservedRoute,
    ObservedStatefulSet,
    ObservedVolume,
    ObservedZone,
    PublicCertificate,
)
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonebackup import OneZoneBackup
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.resources.console import INGRESS
from onezone_operator.resources.metadata import has_zone_label, is_foreign
from onezone_operator.resources.policies import POLICY, policy_names
from onezone_operator.resources.sealing import SEALING_VOLUME
from onezone_operator.resources.services import slice_names
from onezone_operator.resources.tls import api_secret_name, read_protocols

_VOLUME = "PersistentVolumeClaim"
_CAS = naming.AUTHORITY_KEY
_RESIZE_CONDITIONS = frozenset(
    {"Resizing", "FileSystemResizePending", "ControllerResizeError", "NodeResizeError"}
)
_WAITING_IS_NORMAL = frozenset({"ContainerCreating", "PodInitializing"})


@dataclass(frozen=True, slots=True)
class Credentials:
    """What an XML-RPC call to a server needs. Never printed.

    Attributes:
        session: oneadmin's name and password.
        authority: PEM of the CAs that verify the servers; empty for HTTP.
    """

    session: str
    authority: str = ""

    def __repr__(self) -> str:
        return "Credentials(…)"


@dataclass(frozen=True, slots=True)
class Observation:
    """The facts, and separately the credentials and the keys, which the plan must not see."""

    zone: ObservedZone
    credentials: Credentials | None
    keys: Mapping[str, KeyCopy | None] = field(default_factory=dict)


async def read_zone(kube: KubeApi, namespace: str, name: str) -> Manifest | None:
    """The OneZone as it is now, None when it is gone."""
    try:
        return await kube.get(naming.KIND, namespace, name)
    except NotFound:
        return None


async def observe_kubernetes(kube: KubeApi, zone: OneZone) -> Observation:
    """Read the zone's Kubernetes objects, and return the facts and oneadmin's credentials.

    Raises:
        KubeError: a read failed. A partial view is not returned, because an unread object would
            look like a missing one. Only Nodes, PersistentVolumes and the Events of Jobs are left
            out if they cannot be read.
    """
    keys = _object_keys(zone)
    selector = naming.zone_selector(zone.name)
    calls: list[Awaitable[Any]] = [_get(kube, zone, key) for key in keys]
    calls += [
        kube.list_objects("Pod", zone.namespace, selector=selector),
        kube.list_objects(_VOLUME, zone.namespace, selector=selector),
        _tasks(kube, zone),
        read_backup_facts(kube, zone),
        _spare_policies(kube, zone),
        _certificate(kube, zone),
    ]
    (
        *manifests,
        pods,
        volumes,
        tasks,
        (backups, jobs),
        policies,
        (certificate, lacks_crd),
    ) = await _gather(calls)
    if certificate is not None:
        keys.append((naming.CERTIFICATE_KIND, naming.tls_secret_name(zone.name)))
        manifests.append(certificate)
    objects = {key: value for key, value in zip(keys, manifests, strict=True) if value is not None}
    objects |= policies | await _foreign_volumes(kube, zone, volumes)
    objects |= await read_companion_objects(kube, zone) | await observe_spare_slice(kube, zone)
    authority_secret = objects.get(("Secret", naming.authority_secret_name(zone.name)))
    peers_secret = objects.get(("Secret", naming.peers_secret_name(zone.name)))
    tls_secret = objects.get(("Secret", api_secret_name(zone)))
    credentials = _credentials(objects.get(("Secret", zone.auth_secret_name)), tls_secret)
    statefulset = objects.get(("StatefulSet", zone.name))
    trust, trust_objects = await _ingress_trust(kube, zone, tls_secret, peers_secret)
    route = objects.get(("EndpointSlice", naming.leader_slice_name(zone.name)))
    sealing = naming.sealing_secret_name(zone.name)
    secret = await read_secret(kube, zone, sealing) if zone.has_default_key else None
    with_key = objects | ({("Secret", sealing): secret} if secret else {})
    observed = ObservedZone(
        objects={key: _without_data(value) for key, value in objects.items()} | trust_objects,
        ingress_trust=trust,
        authority=None
        if authority_secret is None
        else parse_authority(secret_data(authority_secret), _annotations(authority_secret)),
        has_credentials=credentials is not None,
        certificates=certificate_ends(secret_data(authority_secret), secret_data(peers_secret)),
        peers=parse_peers(secret_data(peers_secret)),
        api_certificate=parse_api_certificate(
            api_secret_name(zone),
            None if tls_secret is None else secret_data(tls_secret),
            secret_data(authority_secret),
        ),
        statefulset=None if statefulset is None else _statefulset(statefulset),
        pods=tuple(parse_pod(each) for each in sorted(pods, key=_name)),
        volumes=tuple(_volume(each) for each in sorted(volumes, key=_name)),
        route=None if route is None else _route(route),
        tasks=tasks,
        backups=_relevant_backups(zone, tasks, backups),
        jobs=jobs,
        lacks_backup_volume=await lacks_backup_volume(kube, zone, backups),
        is_backup_volume_deleted=await is_backup_volume_deleted(kube, zone, backups),
        import_problem=await find_secret_problem(kube, zone),
        missing_reference=await find_missing_reference(kube, zone),
        lacks_cert_manager=lacks_crd,
        config=await observe_config(kube, zone),
        public_certificate=await _public_certificate(kube, zone),
        receivers=await observe_receivers(kube, zone),
        token=await observe_token(kube, zone),
        label_patches=await observe_label_patches(kube, zone, volumes),
        unprotected=_unprotected(zone, with_key, volumes),
        sealing=await observe_sealing(kube, zone, tasks, backups),
        keys=observe_keys(zone, objects),
        nodes=await observe_nodes(kube, zone.namespace),
        volume_affinity=await observe_volume_affinity(
            kube, zone.namespace, [*volumes, *await read_source_claims(kube, zone, tasks, backups)]
        ),
    )
    return Observation(carry_revisions(zone, observed), credentials, copy_keys(zone, with_key))


def _unprotected(
    zone: OneZone, objects: Mapping[ObjectKey, Manifest], volumes: Sequence[Manifest]
) -> tuple[ObjectKey, ...]:
    """Return the keys of the objects that still need the annotations against Argo CD's pruning.

    It checks the PVCs in ``volumes``, and the zone's Secrets that can outlive the OneZone.
    """
    kept = {(_VOLUME, _name(each)): each for each in volumes}
    for name in naming.kept_secret_names(zone.name):
        if (live := objects.get(("Secret", name))) is not None and not is_foreign(zone, live):
            kept["Secret", name] = live
    wanted = naming.KEPT_ANNOTATIONS.keys()
    return tuple(sorted(key for key, live in kept.items() if wanted - _annotations(live).keys()))


async def _gather(calls: Sequence[Awaitable[Any]]) -> list[Any]:
    """Return all results, or raise the first error once every call has finished."""
    answers = await asyncio.gather(*calls, return_exceptions=True)
    for answer in answers:
        if isinstance(answer, BaseException):
            raise answer
    return answers


async def _get(kube: KubeApi, zone: OneZone, key: ObjectKey) -> Manifest | None:
    """Read an object of the zone's namespace, with its ``kind`` set. Return None if missing."""
    try:
        return {"kind": key[0], **await kube.get(key[0], zone.namespace, key[1])}
    except NotFound:
        return None


async def _foreign_volumes(
    kube: KubeApi, zone: OneZone, own: Sequence[Manifest]
) -> dict[ObjectKey, Manifest]:
    """Return the PVCs that have the name of a server's PVC, but do not belong to the zone.

    A StatefulSet mounts any PVC of the name that it expects, and its retention policy deletes it.
    """
    wanted = {naming.volume_name(zone.name, ordinal) for ordinal in range(zone.spec.replicas)}
    missing = sorted(wanted - set(map(_name, own)))
    claims = await _gather([_get(kube, zone, (_VOLUME, name)) for name in missing])
    return {
        (_VOLUME, _name(claim)): claim
        for claim in claims
        if claim and not has_zone_label(zone, claim)
    }


async def _certificate(kube: KubeApi, zone: OneZone) -> tuple[Manifest | None, bool]:
    """Return (the zone's cert-manager Certificate or None, True if its CRD is missing).

    Without ``spec.tls.issuerRef``, nothing is read, and the result is (None, False).
    """
    if zone.spec.tls.issuer_ref is None:
        return None, False
    key = (naming.CERTIFICATE_KIND, naming.tls_secret_name(zone.name))
    try:
        return {"kind": key[0], **await kube.get(key[0], zone.namespace, key[1])}, False
    except NotFound as error:
        return None, isinstance(error, KindUnknown)


async def _public_certificate(kube: KubeApi, zone: OneZone) -> PublicCertificate | None:
    """Read the Secret of ``spec.tls.publicSecretRef``. Return None without that field."""
    if (reference := zone.spec.tls.public_secret_ref) is None:
        return None
    secret = await read_secret(kube, zone, reference.name)
    return parse_public_certificate(reference.name, None if secret is None else secret_data(secret))


async def _ingress_trust(
    kube: KubeApi, zone: OneZone, *secrets: Manifest | None
) -> tuple[IngressTrust, dict[ObjectKey, Manifest]]:
    """Return how an Ingress can verify the servers, and the objects that exist for that.

    The CAs are those of the first of ``secrets`` that has any. A zone without an Ingress reads
    nothing.
    """
    if not _has_ingress(zone):
        return IngressTrust(), {}
    name, kind = naming.console_trust_name(zone.name), naming.TRANSPORT_KIND
    objects: dict[ObjectKey, Manifest] = {}
    if secret := await _get(kube, zone, ("Secret", name)):
        data = {key: it for key, it in (secret.get("data") or {}).items() if key == _CAS}
        objects["Secret", name] = _without_data(secret) | {"data": data}
    has_traefik = True
    try:
        objects[kind, name] = {"kind": kind, **await kube.get(kind, zone.namespace, name)}
    except NotFound as error:
        has_traefik = not isinstance(error, KindUnknown)
    authorities = next(filter(None, (secret_data(it).get(_CAS) for it in secrets)), b"")
    return IngressTrust(authorities, has_traefik), objects


def _has_ingress(zone: OneZone) -> bool:
    """Return True if the console's Ingress is wanted, or may still exist."""
    console = zone.status.console
    return bool(zone.spec.console.ingress or (console and console.ingress))


async def _tasks(kube: KubeApi, zone: OneZone) -> tuple[OneZoneTask, ...]:
    """Return the OneZoneTasks whose ``zoneRef`` names this zone, oldest first.

    Users create them, so they have no label to select by. Those that cannot be parsed are skipped,
    and without the CRD there are none.
    """
    try:
        manifests = await kube.list_objects(naming.TASK_KIND, zone.namespace, selector="")
    except NotFound:
        return ()  # The CRD is not installed.
    own = [live for live in manifests if _zone_of(live) == zone.name]
    tasks = []
    for manifest in own:
        with contextlib.suppress(ValidationError):  # from another version of the CRD
            tasks.append(OneZoneTask.model_validate(manifest))
    return tuple(sorted(tasks, key=lambda task: task.order))


async def _spare_policies(kube: KubeApi, zone: OneZone) -> dict[ObjectKey, Manifest]:
    """Return the leftover NetworkPolicies of a zone that has disabled them.

    The cache answers a list, while getting a missing object would cost repeated requests.
    """
    if zone.spec.network_policy.enabled:
        return {}
    selector = naming.zone_selector(zone.name)
    policies = await kube.list_objects(POLICY, zone.namespace, selector=selector)
    own = {live["metadata"]["name"]: live for live in policies if not is_foreign(zone, live)}
    return {
        (POLICY, name): {"kind": POLICY, **own[name]}
        for name in policy_names(zone.name)
        if name in own
    }


def _relevant_backups(
    zone: OneZone, tasks: Sequence[OneZoneTask], backups: Sequence[OneZoneBackup]
) -> tuple[OneZoneBackup, ...]:
    """Select the zone's backups, and those that it or one of its tasks restores from."""
    names = {task.spec.backup_ref.name for task in tasks if task.spec.backup_ref is not None}
    restore = zone.restore
    if restore is not None and restore.backup_ref is not None:
        names.add(restore.backup_ref.name)
    return tuple(each for each in backups if each.zone == zone.name or each.name in names)


def _zone_of(live: Manifest) -> str:
    """Return a resource's ``spec.zoneRef.name``, or ""."""
    return str(((live.get("spec") or {}).get("zoneRef") or {}).get("name") or "")


def _object_keys(zone: OneZone) -> list[ObjectKey]:
    """Return the kind and name of each object of the zone that is read by name."""
    name = zone.name
    policies = policy_names(name) if zone.spec.network_policy.enabled else ()
    return [
        ("Secret", api_secret_name(zone)),
        *([("Secret", naming.bundle_secret_name(name))] if zone.is_unsealing else []),
        *([(INGRESS, naming.console_name(name))] if _has_ingress(zone) else []),
        *((POLICY, each) for each in policies),
        ("Secret", naming.authority_secret_name(name)),
        ("Secret", naming.peers_secret_name(name)),
        ("Secret", zone.auth_secret_name),
        ("Secret", naming.ssh_secret_name(name)),
        ("ServiceAccount", name),
        ("Role", name),
        ("RoleBinding", name),
        ("ConfigMap", naming.config_map_name(name)),
        ("Service", naming.leader_service_name(name)),
        ("Service", naming.any_service_name(name)),
        ("Service", naming.servers_service_name(name)),
        ("Service", naming.console_name(name)),
        *(("EndpointSlice", route) for route in slice_names(zone)),
        ("PodDisruptionBudget", name),
        ("StatefulSet", name),
    ]


def _credentials(secret: Manifest | None, tls_secret: Manifest | None) -> Credentials | None:
    """Parse oneadmin's session and the API's CA bundle. Return None without a valid session."""
    authority = secret_data(tls_secret).get(naming.AUTHORITY_KEY, b"").decode(errors="replace")
    text = secret_data(secret).get(naming.AUTH_KEY, b"").decode(errors="replace").strip()
    user, separator, password = text.partition(":")
    return Credentials(text, authority) if separator and user and password else None


def _statefulset(live: Manifest) -> ObservedStatefulSet:
    """Return the facts about a StatefulSet."""
    status = live.get("status", {})
    generation = live["metadata"].get("generation", 0)
    return ObservedStatefulSet(
        replicas=live["spec"].get("replicas", 1),
        update_revision=status.get("updateRevision"),
        is_current=status.get("observedGeneration", -1) >= generation,
    )


def parse_pod(live: Manifest) -> ObservedPod:
    """Return the facts about a pod."""
    metadata = live["metadata"]
    status = live.get("status", {})
    conditions = {each["type"]: each for each in status.get("conditions") or []}
    volumes = live.get("spec", {}).get("volumes", ())
    images = {each["name"]: each["image"] for each in live.get("spec", {}).get("containers", ())}
    changed = conditions.get("Ready", {}).get("lastTransitionTime")
    return ObservedPod(
        name=metadata["name"],
        uid=metadata["uid"],
        ready=conditions.get("Ready", {}).get("status") == "True",
        created=_moment(metadata.get("creationTimestamp")),
        node=live.get("spec", {}).get("nodeName"),
        address=status.get("podIP"),
        second_address=next((entry["ip"] for entry in (status.get("podIPs") or [])[1:]), None),
        is_terminating=metadata.get("deletionTimestamp") is not None,
        revision=(metadata.get("labels") or {}).get(naming.REVISION_LABEL),
        is_fenced=_annotations(live).get(naming.FENCED_ANNOTATION) == "true",
        trouble=_trouble(status, conditions),
        image=images.get(naming.CONTAINER, ""),
        readiness_changed=_moment(changed) if changed else None,
        is_force_deleted=metadata.get("deletionGracePeriodSeconds") == 0,
        is_abandoned=is_abandoned(conditions),
        import_failure=_import_failure(status),
        protocols=read_protocols(live.get("spec", {})),
        template=_annotations(live).get(naming.TEMPLATE_ANNOTATION),
        seals=any(volume["name"] == SEALING_VOLUME for volume in volumes),
    )


def _import_failure(status: dict[str, Any]) -> str | None:
    """Return the error of a pod's import container if its last run failed, or else None."""
    for container in status.get("initContainerStatuses") or []:
        states = (container.get(key) or {} for key in ("state", "lastState"))
        ended = next((state["terminated"] for state in states if "terminated" in state), None)
        if container["name"] == naming.IMPORT_CONTAINER and ended and ended["exitCode"]:
            return str(ended.get("message") or ended.get("reason") or "")
    return None


def _trouble(status: dict[str, Any], conditions: dict[str, dict[str, Any]]) -> str | None:
    """Return why a pod cannot be scheduled or a container cannot start, or None."""
    scheduled = conditions.get("PodScheduled", {})
    if scheduled.get("status") == "False":
        return f"{scheduled.get('reason')}: {scheduled.get('message', '')}".rstrip(": ")
    containers = [*(status.get("initContainerStatuses") or [])]
    containers += status.get("containerStatuses") or []
    for container in containers:
        waiting = container.get("state", {}).get("waiting")
        if waiting and waiting.get("reason") not in _WAITING_IS_NORMAL:
            text = f"{waiting.get('reason')}: {waiting.get('message', '')}".rstrip(": ")
            ended = container.get("lastState", {}).get("terminated") or {}
            if ended.get("exitCode") is not None:
                # The message of a crash loop contains a back-off time, which keeps changing.
                return f"{waiting.get('reason')}: the last run ended with {ended['exitCode']}"
            return text
    return None


def _volume(live: Manifest) -> ObservedVolume:
    """Return the facts about a PVC."""
    metadata = live["metadata"]
    spec = live.get("spec") or {}
    status = live.get("status") or {}
    owners = {owner["kind"] for owner in metadata.get("ownerReferences") or []}
    resize, is_failing = _resize(status)
    return ObservedVolume(
        name=metadata["name"],
        zone_uuid=_annotations(live).get(naming.UUID_ANNOTATION),
        is_bound=status.get("phase") == "Bound",
        is_terminating=metadata.get("deletionTimestamp") is not None,
        uid=metadata["uid"],
        version=metadata.get("resourceVersion", ""),
        requested=((spec.get("resources") or {}).get("requests") or {}).get("storage"),
        capacity=(status.get("capacity") or {}).get("storage"),
        storage_class=spec.get("storageClassName"),
        is_owned="StatefulSet" in owners,
        resize=resize,
        is_resize_failing=is_failing,
        owners=tuple(metadata.get("ownerReferences") or ()),
    )


def _resize(status: dict[str, Any]) -> tuple[str, bool]:
    """Return the state of a volume expansion, and whether it is failing.

    Only the messages of errors are included: they say what to do, and the others keep changing.
    """
    state = (status.get("allocatedResourceStatuses") or {}).get("storage", "")
    conditions = {
        condition["type"]: condition
        for condition in status.get("conditions") or []
        if condition.get("status") == "True" and condition["type"] in _RESIZE_CONDITIONS
    }
    failed = [condition for kind, condition in conditions.items() if kind.endswith("Error")]
    words = ", ".join(sorted({state, *conditions} - {""}))
    messages = [condition["message"] for condition in failed if condition.get("message")]
    return ": ".join([words, *messages]), bool(failed) or state.endswith("Infeasible")


def _route(live: Manifest) -> ObservedRoute:
    """Parse the leader's EndpointSlice: its addresses, and the leader and term that it names."""
    annotations = _annotations(live)
    term = annotations.get(naming.TERM_ANNOTATION, "")
    addresses = [
        address
        for endpoint in live.get("endpoints") or []
        for address in endpoint.get("addresses") or []
    ]
    return ObservedRoute(
        addresses=tuple(addresses),
        leader=annotations.get(naming.LEADER_ANNOTATION),
        term=int(term) if term.isdecimal() else None,
    )


def _without_data(live: Manifest) -> Manifest:
    """Return a Secret without its values, and any other object unchanged."""
    if live.get("kind") != "Secret":
        return live
    return {key: value for key, value in live.items() if key not in {"data", "stringData"}}


def _annotations(live: Manifest) -> dict[str, str]:
    return live["metadata"].get("annotations") or {}


def _moment(text: str | None) -> datetime:
    """Parse an ISO 8601 time. Return the Unix epoch if it is missing."""
    return datetime.fromisoformat(text) if text else datetime.fromtimestamp(0, UTC)


def _name(live: Manifest) -> str:
    return str(live["metadata"]["name"])
