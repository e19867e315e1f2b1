"""Chooses exactly one step from the observed state of a zone. Nothing is changed here.

Unfinished changes come first. Without a leader and a quorum, the plan goes no further. Then follow
the leader Service's endpoints, the number of servers, and last the rollout of outdated pods.

A planner returns None if it has nothing to do. A ``Rest`` is a step that changes nothing. A step
that Kubernetes has refused blocks the later ones, unless it is wrapped in ``optional``.

To *plan* an action is to return a ``Step`` that describes it, which the caller executes. A
``Diagnosis`` names the zone's Raft leader, its members and their health.
"""

from __future__ import annotations

from datetime import datetime
from functools import partial

from onezone_operator import compat, naming
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.allowlist import plan_not_allowed
from onezone_operator.reconcile.backup.backup_status import plan_backup_report
from onezone_operator.reconcile.backup.backups import (
    plan_backups,
    plan_deposit,
    plan_waiting_backup,
)
from onezone_operator.reconcile.bootstrap.forced_bootstrap import (
    keeps_volumes,
    plan_forced_bootstrap,
    plan_previews,
)
from onezone_operator.reconcile.bootstrap.importing import (
    approved_digest,
    plan_dry_run,
    plan_import_progress,
)
from onezone_operator.reconcile.bootstrap.restore import (
    forced_bootstrap_text,
    is_restored,
    mounted_source,
    plan_missing_backup,
    restore_storage,
)
from onezone_operator.reconcile.bootstrap.retirement import retired_request
from onezone_operator.reconcile.bootstrap.seed import plan_bootstrap, plan_record, plan_secrets
from onezone_operator.reconcile.bootstrap.source_check import checked_storages
from onezone_operator.reconcile.bootstrap.unsealing import plan_after_bundle, plan_unsealing
from onezone_operator.reconcile.copies import plan_closed_copy, plan_copy
from onezone_operator.reconcile.diagnosis import explain
from onezone_operator.reconcile.healing import explain_lost_node, plan_healing
from onezone_operator.reconcile.identity import is_bootstrapped, zone_uuid
from onezone_operator.reconcile.objects.certificates import (
    plan_certificate_request,
    plan_rotation,
    plan_spare_certificates,
)
from onezone_operator.reconcile.objects.companions import plan_companions
from onezone_operator.reconcile.objects.configuration import (
    choose_config,
    plan_config_secret,
    plan_spare_config_secret,
    with_live_config,
)
from onezone_operator.reconcile.objects.console import (
    plan_spare_console,
    wants_ready_only,
)
from onezone_operator.reconcile.objects.drift import plan_drift
from onezone_operator.reconcile.objects.foreign import plan_foreign
from onezone_operator.reconcile.objects.patches import plan_labels, plan_second_route
from onezone_operator.reconcile.objects.policies import backup_storages, plan_spare_policy
from onezone_operator.reconcile.profile import plan_recovery_key
from onezone_operator.reconcile.protection import plan_protection
from onezone_operator.reconcile.protocols import choose_stage, plan_zone_endpoint
from onezone_operator.reconcile.quorum import Diagnosis, Health, diagnose
from onezone_operator.reconcile.refusals import (
    explain_refusals,
    find_refusal,
    plan_refused_jobs,
    unless_refused,
)
from onezone_operator.reconcile.results import plan_results
from onezone_operator.reconcile.servers.federation import explain_federation, plan_join
from onezone_operator.reconcile.servers.fencing import plan_fence
from onezone_operator.reconcile.servers.hibernation import plan_hibernation
from onezone_operator.reconcile.servers.level import plan_level
from onezone_operator.reconcile.servers.membership import (
    initial_replicas,
    known_size,
    lacks_pods,
    plan_lost_quorum,
    plan_membership,
)
from onezone_operator.reconcile.servers.placement import initial_placement, plan_limits, plan_move
from onezone_operator.reconcile.servers.rollout import plan_broken_pod, plan_rollout
from onezone_operator.reconcile.servers.routing import plan_route
from onezone_operator.reconcile.servers.upgrade import find_blocked, hold_image
from onezone_operator.reconcile.servers.volumes import (
    plan_full_volume,
    plan_terminating_stateful_set,
    plan_volumes,
    releases_volumes,
)
from onezone_operator.reconcile.standby import plan_promotion
from onezone_operator.reconcile.steady import plan_steady
from onezone_operator.reconcile.steps import (
    Nothing,
    ProtectObjects,
    Rest,
    Step,
    SwitchProtocols,
    Wait,
)
from onezone_operator.reconcile.tasks import plan_finished_tasks, plan_task
from onezone_operator.resources.children import Shape, build_children
from onezone_operator.resources.console import build_console
from onezone_operator.resources.policies import POLICY

