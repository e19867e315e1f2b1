"""Builds a zone's status from the same facts and diagnosis as the plan.

Everything can be derived again, except the zone's UUID, its profile and that it was bootstrapped.
Values that keep changing (lag, last contact) are rounded, so that a stable zone's status is never
rewritten.
"""

from datetime import datetime, timedelta

from onezone_operator import naming
from onezone_operator.models.base import timestamp
from onezone_operator.models.observed import Manifest, Member, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.status import (
    Condition,
    CredentialsStatus,
    DiagnosisStatus,
    OneZoneStatus,
    PastStep,
    PlanStatus,
    ServerStatus,
)
from onezone_operator.reconcile.backup.backup_status import build_backup_status
from onezone_operator.reconcile.bootstrap.importing import build_import_status
from onezone_operator.reconcile.bootstrap.leftovers import plan_leftovers
from onezone_operator.reconcile.bootstrap.unsealing import find_restore_key
from onezone_operator.reconcile.diagnosis import explain
from onezone_operator.reconcile.identity import is_bootstrapped, zone_uuid
from onezone_operator.reconcile.level import build_level_status
from onezone_operator.reconcile.objects.certificates import certificate_ends
from onezone_operator.reconcile.objects.companions import build_companions_status
from onezone_operator.reconcile.objects.console import build_console_status
from onezone_operator.reconcile.protocols import choose_stage
from onezone_operator.reconcile.public_certificate import build_public_status
from onezone_operator.reconcile.quorum import CONTACT_SECONDS, Diagnosis, Health, diagnose
from onezone_operator.reconcile.recovery_key import key_state
from onezone_operator.reconcile.reporting.attention import choose_attention, describe_stall
from onezone_operator.reconcile.reporting.conditions import judge
from onezone_operator.reconcile.reporting.planned_change import is_planned_change
from onezone_operator.reconcile.reporting.problems import build_problems_status, choose_verdict
from onezone_operator.reconcile.servers.federation import build_federation_status, used_token
from onezone_operator.reconcile.servers.upgrade import hold_defaults
from onezone_operator.reconcile.standby import build_standby_status
from onezone_operator.reconcile.steps import Rest, Step, rounded_lag
from onezone_operator.reconcile.verdict import Standing, Verdict, as_conditions

HISTORY_MAX = 20
"""Steps that the status remembers; older ones are in the log."""

_MESSAGE_MAX = 1024

_UNREADABLE = "Unreadable"

_SAME_CONTACT = timedelta(seconds=10)
"""The computed time of one last contact varies by less than this."""


def build_status(zone: OneZone, observed: ObservedZone, step: Step, now: datetime) -> OneZoneStatus:
    """Build the OneZone's complete status from the observed state and the planned ``step``.

    The result equals ``zone.status`` if nothing has changed.
    """
    zone = hold_defaults(zone, observed)
    diagnosis = diagnose(observed, zone_uuid=zone_uuid(zone, observed))
    servers = _servers(zone, observed, diagnosis, now)
    members = [server for server in servers if server.id is not None]
    ready = sum(server.ready for server in members)
    leader = diagnosis.leader
    verdicts = judge(zone, observed, diagnosis, step, now)
    finding = explain(zone, observed, diagnosis)
    problems = build_problems_status(zone, observed, diagnosis, now)
    planned = PlanStatus(step=type(step).__name__, message=step.sentence, waiting_for=step.awaited)
    tls = choose_stage(zone, observed, now).status
    staged = zone.model_copy(update={"status": zone.status.model_copy(update={"tls": tls})})
    has_identity = plan_leftovers(zone, observed) is None
    status = OneZoneStatus(
        observed_generation=zone.metadata.generation,
        zone_uuid=zone_uuid(zone, observed) if has_identity else None,
        bootstrapped=has_identity and is_bootstrapped(zone, observed),
        replicas=len(members),
        ready_servers=f"{ready}/{max(len(members), zone.spec.replicas)}",
        selector=naming.label_selector(zone.name),
        servers=servers,
        leader=leader.name if leader is not None else None,
        term=leader.term if leader is not None else None,
        endpoint=_endpoint(staged, observed),
        tls=tls,
        console=build_console_status(staged, observed),
        companions=build_companions_status(zone, observed),
        diagnosis=DiagnosisStatus(
            health=str(finding.health),
            message=finding.message,
            verdict=choose_verdict(finding.health, problems),
        ),
        problems=problems,
        plan=planned,
        history=_history(zone.status, planned, now)
        if not isinstance(step, Rest)
        else zone.status.history,
        level=build_level_status(zone, observed, diagnosis),
        profile=zone.profile,
        recovery_key=key_state(zone, observed),
        restore_key_secret=find_restore_key(zone, observed),
        credentials=CredentialsStatus(state=leader.credentials or "plain")
        if leader is not None and leader.serving
        else zone.status.credentials,
        federation=build_federation_status(zone, diagnosis),
        used_token=used_token(zone, observed, diagnosis),
        backup=build_backup_status(zone, observed, now),
        standby=build_standby_status(diagnosis),
        import_=build_import_status(zone, observed),
        certificates=certificate_ends(observed) + build_public_status(zone, observed, diagnosis),
        conditions=as_conditions(verdicts, zone.status.conditions, zone.metadata.generation, now),
    )
    derived = {
        "attention": choose_attention(zone, observed, status),
        "planned_change": is_planned_change(zone.status, status, observed, step, now) or None,
    }
    return status.model_copy(update=derived)


