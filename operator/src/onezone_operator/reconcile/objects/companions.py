"""Plans the companions, FireEdge and OneFlow, which are separate workloads beside a zone.

They are planned after the servers, so that their failures block nothing else. They run only beside
an active zone. While the zone has no leader, they are left as they are.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from datetime import datetime, timedelta
from urllib.parse import urlsplit

from onezone_operator import naming
from onezone_operator.models.companions import CompanionsStatus
from onezone_operator.models.observed import Manifest, ObjectKey, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.steps import DeleteObject, Rest, Step, Wait, WriteCompanionKeys
from onezone_operator.resources.companion_objects import build_companion
from onezone_operator.resources.companions import COMPANIONS
from onezone_operator.resources.companions.base import Companion, Link, inner_service
from onezone_operator.resources.metadata import digest, is_foreign
from onezone_operator.resources.policies import POLICY
from onezone_operator.resources.tls import is_named

START_DEADLINE = timedelta(minutes=10)
"""A pod that is not ready after this time stalls the zone's spec, as in a Deployment."""

_SETTING = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")

PlanDrift = Callable[[Iterable[Manifest]], Step | None]


def companion_keys(zone: OneZone) -> frozenset[ObjectKey]:
    """Return the (kind, name) of every Kubernetes object that the companions may have."""
    secret = ("Secret", naming.companion_keys_name(zone.name))
    return frozenset(
        [secret, *(key for companion in COMPANIONS for key in companion.object_keys(zone))]
    )


def build_companions_status(zone: OneZone, observed: ObservedZone) -> CompanionsStatus | None:
    """Build ``status.companions``, with the URL of each configured companion.

    Return None once no companion is configured and none of their objects is left. The operator
    looks for leftover objects only in zones that have this status.
    """
    if not zone.spec.has_companions and (
        zone.status.companions is None or companion_keys(zone).isdisjoint(observed.objects)
    ):
        return None
    urls = {
        companion.field: companion.url(zone)
        for companion in COMPANIONS
        if companion.spec(zone) is not None
    }
    return CompanionsStatus.model_validate(urls)


def _should_run(zone: OneZone, diagnosis: Diagnosis) -> bool:
    """Return True if companions should run beside this zone.

    They should not if it is hibernated, is an unactivated copy of another zone, or its leader
    reports that it is not active.
    """
    phase = diagnosis.leader.activation if diagnosis.leader is not None else ""
    return not (zone.spec.hibernated or zone.copy_of) and phase in {"", "active"}


def is_ready(workload: Manifest) -> bool:
    """Whether all pods of a Deployment or StatefulSet are current and ready."""
    status = workload.get("status") or {}
    wanted = workload["spec"].get("replicas", 1)
    is_seen = status.get("observedGeneration", -1) >= workload["metadata"].get("generation", 0)
    counts = (status.get(field, 0) for field in ("replicas", "updatedReplicas", "readyReplicas"))
    return is_seen and all(count == wanted for count in counts)


def plan_companion_change(companion_steps: tuple[Step, ...]) -> Step | None:
    """Return the first of the companions' steps that changes something, or None."""
    return next((step for step in companion_steps if not isinstance(step, Rest)), None)


def plan_companion_wait(companion_steps: tuple[Step, ...]) -> Step | None:
    """Return the first of the companions' waits, a refusal before the wait for a pod, or None."""
    return min(companion_steps, key=lambda step: step.awaited == "CompanionNotReady", default=None)


def plan_companions(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, drift: PlanDrift, now: datetime
) -> Iterator[Step]:
    """Yield the steps that bring the companions to their desired state, and waits for problems.

    Deletions of unneeded objects come first. Then follows the writing of their Secret with login
    keys, or else at most one step for each companion. ``drift`` returns the step that applies those
    of the given manifests that differ from the live objects.
    """
    runs = _should_run(zone, diagnosis)
    yield from _plan_spare(zone, observed, runs=runs)
    wanted = [companion for companion in COMPANIONS if companion.spec(zone) is not None and runs]
    access = observed.companions.access
    leader = diagnosis.leader
    if not wanted or access is None or leader is None:
        return
    if taken := _find_taken(zone, observed, [("Secret", naming.companion_keys_name(zone.name))]):
        yield taken
    elif access.problem is not None:
        yield Wait(*access.problem, is_slow=access.needs_user)
    elif not access.is_written:
        yield WriteCompanionKeys(leader.name, access.version)
    else:
        service = observed.objects.get(("Service", inner_service(zone)), {})
        certificate = observed.api_certificate if zone.api.is_https else None
        trusted = certificate.trusted if certificate else ()
        link = Link(
            leader.zone_id,
            access.zones,
            leader.term,
            service.get("spec", {}).get("clusterIP", ""),
            digest([access.version, sorted(trusted)]),
        )
        for companion in wanted:
            step = (
                _find_taken(zone, observed, companion.object_keys(zone))
                or _find_problem(zone, observed, companion, link)
                or drift(build_companion(zone, companion, link))
                or _plan_ready(zone, observed, companion, now)
            )
            if step is not None:
                yield step