_AWAITED = {
    Health.NO_LEADER: "waiting for an election",
    Health.NO_QUORUM: "waiting for them to come back",
    Health.SPLIT: "nothing is changed, see the servers' logs",
    Health.UNCERTAIN: "waiting for confirmation",
    Health.UNKNOWN: "waiting for a server",
}
"""What a zone without a confirmed leader waits for."""

_NEEDED_BY_DRY_RUN = frozenset({"ServiceAccount", "ConfigMap", POLICY})

_UNCLEAR = frozenset({Health.SPLIT, Health.UNCERTAIN})
"""While the zone's state is unclear, not even a pod that seems broken is deleted."""


@compat.takes_address_type
def plan(zone: OneZone, observed: ObservedZone, now: datetime) -> Step:
    """Choose the next step. ``zone.spec.image`` must be set, and ``now`` is in UTC."""
    if zone.is_deleted:
        return Nothing("Deleted", "The OneZone is being deleted")
    if zone.spec.paused:
        return Nothing("Paused", "The operator is paused for this zone (spec.paused)")
    first = (
        plan_copy(zone, observed, now)
        or plan_not_allowed(zone, observed)
        or plan_foreign(zone, observed)
        or plan_record(zone, observed)
        or plan_missing_backup(zone, observed)
        or plan_unsealing(zone, observed)
    )
    if first is not None:
        return find_refusal(zone, observed, first) or first
    stage = choose_stage(zone, observed, now)
    if (stage.status.protocols, stage.status.scheme) != (zone.api.protocols, zone.api.scheme):
        return SwitchProtocols(stage.status)
    step = explain_refusals(zone, observed, _plan_staged(zone, observed, now), now)
    if isinstance(step, Nothing) and stage.wait is not None and not zone.spec.hibernated:
        return stage.wait
    if isinstance(step, Nothing) or step.awaited == "ServerFenced":
        diagnosis = diagnose(observed, zone_uuid=zone_uuid(zone, observed))
        step = plan_protection(zone, diagnosis) or step
    return explain_lost_node(zone, observed, step, now)


def _plan_staged(zone: OneZone, observed: ObservedZone, now: datetime) -> Step:
    """Choose the next step, given that no switch between HTTP and HTTPS is due.

    The configuration (oned.conf), the Kubernetes objects and the servers come first. If they need
    no change, less urgent work is planned, such as the console, joining a federation, FireEdge and
    OneFlow.
    """
    optional = partial(unless_refused, zone, observed)
    zone, refusal = choose_config(zone, observed)
    if refusal is not None and zone.oned_conf is None:
        return refusal
    if refusal is None and (secret := plan_config_secret(observed)) is not None:
        if (refusal := find_refusal(zone, observed, secret)) is None:
            return secret
        zone = with_live_config(zone, observed)
        if zone.oned_conf is None:
            return refusal
    step = _plan_configured(zone, observed, now)
    step = find_refusal(zone, observed, step) or step
    if isinstance(step, Rest):
        step = (
            _plan_console(zone, observed)
            or optional(plan_results(zone, observed, now))
            or plan_zone_endpoint(zone, observed)
            or step
        )
    if isinstance(step, Nothing):
        # Join last: a master that refuses, or does not answer, must block nothing else.
        diagnosis = diagnose(observed, zone_uuid=zone_uuid(zone, observed))
        step = (
            refusal
            or optional(plan_spare_config_secret(observed))
            or optional(plan_join(zone, diagnosis, observed.token))
            or explain_federation(zone, observed, diagnosis)
            or step
        )
    if isinstance(step, Rest) and (zone.spec.has_companions or zone.status.companions is not None):
        step = _with_companions(zone, observed, step, now)
    if isinstance(step, Rest) and observed.unprotected:
        step = optional(ProtectObjects(observed.unprotected)) or step
    if isinstance(step, Rest):
        return (
            plan_backup_report(zone, observed, now)
            or optional(plan_after_bundle(zone, observed))
            or optional(plan_deposit(zone, observed))
            or plan_labels(zone, observed)
            or step
        )
    return step


