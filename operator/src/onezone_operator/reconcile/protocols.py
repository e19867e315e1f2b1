"""Plans the switch of the API between HTTP and HTTPS.

A server that takes only HTTP must never run beside one that takes only HTTPS, since followers
forward calls. So a switch has three stages, and the way back is the same:

1. The servers are rolled to both protocols.
2. The operator's clients move to the new scheme.
3. The servers are rolled to the new protocol alone.

The next stage is derived from the pods and the servers' reports. It is written to the status before
anything acts on it, and all builders and clients read it from there, as ``OneZone.api``.
"""

from collections.abc import Iterator
from dataclasses import dataclass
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
from onezone_operator.reconcile.servers.upgrade import find_outdated
from onezone_operator.reconcile.steps import SetZoneEndpoint, SwitchProtocols, Wait
from onezone_operator.resources.configuration import read_protocols
from onezone_operator.resources.tls import is_named, read_pod_tls

_OPPOSITE: dict[Protocols, Protocols] = {"HTTP": "HTTPS", "HTTPS": "HTTP"}


@dataclass(frozen=True, slots=True)
class Stage:
    """What ``status.tls`` must say now, and what keeps it from moving towards the spec."""

    status: TlsStatus
    wait: Wait | None = None


def choose_stage(zone: OneZone, observed: ObservedZone, now: datetime) -> Stage:
    """Return the value that ``status.tls`` should have now, and any wait that holds it back.

    It moves towards ``spec.tls`` by at most one stage. A status that is missing or contradicts the
    pods is first derived from their template. A zone with neither pods nor a StatefulSet skips the
    stages.
    """
    wanted = zone.spec.tls.target
    live = observed.objects.get(("StatefulSet", zone.name))
    template = read_pod_tls(live["spec"]["template"]["spec"]) if live is not None else None
    present = {pod.protocols for pod in observed.pods if pod.protocols is not None}
    if template is not None:
        present.add(template.protocols)
    if not present:
        return Stage(wanted)
    current = zone.status.tls
    if current is None or _OPPOSITE.get(current.protocols) in present:
        # The status was lost or restored.
        current = template or wanted
        if "HTTPS" in present and current.protocols == "Both":
            current = current.at("Both", "https")
    if current == wanted and present == {wanted.protocols}:
        return Stage(wanted)
    if zone.spec.paused or plan_not_allowed(zone, observed):
        return Stage(current)
    if zone.spec.tls.enabled:
        current = wanted.at(current.protocols, current.scheme)
    held, refusal = choose_config(zone, observed)
    if refusal is not None and held.oned_conf is not None:
        # The zone keeps its oned.conf, which the pods must fit.
        return Stage(current.at(read_protocols(held.oned_conf), current.scheme))
    return _advance(zone, observed, current, present, now)


def plan_switch(zone: OneZone, stage: Stage) -> SwitchProtocols | None:
    """Plan to record the stage in the status if its protocols or scheme are new, or return None."""
    is_new = (stage.status.protocols, stage.status.scheme) != (zone.api.protocols, zone.api.scheme)
    return SwitchProtocols(stage.status) if is_new else None


def plan_switch_wait(stage: Stage) -> Wait | None:
    """Return the ``Wait`` that says what holds back the next stage, or None."""
    return stage.wait


def _advance(
    zone: OneZone,
    observed: ObservedZone,
    current: TlsStatus,
    present: set[Protocols],
    now: datetime,
) -> Stage:
    """Return the stage after ``current`` if it is safe to enter, or else ``current`` with a wait.

    ``present`` holds the protocols of the existing pods and of their template.
    """
    wanted = zone.spec.tls.target
    if current == wanted:
        return Stage(wanted)
    diagnosis = diagnose(observed, zone_uuid=zone_uuid(zone, observed))
    lacking = _wait_for_certificate(zone, observed, now) if current.scheme == "http" else None
    if current.protocols != "Both":
        if outdated := find_outdated(observed):
            message = f"The change of spec.tls waits: {outdated}"
            return Stage(current, Wait("LevelTooLow", message, is_slow=True))
        wait = _wait("a leader") if diagnosis.leader is None else lacking
        return Stage(current, wait) if wait else Stage(current.at("Both", current.scheme))
    if current.scheme != wanted.scheme:
        wait = lacking or _wait_for_servers(zone, observed, diagnosis, present)
        return Stage(current, wait) if wait else Stage(current.at("Both", wanted.scheme))
    if wanted.protocols in present:
        return Stage(wanted)  # The spec was reverted, and no client has moved.
    client = next(_unmoved_clients(zone, observed, diagnosis, now), None)
    return Stage(current, _wait(client)) if client else Stage(wanted)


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
    return Wait("ApiCertificateUnusable", f"HTTPS is not enabled: the certificate {problem}")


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
        has_https = report is not None and "api" in report.certificates
        if not has_https or not member.endpoint.startswith("http://"):
            return _wait(f"{member.name} to take both protocols. If this lasts, delete its pod")
    return None


def _unmoved_clients(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Iterator[str]:
    """Yield a description of each thing that keeps the servers from dropping the old protocol.

    Examples are "the restart of FireEdge and OneFlow" and "the end of a running backup".
    """
    leader = diagnosis.leader
    drift = partial(plan_drift, zone, observed)
    if leader is None:
        yield "a leader"
        return
    if leader.activation == "active" and observed.zone_endpoint is None:
        yield f"an answer by {zone.api.scheme}: {observed.zone_endpoint_problem or 'none yet'}"
    if plan_zone_endpoint(zone, observed):
        yield "the zone's new ENDPOINT"
    if plan_console(zone, observed):
        yield "the console's Service and Ingress"
    if zone.spec.has_companions and any(plan_companions(zone, observed, diagnosis, drift, now)):
        yield "the restart of FireEdge and OneFlow"
    if any(job.state == "Running" for job in observed.jobs):
        yield "the end of a running backup"


def plan_zone_endpoint(zone: OneZone, observed: ObservedZone) -> SetZoneEndpoint | None:
    """Plan to update the zone's ENDPOINT if it is the default URL with the old scheme.

    Otherwise, or without a leader, return None. FireEdge calls that URL, and so do the clients of a
    federation that switch zones.
    """
    url = partial(naming.zone_endpoint, zone.name, zone.namespace)
    stale = url(scheme="http" if zone.api.is_https else "https")
    if observed.zone_endpoint != stale:
        return None
    leader = diagnose(observed, zone_uuid=zone_uuid(zone, observed)).leader
    return None if leader is None else SetZoneEndpoint(leader.name, url(scheme=zone.api.scheme))


def _wait(awaited: str) -> Wait:
    """Return the ``Wait`` whose message says that the change of spec.tls waits for ``awaited``."""
    return Wait("ProtocolsSwitching", f"The change of spec.tls waits for {awaited}")