def build_unreadable_status(live: Manifest, message: str, now: datetime) -> Manifest | None:
    """Build a status patch that marks the OneZone ``live`` as Stalled, with the reason Unreadable.

    It is for a zone that the operator cannot plan for, and ``message`` says why. Return None if the
    status already says so. Conditions other than Reconciled, Reconciling and Stalled are kept as
    they are.
    """
    return _build_patch(live, Standing.stalled(_UNREADABLE, message).verdicts, now)


def build_unobserved_status(live: Manifest, message: str, now: datetime) -> Manifest | None:
    """Build the status patch for a zone whose objects cannot be read; None if it is up to date.

    It reports the zone as Stalled and Degraded, with unknown readiness and health.
    """
    verdicts = {
        "Ready": Verdict("Unknown", _UNREADABLE, message),
        "Degraded": Verdict("True", _UNREADABLE, message),
        **Standing.stalled(_UNREADABLE, message).verdicts,
    }
    patch = _build_patch(live, verdicts, now)
    unknown = dict.fromkeys(("health", "verdict"), str(Health.UNKNOWN))
    return patch and {**patch, "diagnosis": {**unknown, "message": message}}


def _build_patch(live: Manifest, verdicts: dict[str, Verdict], now: datetime) -> Manifest | None:
    """Return a stalled zone's status patch, which keeps other conditions; None if unchanged."""
    generation = live["metadata"]["generation"]
    status = live.get("status") or {}
    known = {condition["type"]: condition for condition in status.get("conditions") or []}
    before = [Condition.model_validate(known[kind]) for kind in verdicts if kind in known]
    after = as_conditions(verdicts, before, generation, now)
    if after == before:
        return None
    known |= {condition.type: condition.model_dump(by_alias=True) for condition in after}
    stall = describe_stall(_UNREADABLE, verdicts["Stalled"].message)
    return {
        "observedGeneration": generation,
        "attention": stall.model_dump(),
        "conditions": list(known.values()),
    }


def _history(before: OneZoneStatus, planned: PlanStatus, now: datetime) -> list[PastStep]:
    """Return ``before.history`` with ``planned`` appended, cut to the last ``HISTORY_MAX`` entries.

    If ``planned`` repeats the previous plan, the history is returned unchanged.
    """
    if planned == before.plan:
        return before.history
    message = planned.message[:_MESSAGE_MAX]
    step = PastStep(time=timestamp(now), step=planned.step, message=message)
    return [*before.history, step][-HISTORY_MAX:]


def _servers(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> list[ServerStatus]:
    """Build ``status.servers``, with an entry for each member or pod, sorted by ordinal.

    If no server reports the members, those of the last status are kept.
    """
    before = {server.name: server for server in zone.status.servers}
    members = {member.name: member for member in diagnosis.members}
    names = set(members) | {pod.name for pod in observed.pods}
    if not members:
        names |= {name for name, server in before.items() if server.id is not None}
    entries = [
        _server(
            name,
            observed=observed,
            diagnosis=diagnosis,
            members=members,
            before=before.get(name),
            now=now,
        )
        for name in names
    ]
    return sorted(entries, key=lambda server: _order(zone, server.name))


def _server(
    name: str,
    *,
    observed: ObservedZone,
    diagnosis: Diagnosis,
    members: dict[str, Member],
    before: ServerStatus | None,
    now: datetime,
) -> ServerStatus:
    """Build one entry of ``status.servers``.

    If ``members`` is empty, its ID and vote are taken from ``before``, its previous entry.
    """
    pod = observed.pod(name)
    report = observed.reports.get(name)
    member = members.get(name)
    fallback = before if not members else None
    role = "unreachable"
    if report is not None:
        role = report.state if report.initialised else "starting"
    elif pod is not None and not pod.ready and member is None and fallback is None:
        role = "starting"
    return ServerStatus(
        name=name,
        id=member.id if member is not None else (fallback.id if fallback is not None else None),
        role=role,
        voter=member.voter
        if member is not None
        else (fallback.voter if fallback is not None else False),
        ready=name in observed.ready_servers,
        term=report.term if report is not None and report.initialised else None,
        lag=rounded_lag(member.lag) if member is not None and member.lag is not None else None,
        node=pod.node if pod is not None else None,
        last_contact=_last_contact(member, diagnosis, before, now),
    )


def _last_contact(
    member: Member | None, diagnosis: Diagnosis, before: ServerStatus | None, now: datetime
) -> str | None:
    """Return when the leader last reached a member; None if it is in contact, or never was.

    The previous value is kept if it differs only by jitter, or if there is no leader or member.
    """
    known = before.last_contact if before is not None else None
    if diagnosis.leader is None or member is None:
        return known
    seconds = member.last_contact_seconds
    if seconds is None or seconds <= CONTACT_SECONDS:
        return None
    moment = now - timedelta(seconds=seconds)
    if known is not None and abs(datetime.fromisoformat(known) - moment) < _SAME_CONTACT:
        return known
    return timestamp(moment)


def _order(zone: OneZone, name: str) -> tuple[int, str]:
    """Return the key that sorts servers by ordinal, and those without one last."""
    ordinal = naming.server_ordinal(zone.name, name)
    return (naming.NAME_MAX if ordinal is None else ordinal, name)


def _endpoint(zone: OneZone, observed: ObservedZone) -> str:
    """Return the zone's XML-RPC URL, with the load balancer's address or else the Service's
    name.
    """
    service = observed.objects.get(("Service", naming.leader_service_name(zone.name)), {})
    ingress = service.get("status", {}).get("loadBalancer", {}).get("ingress") or [{}]
    host = ingress[0].get("ip") or ingress[0].get("hostname")
    if host is None:
        return naming.zone_endpoint(zone.name, zone.namespace, scheme=zone.api.scheme)
    host = f"[{host}]" if ":" in host else host
    return f"{zone.api.scheme}://{host}:{naming.API_PORT}/RPC2"