def _with_companions(zone: OneZone, observed: ObservedZone, rest: Rest, now: datetime) -> Step:
    """Return the step that changes the companion services FireEdge or OneFlow, if one is due.

    Otherwise return ``rest``, the step that was planned for the zone itself. A companion's ``Wait``
    replaces ``rest`` if the zone is idle, or only waits for a server that was isolated on purpose.
    """
    diagnosis = diagnose(observed, zone_uuid=zone_uuid(zone, observed))
    steps = plan_companions(zone, observed, diagnosis, partial(plan_drift, zone, observed), now)
    steps = (find_refusal(zone, observed, step) or step for step in steps)
    # A refusal is shown before the wait for a pod.
    ordered = sorted(steps, key=lambda step: step.awaited == "CompanionNotReady")
    is_idle = isinstance(rest, Nothing) or rest.awaited == "ServerFenced"
    return _prefer_change(None if is_idle else rest, *ordered) or rest


def _plan_configured(zone: OneZone, observed: ObservedZone, now: datetime) -> Step:
    """Choose the next step for a zone's objects and servers, once its oned.conf is chosen.

    The planners are tried in order of priority. The first step wins, except that most refused steps
    are skipped, and waits for volumes, a rollout or certificates let some later changes go first.
    """
    blocked = find_blocked(zone, observed)
    if blocked is not None:
        # Plan everything else with the servers' current image.
        held = _plan_configured(hold_image(zone, observed), observed, now)
        return _blocked(blocked) if isinstance(held, Nothing) else held
    diagnosis = diagnose(observed, zone_uuid=zone_uuid(zone, observed))
    step = plan_terminating_stateful_set(zone, observed) or _plan_objects(
        zone, observed, diagnosis, now
    )
    if step is not None:
        return step
    shape = _shape(zone, observed, diagnosis)
    optional = partial(unless_refused, zone, observed)
    # Waiting for volumes must not block other steps.
    volumes = optional(plan_volumes(zone, observed, diagnosis, shape))
    return (
        optional(_plan_broken(zone, observed, diagnosis, now))
        or optional(plan_limits(zone, observed, diagnosis, shape, now))
        or plan_import_progress(zone, observed)
        or plan_bootstrap(zone, observed, shape)
        or plan_refused_jobs(zone, observed)
        or optional(plan_finished_tasks(observed, now))
        or optional(plan_healing(zone, observed, diagnosis, now))
        or optional(plan_previews(zone, observed, diagnosis, now))
        or plan_forced_bootstrap(zone, observed, diagnosis, shape, now)
        or optional(plan_waiting_backup(zone, observed, diagnosis, now))
        or plan_hibernation(zone, observed, shape)
        or plan_closed_copy(zone, observed, diagnosis, shape)
        or optional(plan_fence(zone, observed, diagnosis))
        or optional(plan_full_volume(zone, observed, diagnosis))
        or _plan_without_quorum(zone, observed, diagnosis, shape)
        or optional(plan_route(zone, observed, diagnosis, now))
        or plan_level(zone, diagnosis)
        or plan_promotion(zone, diagnosis)
        or (None if isinstance(volumes, Rest) else volumes)
        or optional(task := plan_task(zone, observed, diagnosis, now))
        or plan_backups(zone, observed, diagnosis, now)
        or task  # Scaling could undo the first half of a refused task.
        or optional(plan_membership(zone, observed, diagnosis, shape))
        or _prefer_change(
            optional(plan_rollout(zone, observed, diagnosis, now)),
            optional(_plan_certificates(zone, observed, diagnosis, now)),
            volumes,
        )
        or optional(plan_move(zone, observed, diagnosis, shape, now))
        or plan_steady(zone, observed, diagnosis)
    )


def _prefer_change(*steps: Step | None) -> Step | None:
    """Return the first step that changes something, or else the first wait.

    A rollout that waits for a maintenance window or an approval must not block certificates.
    """
    planned = [step for step in steps if step is not None]
    return next((step for step in planned if not isinstance(step, Rest)), next(iter(planned), None))


