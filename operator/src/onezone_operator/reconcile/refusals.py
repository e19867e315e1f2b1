"""Decides which steps must wait because of a refusal, and how refusals are reported.

A *refusal* is the rejection of a step, for example by a quota or an admission policy, or a
controller's failure to create a pod or assign an address. A refused step becomes a ``Wait``, or is
skipped, as its row in ``reconcile.order`` says.
``handlers.refusals`` stores and retries refused steps.
"""

from datetime import datetime, timedelta

from onezone_operator import naming
from onezone_operator.models.observed import Manifest, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.steps import (
    ApplyObjects,
    CreateCredentials,
    CreateSshKey,
    DeleteObject,
    IssueApiCertificate,
    IssueCertificates,
    Nothing,
    RecreateStatefulSet,
    RegisterMember,
    RemoveMember,
    ReplacePod,
    SetReplicas,
    Step,
    Wait,
)
from onezone_operator.reconcile.verdict import Verdict

CONDITION = "Admitted"
REASONS = frozenset({"StepFailed", "PodRefused", "AddressRefused"})

GRACE = timedelta(seconds=5)
"""A controller's refusal counts after this time: a quota takes a moment to release an old pod."""

_SHOWN_MAX = 8
"""Refusals in one message."""

_AWAITS_PODS = frozenset({"CatchUp", "SeedStarting", "ServerNotReady", "RolloutWaiting"})
"""Waits that a refused pod of a server explains."""


def split_step(step: Step) -> tuple[Step, ...]:
    """Split a step into the parts that Kubernetes can refuse separately."""
    if not isinstance(step, ApplyObjects):
        return (step,)
    return tuple(ApplyObjects((manifest,), ()) for manifest in step.manifests)


def step_key(part: Step) -> str:
    """Return the key that identifies a result of ``split_step`` across reconciliations.

    A changed manifest gets a new key.
    """
    return part.key


def find_refusal(zone: OneZone, observed: ObservedZone, step: Step | None) -> Wait | None:
    """Return a ``Wait`` to use instead of ``step`` if it was refused or needs a refused step.

    Return None if the step may be executed, or is None.
    """
    if step is None or not observed.refused_steps:
        return None
    for part in split_step(step):
        refused = observed.refused_steps.get(step_key(part))
        if refused is None and _changes_servers(zone, observed, part):
            holding = (other for other in observed.refused_steps.values() if other.holds_servers)
            refused = next(holding, None)
        if refused is not None:
            return Wait("StepFailed", refused.message, is_trouble=True)
    return None


def unless_refused(zone: OneZone, observed: ObservedZone, step: Step | None) -> Step | None:
    """Return the step, or None if it was refused or depends on a refused step."""
    return None if find_refusal(zone, observed, step) else step


