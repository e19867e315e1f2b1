"""Evaluates the status conditions of a zone.

A ``Verdict`` is the status, reason and message of one condition. ``step`` is the action that this
reconciliation has planned, and ``diagnosis`` names the zone's Raft leader, its members and their
health.
"""

from datetime import datetime
from typing import Literal

from onezone_operator import naming
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.activation import advice, takeover
from onezone_operator.reconcile.backup.backup_status import judge_backups
from onezone_operator.reconcile.bootstrap.restore import is_restored
from onezone_operator.reconcile.diagnosis import describe_closed_copy, explain
from onezone_operator.reconcile.identity import is_bootstrapped
from onezone_operator.reconcile.objects.certificates import certificate_trouble
from onezone_operator.reconcile.objects.configuration import choose_config
from onezone_operator.reconcile.public_certificate import UNUSABLE, find_public_trouble
from onezone_operator.reconcile.quorum import Diagnosis, Health
from onezone_operator.reconcile.recovery_key import judge_recovery_key
from onezone_operator.reconcile.refusals import judge_admission
from onezone_operator.reconcile.reporting.fitness import judge_fitness
from onezone_operator.reconcile.reporting.standing import judge_standing
from onezone_operator.reconcile.servers.federation import judge_federation
from onezone_operator.reconcile.servers.fencing import fenced_servers
from onezone_operator.reconcile.servers.hibernation import is_asleep
from onezone_operator.reconcile.servers.rollout import outdated_pods
from onezone_operator.reconcile.servers.routing import route_difference
from onezone_operator.reconcile.servers.spread import judge_spread
from onezone_operator.reconcile.servers.upgrade import plan_held_image
from onezone_operator.reconcile.servers.volumes import CONDITION as VOLUMES
from onezone_operator.reconcile.servers.volumes import judge_volumes
from onezone_operator.reconcile.steps import (
    Nothing,
    Step,
    Wait,
    WaitForCatchUp,
)
from onezone_operator.reconcile.verdict import STANDINGS, Verdict
from onezone_operator.resources.drift import template_difference

CONDITIONS = (
    "Ready",
    "Quorate",
    "LeaderElected",
    "RoutingInSync",
    "AllServersReady",
    "Progressing",
    "Degraded",
    "ConfigInSync",
    VOLUMES,
    "CertificatesReady",
    "BackupReady",
    "ServersSpread",
    "Paused",
    "Hibernated",
    *STANDINGS,
)


def judge(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, step: Step, now: datetime
) -> dict[str, Verdict]:
    """Evaluate all conditions, and return them by type, in the order in which they are shown."""
    verdicts = _judge_health(zone, observed, diagnosis, step, now)
    optional = _activated(zone, diagnosis) | judge_federation(zone, observed, diagnosis)
    optional |= judge_admission(zone, observed, now) | judge_recovery_key(zone, observed)
    standing = judge_standing(
        zone, observed, diagnosis, step, conditions=verdicts | optional, now=now
    )
    verdicts |= standing.verdicts
    fitness = judge_fitness(zone, observed, diagnosis)
    return (
        {kind: verdicts[kind] for kind in CONDITIONS}
        | optional
        | fitness
        | _watched(zone, observed)
    )


def _watched(zone: OneZone, observed: ObservedZone) -> dict[str, Verdict]:
    """Return the condition KindsWatched: whether the operator can watch all resource kinds.

    The result is empty if no kind was ever missing in the zone's namespace.
    """
    if observed.unwatched:
        return {"KindsWatched": Verdict("False", "KindsMissing", observed.unwatched)}
    if zone.status.condition("KindsWatched") is None:
        return {}
    return {"KindsWatched": Verdict("True", "AllWatched")}


def _judge_health(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, step: Step, now: datetime
) -> dict[str, Verdict]:
    """Return the conditions that every zone has, except Reconciled, Reconciling and Stalled."""
    zone, refusal = choose_config(zone, observed)
    quorate = _quorate(zone, observed, diagnosis)
    routing = _routing(zone, observed, diagnosis)
    servers = _all_servers_ready(zone, observed, diagnosis)
    return {
        "Ready": _ready(quorate, routing, servers),
        "Quorate": quorate,
        "LeaderElected": _leader_elected(zone, observed, diagnosis),
        "RoutingInSync": routing,
        "AllServersReady": servers,
        "Progressing": _progressing(step),
        "Degraded": _degraded(zone, observed, diagnosis, step),
        "ConfigInSync": _config_in_sync(zone, observed)
        if refusal is None
        else Verdict("False", refusal.reason, refusal.message),
        VOLUMES: judge_volumes(zone, observed, diagnosis),
        "CertificatesReady": _certificates_ready(observed, now),
        "BackupReady": judge_backups(zone, observed, now),
        "ServersSpread": judge_spread(zone, observed, diagnosis, now),
        "Paused": Verdict("True", "SpecPaused", "spec.paused is set")
        if zone.spec.paused
        else Verdict("False", "NotPaused"),
        "Hibernated": _hibernated(zone, observed),
    }