def _plan_broken(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Step | None:
    """Plan to delete a broken server pod so that it is recreated, or return None.

    Nothing is planned while the zone is hibernated, or its health is Uncertain or SplitBrain.
    """
    if diagnosis.health in _UNCLEAR or zone.spec.hibernated:
        return None
    return plan_broken_pod(observed, now)


def _plan_objects(
    zone: OneZone,
    observed: ObservedZone,
    diagnosis: Diagnosis,
    now: datetime,
) -> Step | None:
    """Plan the next change to the zone's Secrets or other Kubernetes objects, or return None.

    Secrets come first. While an import of an OpenNebula database is in its dry run, only the dry
    run and the objects that it needs are planned.
    """
    if (dry_run := plan_dry_run(zone, observed)) is not None:
        children = build_children(zone, _shape(zone, observed, diagnosis))
        needed = (child for child in children if child["kind"] in _NEEDED_BY_DRY_RUN)
        return plan_drift(zone, observed, needed) or dry_run
    servers = _servers(zone, observed, diagnosis)
    # The rest of the plan needs only the CA and the StatefulSet.
    can_continue = observed.statefulset and observed.authority and observed.authority.fingerprint

    def optional(step: Step | None) -> Step | None:
        """Return ``step``, or None to skip it if Kubernetes has refused it.

        No step is skipped until the zone's CA and StatefulSet exist, because all later steps need
        them.
        """
        return unless_refused(zone, observed, step) if can_continue else step

    if secrets := optional(plan_secrets(zone, observed, servers=servers, now=now)):
        return secrets
    if key := unless_refused(zone, observed, plan_recovery_key(zone, observed)):
        return key
    drift = plan_drift(zone, observed, build_children(zone, _shape(zone, observed, diagnosis)))
    return (
        optional(drift)
        or optional(plan_second_route(zone, observed))
        or optional(plan_spare_policy(zone, observed))
    )


def _plan_console(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to apply or delete the console's Service and Ingress, once the database exists.

    This comes after the servers' steps, so that it delays no repair.
    """
    if not is_bootstrapped(zone, observed):
        return None
    optional = partial(unless_refused, zone, observed)
    wanted = build_console(zone, ready_only=wants_ready_only(observed))
    drift = plan_drift(zone, observed, wanted)
    return optional(drift) or optional(plan_spare_console(zone, observed))


def _servers(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> int:
    """Return how many servers need a certificate.

    That is the largest of the desired replicas, the StatefulSet's replicas, and the highest ordinal
    of a member plus one.
    """
    pods = observed.statefulset.replicas if observed.statefulset is not None else 0
    return max(zone.spec.replicas, pods, known_size(zone, diagnosis))


def _plan_certificates(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Step | None:
    """Plan to drop unused certificates, update the request to cert-manager, or rotate the CA.

    None of this is urgent, so return None while any member is unhealthy.
    """
    if any(member.name not in diagnosis.healthy for member in diagnosis.members):
        return None
    return (
        plan_spare_certificates(zone, observed, servers=_servers(zone, observed, diagnosis))
        or plan_certificate_request(zone, observed)
        or plan_rotation(zone, observed, diagnosis, now)
    )


def _shape(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Shape:
    """Return the inputs, besides the spec, from which the zone's manifests are built.

    An existing StatefulSet's replica count is kept: only the steps that scale change it.
    """
    statefulset = observed.statefulset
    replicas = initial_replicas(zone, observed) if statefulset is None else statefulset.replicas
    bootstrapped = is_bootstrapped(zone, observed)
    known = known_size(zone, diagnosis)
    return Shape(
        zone_uuid=str(zone_uuid(zone, observed)),
        replicas=replicas,
        voters=len(diagnosis.voters) or known or replicas,
        bootstrap="" if bootstrapped or is_restored(zone) else naming.server_name(zone.name, 0),
        live_stateful_set=observed.objects.get(("StatefulSet", zone.name)),
        forced_bootstrap=forced_bootstrap_text(zone, observed),
        retired_bootstrap=retired_request(zone, observed, diagnosis),
        restore_storage=restore_storage(zone, observed),
        recovery_key=source.key if (source := mounted_source(zone, observed)) else None,
        import_digest=approved_digest(zone, observed),
        backup_storages=backup_storages(zone, observed) + checked_storages(zone, observed),
        keeps_volumes=(
            keeps_volumes(observed) or zone.spec.hibernated or lacks_pods(zone, diagnosis, replicas)
        ),
        placement=initial_placement(zone, observed),
        releases_volumes=releases_volumes(zone, observed, diagnosis),
    )


def _plan_without_quorum(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, shape: Shape
) -> Step | None:
    """For a zone without a confirmed leader, plan to create its missing pods, or return a ``Wait``.

    Return None if the zone has a leader with a quorum.
    """
    if diagnosis.is_quorate:
        return None
    step = plan_lost_quorum(zone, observed, diagnosis, shape)
    if step is not None:
        return step
    finding = explain(zone, observed, diagnosis)
    message = f"{finding.message}; {_AWAITED.get(finding.health, 'waiting for a leader')}"
    trouble = [f"{pod.name}: {pod.trouble}" for pod in observed.pods if pod.trouble]
    return Wait(str(finding.health), "; ".join([message, *trouble]), is_trouble=True)


def _blocked(reason: str) -> Wait:
    """Return the wait UpgradeBlocked, which says why the new image is not rolled out."""
    return Wait(
        "UpgradeBlocked",
        f"The image is not rolled out: {reason} (override: annotation "
        f"{naming.ALLOW_VERSION_ANNOTATION} with the version)",
        is_trouble=True,
    )
