"""Plans how a zone of 0.7 moves from HTTP to HTTPS, in the rollout that upgrades it.

1. The servers get their certificate with their image, and take both protocols.
2. The operator's clients move to HTTPS. Until then, the operator holds the zone's level.
3. The level rises, which ends plain HTTP without a restart.

The next stage is derived from the pods and the servers' reports. It is written to the status before
anything acts on it, and all builders and clients read it from there, as ``OneZone.api``.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial

from onezone_operator import naming
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.tls import Protocols, TlsStatus
from onezone_operator.reconcile.allowlist import plan_not_allowed
from onezone_operator.reconcile.identity import zone_uuid
from onezone_operator.reconcile.objects.children import plan_console
from onezone_operator.reconcile.objects.companions import plan_companions
from onezone_operator.reconcile.objects.configuration import choose_config
from onezone_operator.reconcile.objects.drift import plan_drift
from onezone_operator.reconcile.quorum import Diagnosis, diagnose
from onezone_operator.reconcile.servers.membership import own_members
from onezone_operator.reconcile.servers.upgrade import (
    FLOOR,
    changes_image,
    is_left_behind,
    is_stopped,
    zone_level,
)
from onezone_operator.reconcile.steps import SetZoneEndpoint, SwitchProtocols, Wait
from onezone_operator.resources.tls import is_named, read_protocols

_HTTP = TlsStatus(protocols="HTTP", scheme="http")
_OFFERED = TlsStatus(protocols="Both", scheme="http")
_MOVED = TlsStatus(protocols="Both")
_ENDED = TlsStatus(keeps_template=True)
_HTTPS = TlsStatus()


@dataclass(frozen=True, slots=True)
class Stage:
    """What ``status.tls`` must say now.

    Attributes:
        wait: what holds back the next stage.
        needs_hold: whether a rise of the zone's level would cut off a client.
    """

    status: TlsStatus
    wait: Wait | None = None
    needs_hold: bool = False


def choose_stage(zone: OneZone, observed: ObservedZone, now: datetime) -> Stage:
    """Return the value that ``status.tls`` should have now, and what follows from it.

    A status that is missing or contradicts the pods is first derived from their template. A zone
    with neither pods nor a StatefulSet skips the stages.
    """
    live = observed.objects.get(("StatefulSet", zone.name))
    template = read_protocols(live["spec"]["template"]["spec"]) if live is not None else None
    present = {each for each in (template, *(pod.protocols for pod in observed.pods)) if each}
    current = _confirm(zone.status.tls, present)
    if current == _HTTPS and not zone.api.holds_level:
        return Stage(current)
    diagnosis = diagnose(observed, zone_uuid=zone_uuid(zone, observed))
    has_risen = (zone_level(zone, observed) or 0) > FLOOR
    if current.protocols == "HTTPS":
        is_free = current == _HTTPS or is_stopped(observed) or changes_image(zone, observed)
        stage = Stage(_HTTPS if is_free else _ENDED)
    elif has_risen:
        # At that level, plain HTTP has ended. ENDPOINT is read only before the last stage.
        is_done = current == _MOVED and not any(_unmoved_endpoint(zone, observed, diagnosis))
        stage = Stage(_ENDED if is_done and "HTTP" not in present else _MOVED)
    elif is_left_behind(zone, observed):
        # After a rollback of the image, servers that know the next level may still run.
        stage = Stage(current, needs_hold=bool(zone.api.holds_level))
    else:
        stage = _advance(zone, observed, diagnosis, current, present=present, now=now)
    return _with_hold(zone, diagnosis, stage)


def plan_switch(zone: OneZone, stage: Stage) -> SwitchProtocols | None:
    """Plan to record the stage in the status if it changes what is built, or return None."""
    before, after = (it.model_copy(update={"holds_level": None}) for it in (zone.api, stage.status))
    return None if before == after else SwitchProtocols(stage.status)


def plan_switch_wait(stage: Stage) -> Wait | None:
    """Return the ``Wait`` that says what holds back the next stage, or None."""
    return stage.wait


def _confirm(recorded: TlsStatus | None, present: set[Protocols]) -> TlsStatus:
    """Return the ``recorded`` stage, or the one that fits the protocols of pods and template."""
    if present <= {"HTTPS"} or ("HTTPS" in present and "HTTP" not in present):
        return _HTTPS
    if recorded is None or (recorded.protocols == "HTTPS" and "HTTP" in present):
        return _HTTP if present == {"HTTP"} else _OFFERED
    return recorded.model_copy(update={"holds_level": None})


def _advance(
    zone: OneZone,
    observed: ObservedZone,
    diagnosis: Diagnosis,
    current: TlsStatus,
    *,
    present: set[Protocols],
    now: datetime,
) -> Stage:
    """Return the stage after ``current`` if it is safe to enter, or else ``current`` with a wait.

    The zone's level has not risen yet. ``present`` has the protocols of the pods and the template.
    """
    if current == _MOVED and ("HTTP" not in present or is_stopped(observed)):
        client = next(_unmoved_clients(zone, observed, diagnosis, now), None)
        leader = diagnosis.leader
        is_held = bool(leader and leader.level and leader.level.is_held)
        if client is None or not is_held:
            return Stage(current)
        is_wanted = zone.spec.update_strategy.hold_level
        return Stage(current, None if is_wanted else _wait(client), needs_hold=True)
    current = _HTTP if current == _HTTP else _OFFERED
    if zone.spec.paused or plan_not_allowed(zone, observed):
        return Stage(current, needs_hold=True)
    if choose_config(zone, observed)[1] is not None:
        return Stage(current, needs_hold=True)  # The pods must fit the oned.conf that they keep.
    if wait := _wait_for_certificate(zone, observed, now):
        return Stage(current, wait, needs_hold=True)
    if is_stopped(observed):
        return Stage(_MOVED)
    if current == _HTTP:
        return Stage(_OFFERED, needs_hold=True)
    wait = _wait_for_servers(zone, observed, diagnosis, present)
    return Stage(current if wait else _MOVED, wait, needs_hold=True)


def _with_hold(zone: OneZone, diagnosis: Diagnosis, stage: Stage) -> Stage:
    """Return ``stage`` with the record of whether the hold on the level is the operator's own.

    Only that one is released. A standby cannot be held, and follows its primary's level.
    """
    leader = diagnosis.leader
    if leader is not None and leader.standby is not None:
        return replace(stage, needs_hold=False)
    is_own = bool(zone.api.holds_level)
    if zone.spec.update_strategy.hold_level:
        is_own = False
    elif leader is not None and leader.level is not None and leader.level.is_held is False:
        is_own = stage.needs_hold
    return replace(stage, status=stage.status.model_copy(update={"holds_level": is_own or None}))


def _wait_for_certificate(zone: OneZone, observed: ObservedZone, now: datetime) -> Wait | None:
    """Return a ``Wait`` if the API's certificate is missing or unusable, or else None.

    Followers and the operator verify the certificate, so a bad one would make every call fail.
    Names and dates are not checked if the zone's own CA issues it, because the operator then
    reissues it.
    """
    certificate = observed.api_certificate
    if (
        certificate is None
        or certificate.problem
        or certificate.not_before is None
        or certificate.not_after is None
    ):
        cause = f": {certificate.problem}" if certificate is not None else ""
        return Wait("ApiCertificateMissing", f"HTTPS waits for the API's certificate{cause}")
    if zone.spec.tls.is_own:
        return None  # An outdated one is reissued before any pod template is written.
    servers = (naming.server_name(zone.name, ordinal) for ordinal in range(zone.spec.replicas))
    hosts = (naming.server_host(zone.name, zone.namespace, server) for server in servers)
    if unnamed := next((host for host in hosts if not is_named(host, certificate.names)), None):
        problem = f"does not name {unnamed}"
    elif not certificate.not_before <= now < certificate.not_after:
        problem = (
            f"is valid only from {certificate.not_before:%F %R}"
            f" to {certificate.not_after:%F %R} UTC"
        )
    else:
        return None
    return Wait("ApiCertificateUnusable", f"HTTPS waits: the certificate {problem}")


def _wait_for_servers(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, present: set[Protocols]
) -> Wait | None:
    """Return a ``Wait`` until all servers and their template accept both protocols, then None."""
    is_current = observed.statefulset is not None and observed.statefulset.is_current
    if diagnosis.leader is None or not is_current or present != {"Both"}:
        return _wait("all servers to take both protocols")
    # A container that restarts reads the oned.conf of that moment, whatever its pod's template.
    for member in own_members(zone, diagnosis.members).values():
        report = observed.reports.get(member.name)
        if report is None or "api" not in report.certificates:
            return _wait(f"{member.name} to take both protocols. If this lasts, delete its pod")
    return None


def _unmoved_clients(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Iterator[str]:
    """Yield a description of each thing that still depends on plain HTTP.

    Examples are "the restart of FireEdge and OneFlow" and "the end of a running backup".
    """
    yield from _unmoved_endpoint(zone, observed, diagnosis)
    drift = partial(plan_drift, zone, observed)
    if plan_console(zone, observed):
        yield "the console's Service and Ingress"
    if zone.spec.has_companions and any(plan_companions(zone, observed, diagnosis, drift, now)):
        yield "the restart of FireEdge and OneFlow"
    if any(job.state == "Running" and job.uses_http for job in observed.jobs):
        yield "the end of a running backup"


def _unmoved_endpoint(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Iterator[str]:
    """Yield what is missing until the zone has answered by HTTPS, with a usable ENDPOINT."""
    if (leader := diagnosis.leader) is None:
        yield "a leader"
    elif leader.activation == "active" and observed.zone_endpoint is None:
        yield f"an answer by HTTPS: {observed.zone_endpoint_problem or 'none yet'}"
    elif plan_zone_endpoint(zone, observed):
        yield "the zone's new ENDPOINT"


def plan_zone_endpoint(zone: OneZone, observed: ObservedZone) -> SetZoneEndpoint | None:
    """Plan to move the zone's ENDPOINT to HTTPS if it is the default URL, once clients use that.

    Otherwise, or without a leader, return None. FireEdge calls that URL, and so do the clients of a
    federation that switch zones.
    """
    url = partial(naming.zone_endpoint, zone.name, zone.namespace)
    if not zone.api.is_https or observed.zone_endpoint != url(scheme="http"):
        return None
    leader = diagnose(observed, zone_uuid=zone_uuid(zone, observed)).leader
    return None if leader is None else SetZoneEndpoint(leader.name, url(scheme="https"))


def _wait(awaited: str) -> Wait:
    """Return the ``Wait`` whose message says that the move to HTTPS waits for ``awaited``."""
    return Wait("ProtocolsSwitching", f"The move to HTTPS waits for {awaited}")