def _activated(zone: OneZone, diagnosis: Diagnosis) -> dict[str, Verdict]:
    """Return the condition Activated: whether the zone manages its hosts.

    The result is empty for a zone that was neither restored, imported, nor ever seen inactive.
    """
    known = zone.status.condition("Activated")
    phase = diagnosis.leader.activation if diagnosis.leader is not None else ""
    if zone.is_closed_copy:
        verdict = Verdict("False", "CopyNotOpened", describe_closed_copy(zone))
    elif phase == "inactive":
        verdict = Verdict("False", "NotActivated", advice(diagnosis, zone.namespace))
    elif phase == "asking":
        verdict = Verdict("False", "Activating", "The zone is asking whether its original is alive")
    elif phase == "activating":
        verdict = Verdict("False", "Activating", "The zone is adopting its hosts and VMs")
    elif known is None and not is_restored(zone):
        return {}
    elif phase == "active":
        verdict = Verdict("True", "Active", "The zone manages its hosts")
    elif known is not None:
        verdict = Verdict(known.status, known.reason, known.message)
    else:
        verdict = Verdict("False", "NotActivated", "The zone has not been imported or restored yet")
    return {"Activated": verdict}


def _ready(quorate: Verdict, routing: Verdict, servers: Verdict) -> Verdict:
    """Evaluate Ready: True if all three conditions are. The first that is not gives the reason."""
    for verdict in (quorate, routing):
        if not verdict.holds:
            return Verdict("False", verdict.reason, verdict.message)
    if not servers.holds:
        return Verdict("False", servers.reason, f"The zone is available. {servers.message}")
    return Verdict("True", "AllServersReady", servers.message)