def plan_refused_jobs(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to delete a Job whose pod is refused, if the zone's spec has changed since its creation.

    A Job's template cannot be corrected. Its planner creates it again if it is still needed.
    """
    for job in observed.jobs:
        is_outdated = job.generation not in {"", str(zone.metadata.generation)}
        if is_outdated and job.state == "Running" and job.refusal is not None:
            step = DeleteObject("Job", job.name, job.uid, "to create it from the changed spec")
            return unless_refused(zone, observed, step)
    return None


def holds_servers(zone: OneZone, observed: ObservedZone, part: Step) -> bool:
    """Return True if a refusal of the step ``part`` must also block scaling and rollouts.

    That is so if new server pods would be misconfigured, or could not start, without that step.
    """
    match part:
        case ApplyObjects(manifests=(manifest,)):
            key = _key(manifest)
            if key in {
                ("StatefulSet", zone.name),
                ("ConfigMap", naming.config_map_name(zone.name)),
            }:
                return True
            peers = ("Service", naming.servers_service_name(zone.name))
            return key in {("ServiceAccount", zone.name), peers} and key not in observed.objects
        case IssueApiCertificate():
            return observed.api_certificate is None or bool(observed.api_certificate.problem)
        case _:
            return isinstance(part, CreateCredentials | CreateSshKey | IssueCertificates)


def _changes_servers(zone: OneZone, observed: ObservedZone, part: Step) -> bool:
    """Whether a step writes the StatefulSet, begins to scale it, or restarts a healthy server."""
    match part:
        case ApplyObjects(manifests=(manifest,)):
            return _key(manifest) == ("StatefulSet", zone.name)
        case RegisterMember():
            return needs_more_pods(zone, observed, part)
        case RemoveMember():
            return (naming.server_ordinal(zone.name, part.server) or 0) >= zone.spec.replicas
        case ReplacePod():
            return part.server in observed.ready_servers
        case _:
            return isinstance(part, SetReplicas | RecreateStatefulSet)


def needs_more_pods(zone: OneZone, observed: ObservedZone, step: RegisterMember) -> bool:
    """Return True if the StatefulSet must be scaled up to have a pod for ``step.server``."""
    ordinal = naming.server_ordinal(zone.name, step.server) or 0
    return observed.statefulset is not None and ordinal >= observed.statefulset.replicas


def explain_refusals(zone: OneZone, observed: ObservedZone, step: Step, now: datetime) -> Step:
    """Return a ``Wait`` that names a refusal in place of ``step``, or else ``step`` itself.

    The step is replaced if it is refused or needs a refused step, if it waits for a server whose
    StatefulSet cannot create pods, or if it is ``Nothing`` while anything is refused. A refused pod
    or address counts only after ``GRACE``.
    """
    if isinstance(step, Nothing):
        return plan_first_refusal(observed, now) or step
    if step.awaited in _AWAITS_PODS:
        return _controller_waits(observed, now).get(("StatefulSet", zone.name), step)
    return find_refusal(zone, observed, step) or step


def plan_first_refusal(observed: ObservedZone, now: datetime) -> Wait | None:
    """Return a ``Wait`` that names a refused step, pod or address, or None if there is none."""
    return next(iter(_list_refusals(observed, now)), None)


def judge_admission(zone: OneZone, observed: ObservedZone, now: datetime) -> dict[str, Verdict]:
    """Return ``{"Admitted": verdict}``, a status condition that is False while anything is refused.

    A refused pod or address counts only after ``GRACE``. Return {} if nothing is refused and the
    zone's status does not have that condition yet.
    """
    if waits := _list_refusals(observed, now):
        messages = list(dict.fromkeys(wait.message for wait in waits))
        if len(messages) > _SHOWN_MAX:
            messages[_SHOWN_MAX:] = [f"and {len(messages) - _SHOWN_MAX} more"]
        return {CONDITION: Verdict("False", waits[0].reason, "; ".join(messages))}
    if zone.status.condition(CONDITION) is None:
        return {}
    return {CONDITION: Verdict("True", "NothingRefused")}


def _list_refusals(observed: ObservedZone, now: datetime) -> list[Wait]:
    """Return a ``Wait`` for each refused step, and each controller's refusal past ``GRACE``."""
    steps = observed.refused_steps.values()
    waits = [Wait("StepFailed", refused.message, is_trouble=True) for refused in steps]
    return [*waits, *_controller_waits(observed, now).values()]


def _controller_waits(observed: ObservedZone, now: datetime) -> dict[tuple[str, str], Wait]:
    """Return a ``Wait`` for each object that is refused a pod or address, by kind and name.

    Refusals younger than ``GRACE`` are left out.
    """
    return {
        (refusal.kind, refusal.name): (
            Wait("AddressRefused", refusal.message, is_trouble=True, is_slow=True)
            if refusal.kind == "Service"
            else Wait("PodRefused", refusal.message, is_trouble=True, is_slow=True)
        )
        for refusal in observed.controller_refusals
        if refusal.since is None or abs(now - refusal.since) >= GRACE
    }


def _key(manifest: Manifest) -> tuple[str, str]:
    """Return the manifest's kind and name."""
    return manifest["kind"], manifest["metadata"]["name"]
