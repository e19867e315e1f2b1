"""Describes a zone for which the plan has found nothing to change."""

from __future__ import annotations

from datetime import datetime
from functools import partial

from onezone_operator import compat, naming
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.activation import advice, is_inactive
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
from onezone_operator.reconcile.protocols import choose_stage, plan_zone_endpoint
from onezone_operator.reconcile.quorum import Diagnosis, Health, diagnose
from onezone_operator.reconcile.refusals import explain_refusals, find_refusal, unless_refused
from onezone_operator.reconcile.servers.spread import note_majority
from onezone_operator.reconcile.results import plan_results
from onezone_operator.reconcile.servers.federation import explain_federation, plan_join
from onezone_operator.reconcile.servers.fencing import explain_fences, fenced_servers, plan_fence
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
from onezone_operator.reconcile.standby import explain_standby, plan_promotion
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


def plan_steady(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Step:
    """Return what the zone still waits for, or that it is as desired."""
    fenced = fenced_servers(observed)
    for member in diagnosis.members:
        if member.name in fenced:
            continue
        pod = observed.pod(member.name)
        if member.name not in diagnosis.healthy or pod is None or not pod.ready:
            trouble = f": {pod.trouble}" if pod is not None and pod.trouble else ""
            return Wait(
                "ServerNotReady",
                f"Waiting for {member.name} to become ready{trouble}",
                is_trouble=True,
            )
    if observed.statefulset is not None and not observed.statefulset.is_current:
        # It is not known yet whether pods are outdated, so a rollout may still follow.
        return Wait(
            "StatefulSetNotObserved",
            "Waiting for the StatefulSet's controller to observe the last change",
        )
    # A fence may stay for days, so it must not hide another wait.
    if wait := explain_standby(zone, diagnosis) or explain_fences(zone, observed, diagnosis):
        return wait
    servers = len(diagnosis.members)
    note = f". {advice(diagnosis)}" if is_inactive(diagnosis) else ""
    note = note_majority(zone, observed) + note
    return Nothing("AsDesired", f"{servers} of {zone.spec.replicas} servers, all healthy{note}")