def _quorate(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Verdict:
    """Evaluate Quorate: whether a quorum follows one leader. The reason is the zone's health."""
    finding = explain(zone, observed, diagnosis)
    match finding.health:
        case Health.HEALTHY | Health.PARTIAL:
            status: Literal["True", "False", "Unknown"] = "True"
        case Health.UNKNOWN | Health.UNCERTAIN | Health.NO_LEADER | Health.CONVERTING:
            status = "Unknown"
        case Health.NOT_BOOTSTRAPPED | Health.NO_QUORUM | Health.SPLIT | Health.HIBERNATED:
            status = "False"
    return Verdict(status, str(finding.health), finding.message)


def _leader_elected(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Verdict:
    """Evaluate LeaderElected: whether the zone has a leader that a quorum confirms."""
    if diagnosis.leader is not None:
        leader = diagnosis.leader
        return Verdict("True", "Elected", f"{leader.name} leads in term {leader.term}")
    if not is_bootstrapped(zone, observed):
        return Verdict("False", "NotBootstrapped", "The zone's database does not exist yet")
    if zone.spec.hibernated:
        return Verdict("False", "Hibernated", "The zone is hibernated (spec.hibernated)")
    if diagnosis.health is Health.CONVERTING:
        return Verdict("Unknown", str(diagnosis.health), "The leader does not serve yet")
    if diagnosis.health in {Health.UNKNOWN, Health.UNCERTAIN}:
        return Verdict("Unknown", str(diagnosis.health), "No leader is confirmed by a quorum")
    return Verdict("False", str(diagnosis.health), "No server leads with a quorum")


def _routing(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Verdict:
    """Evaluate RoutingInSync: whether the leader Service points at the current leader."""
    if diagnosis.leader is None:
        reason = "NoLeader" if is_bootstrapped(zone, observed) else "NotBootstrapped"
        return Verdict("Unknown", reason, "There is no leader to route to")
    if ("Service", naming.leader_service_name(zone.name)) not in observed.objects:
        return Verdict("False", "RouteDiffers", "the leader Service does not exist")
    difference = route_difference(observed, diagnosis)
    if difference is not None:
        return Verdict("False", "RouteDiffers", difference)
    return Verdict("True", "LeadsToLeader", f"The Service routes to {diagnosis.leader.name}")


def _all_servers_ready(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Verdict:
    """Evaluate AllServersReady: whether there are spec.replicas members, all healthy, ready
    voters.
    """
    desired = zone.spec.replicas
    if zone.spec.hibernated:
        return Verdict("False", "Hibernated", "The zone is hibernated (spec.hibernated)")
    good = [
        member.name for member in diagnosis.voters if _is_good(observed, diagnosis, member.name)
    ]
    count = f"{len(good)} of {desired} servers are ready voters"
    away = sorted(member.name for member in diagnosis.members if member.name not in good)
    if away:
        return Verdict("False", "ServersNotReady", f"{count}; waiting for {', '.join(away)}")
    if len(good) != desired:
        return Verdict("False", "SizeDiffers", count)
    return Verdict("True", "AllReady", count)


def _hibernated(zone: OneZone, observed: ObservedZone) -> Verdict:
    """Evaluate Hibernated: whether spec.hibernated is set, and all servers have stopped.

    It is Unknown during the shutdown, so that neither alerts nor `kubectl wait` take it as final.
    """
    if not zone.spec.hibernated:
        return Verdict("False", "NotHibernated")
    if is_asleep(zone, observed):
        return Verdict("True", "Hibernated", "No server runs; volumes and members are kept")
    return Verdict("Unknown", "Hibernating", "Servers are being stopped, one by one")


def _is_good(observed: ObservedZone, diagnosis: Diagnosis, name: str) -> bool:
    """Return True if the server's pod is ready, and the server is a healthy member."""
    return name in observed.ready_servers and name in diagnosis.healthy


def _progressing(step: Step) -> Verdict:
    """Evaluate Progressing: True while the operator changes or awaits something, False when
    idle.
    """
    if isinstance(step, Nothing):
        return Verdict("False", step.reason, step.message)
    if isinstance(step, Wait):
        return Verdict("True", step.reason, step.message)
    return Verdict("True", type(step).__name__, step.sentence)


def _degraded(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, step: Step) -> Verdict:
    """Evaluate Degraded: True if a voter is unhealthy, no leader is confirmed, or ``step`` is a
    wait that reports trouble.

    It is also True if a host reports a takeover by another zone. Missing servers do not count in a
    new or hibernated zone, nor does a new server that is still catching up.
    """
    if reported := takeover(diagnosis, zone.namespace):
        return Verdict("True", "TakeoverReported", reported)
    if isinstance(step, Wait) and step.is_trouble:
        return Verdict("True", step.reason, step.message)
    if not is_bootstrapped(zone, observed):
        return Verdict("False", "NotBootstrapped")
    if zone.spec.hibernated:
        return Verdict("False", "Hibernated")
    if diagnosis.leader is None:
        return Verdict("True", str(diagnosis.health), "The zone has no confirmed leader")
    new = step.server if isinstance(step, WaitForCatchUp) else None
    away = sorted(
        member.name
        for member in diagnosis.members
        if member.voter and member.name != new and not _is_good(observed, diagnosis, member.name)
    )
    if away:
        reason = "ServersFenced" if fenced_servers(observed).issuperset(away) else "ServersNotReady"
        return Verdict("True", reason, f"Not healthy: {', '.join(away)}")
    return Verdict("False", "Healthy")


def _certificates_ready(observed: ObservedZone, now: datetime) -> Verdict:
    """Evaluate CertificatesReady: whether all certificates are usable, and none expires soon."""
    if observed.authority is None or observed.authority.fingerprint is None:
        return Verdict("Unknown", "NotCreated", "There is no CA yet")
    trouble = certificate_trouble(observed, now)
    if trouble is not None:
        return Verdict("False", *trouble)
    if message := find_public_trouble(observed, now):
        return Verdict("False", UNUSABLE, message)
    return Verdict("True", "AllValid", "No certificate expires soon")


def _config_in_sync(zone: OneZone, observed: ObservedZone) -> Verdict:
    """Evaluate ConfigInSync: whether the StatefulSet and all its pods match the spec.

    It is also False while another controller keeps overwriting one of the zone's objects.
    """
    statefulset = observed.statefulset
    live = observed.objects.get(("StatefulSet", zone.name))
    if statefulset is None or live is None:
        known = zone.status.condition("ConfigInSync")
        if known is not None and known.observed_generation == zone.metadata.generation:
            # The StatefulSet is being recreated for the same pods.
            return Verdict(known.status, known.reason, known.message)
        return Verdict("Unknown", "NotCreated", "There is no StatefulSet")
    if observed.contested:
        names = ", ".join(sorted(f"{kind} {name}" for kind, name in observed.contested))
        text = f"Another controller or webhook keeps overwriting {names}"
        return Verdict("False", "ObjectsContested", text)
    if (held := plan_held_image(zone, observed)) is not None:
        return Verdict("False", held.reason, held.message)
    differing = template_difference(zone, live)
    if differing is not None:
        # The status is written before the step that updates it, or the zone is paused.
        text = f"The StatefulSet does not match the spec yet: {differing}"
        return Verdict("False", "OlderTemplate", text)
    if not statefulset.is_current:
        # Its controller lags briefly, perhaps only after a change of the replica count.
        known = zone.status.condition("ConfigInSync")
        if known is not None:
            return Verdict(known.status, known.reason, known.message)
        return Verdict(
            "Unknown", "NotObserved", "The StatefulSet's controller has not observed it yet"
        )
    outdated = [pod.name for pod in outdated_pods(observed)]
    if outdated:
        return Verdict("False", "OlderTemplate", f"Pods still to be updated: {', '.join(outdated)}")
    return Verdict("True", "UpToDate", "All pods are up to date")