def _plan_spare(zone: OneZone, observed: ObservedZone, *, runs: bool) -> Iterator[Step]:
    """Yield a step that deletes each object of a companion that the spec no longer needs.

    If ``runs`` is False, that includes the Deployments and StatefulSets of configured companions.
    """
    spare: dict[ObjectKey, str] = {}
    for companion in COMPANIONS:
        for kind, name in companion.object_keys(zone):
            is_off = kind == POLICY and not zone.spec.network_policy.enabled
            if companion.spec(zone) is None or is_off:
                spare[kind, name] = "which is disabled"
            elif kind == companion.kind and not runs:
                spare[kind, name] = "until the zone is awake and active"
    if not zone.spec.has_companions:
        spare["Secret", naming.companion_keys_name(zone.name)] = "which nothing uses any more"
    for key, reason in spare.items():
        live = observed.objects.get(key)
        if live and not is_foreign(zone, live) and not live["metadata"].get("deletionTimestamp"):
            yield DeleteObject(*key, live["metadata"]["uid"], reason)


def _find_taken(zone: OneZone, observed: ObservedZone, keys: Iterable[ObjectKey]) -> Wait | None:
    """Return the wait NameTaken if one of these objects belongs to something else, or None."""
    for kind, name in keys:
        if (live := observed.objects.get((kind, name))) is not None and is_foreign(zone, live):
            message = f"{kind} {name} exists and does not belong to this OneZone"
            return Wait("NameTaken", f"{message}. Delete it if nothing else uses it")
    return None


def _find_problem(
    zone: OneZone, observed: ObservedZone, companion: Companion, link: Link
) -> Wait | None:
    """Return a ``Wait`` if a companion's settings or its API endpoint are unusable, or None."""
    spec = companion.spec(zone)
    path = f"spec.{companion.field}.settings"
    assert spec is not None
    if problem := companion.find_problem(zone, link):
        return Wait("EndpointUnusable", problem, is_slow=True)
    if own := sorted(spec.settings.keys() & companion.own_settings(zone, link).keys()):
        return Wait(
            "InvalidConfig", f"{path}.{own[0]} is set by the operator: remove it", is_slow=True
        )
    if (name := next(_bad_names(spec.settings), None)) is not None:
        advice = "a name has only letters, digits and underscores, and no colon"
        return Wait("InvalidConfig", f"{path} has the name {name[:64]!r}: {advice}", is_slow=True)
    host = urlsplit(companion.api_url(zone, link)).hostname or ""
    certificate = observed.api_certificate if zone.api.is_https else None
    if certificate and not is_named(host, certificate.names):
        return Wait(
            "EndpointUnusable",
            f"{companion.title} calls {host}, which the API's certificate does not name. Add it to"
            " spec.tls.dnsNames, or to the certificate of spec.tls.secretRef",
            is_slow=True,
        )
    return None


def _bad_names(settings: dict[str, object]) -> Iterator[str]:
    """Yield the keys in ``settings`` and its nested maps that are not valid identifiers."""
    for name, value in settings.items():
        if not _SETTING.fullmatch(name):
            yield name
        if isinstance(value, dict):
            yield from _bad_names(value)


def _plan_ready(
    zone: OneZone, observed: ObservedZone, companion: Companion, now: datetime
) -> Wait | None:
    """Return a ``Wait`` that says why a companion's pods are not ready, or None if they are."""
    workload = observed.objects.get((companion.kind, companion.object_name(zone)))
    if workload is not None and is_ready(workload):
        return None
    pod = observed.companions.unready.get(companion.name)
    if pod is None:
        # A quota or an admission policy may refuse its pods.
        cause = f"see kubectl describe {companion.kind.lower()} {companion.object_name(zone)}"
        return Wait("CompanionNotReady", f"Waiting for the pods of {companion.title}: {cause}")
    if now - pod.since > START_DEADLINE:
        message = f"{companion.title} does not start: pod {pod.name}: {pod.trouble}"
        return Wait("CompanionNotStarting", message, is_slow=True)
    return Wait(
        "CompanionNotReady", f"Waiting for {companion.title}: pod {pod.name}: {pod.trouble}"
    )
