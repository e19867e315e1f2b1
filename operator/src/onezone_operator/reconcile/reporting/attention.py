"""Lists what a person must do for a zone. ``kubectl get`` shows the first, and the plugin all."""

from collections.abc import Iterator

from onezone_operator import naming
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.status import AttentionStatus, OneZoneStatus
from onezone_operator.reconcile.healing import GRANT_VOLUME_RIGHT
from onezone_operator.reconcile.recovery_key import CONDITION as KEY
from onezone_operator.reconcile.recovery_key import IN_CLUSTER

CANNOT_HEAL = "VolumeRightMissing"

_APPROVALS = frozenset({"LeaderApproval", "ImportApproval"})


def choose_attention(
    zone: OneZone, observed: ObservedZone, status: OneZoneStatus
) -> AttentionStatus | None:
    """Return ``status.attention``: the most urgent thing that a person must do, or None.

    What blocks nothing appears only once the spec is in force, so that it hides no progress.
    """
    first = next(_list_blocking(zone, observed, status), None)
    if first is None and status.holds("Reconciled"):
        return next(_list_precautions(zone, observed, status), None)
    return first


def list_attention(
    zone: OneZone, observed: ObservedZone, status: OneZoneStatus
) -> list[AttentionStatus]:
    """Return all that a person must do for a zone with this ``status``, the most urgent first."""
    return [*_list_blocking(zone, observed, status), *_list_precautions(zone, observed, status)]


def describe_stall(reason: str, message: str) -> AttentionStatus:
    """Return the entry for a zone whose condition Stalled has this reason and message."""
    return AttentionStatus(reason=reason, message=f"Stalled ({reason}): {message}")


def _list_blocking(
    zone: OneZone, observed: ObservedZone, status: OneZoneStatus
) -> Iterator[AttentionStatus]:
    """Yield what the operator waits for: a correction, an approval or a confirmation."""
    awaited = status.plan.waiting_for or ""
    heals = zone.spec.replace_unreachable_after_seconds and not observed.lacks_volume_right
    if awaited == "NodeLost" and (status.holds("Stalled") or not heals):
        # It comes first, because it explains why a server does not start.
        yield AttentionStatus(reason=awaited, message=status.plan.message)
    if (stalled := status.condition("Stalled")) is not None and stalled.status == "True":
        yield describe_stall(stalled.reason, stalled.message)
    if awaited in _APPROVALS:
        yield AttentionStatus(reason=awaited, message=status.plan.message)
    for task in observed.tasks:
        is_open = not (task.spec.confirm or task.is_started or task.is_finished)
        if task.shows_first and is_open and task.status.preview:
            yield AttentionStatus(
                reason="Preview",
                message=f"Confirm or delete task {task.name}. See its preview:"
                f" kubectl describe {naming.TASK_PLURAL} {task.name} -n {zone.namespace}",
            )


def _list_precautions(
    zone: OneZone, observed: ObservedZone, status: OneZoneStatus
) -> Iterator[AttentionStatus]:
    """Yield what must be done before a node or the cluster is lost."""
    if zone.spec.replace_unreachable_after_seconds is not None and observed.lacks_volume_right:
        yield AttentionStatus(
            reason=CANNOT_HEAL,
            message="spec.replaceUnreachableAfterSeconds cannot work, because the operator may not"
            f" keep a lost server's volume: {GRANT_VOLUME_RIGHT}, or remove the field",
        )
    if (key := status.condition(KEY)) is not None and key.reason == IN_CLUSTER:
        yield AttentionStatus(
            reason=IN_CLUSTER,
            message="Move the recovery key out of the cluster:"
            f" kubectl onezone take-key {zone.name} {zone.name}.key -n {zone.namespace}",
        )
