"""Plans a zone's recovery key, and reports what its default backups leave to a person.

The key is created once. If its Secret is lost, the zone stalls: backups under a new key would not
open with the one that the user keeps.
"""

from collections.abc import Iterator

from onezone_operator import naming
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.profile import KeyState
from onezone_operator.models.status import ProblemStatus
from onezone_operator.reconcile.sealing_steps import CreateRecoveryKey
from onezone_operator.reconcile.verdict import Verdict

CONDITION = "RecoveryKeyTaken"
IN_CLUSTER = "RecoveryKeyInCluster"
_REASONS = {"InCluster": IN_CLUSTER, "Missing": "SealingKeyMissing"}
UNSAFE = frozenset(_REASONS.values())
"""The reasons for which the condition is False."""


def plan_recovery_key(zone: OneZone, observed: ObservedZone) -> CreateRecoveryKey | None:
    """Plan to create the operator's key if the zone needs it and never had it, or return None."""
    is_needed = zone.has_default_key and key_state(zone, observed) is None
    return CreateRecoveryKey() if is_needed else None


def judge_recovery_key(zone: OneZone, observed: ObservedZone) -> dict[str, Verdict]:
    """Return the condition RecoveryKeyTaken by its type, or {} without the operator's key."""
    if (state := key_state(zone, observed)) is None:
        return {}
    if (problem := _key_problem(zone, state)) is None:
        secret = naming.sealing_secret_name(zone.name)
        return {CONDITION: Verdict("True", "Taken", f"Secret {secret} cannot open backups")}
    return {CONDITION: Verdict("False", _REASONS[state], f"{problem.text}. {problem.remedy}")}


def list_backup_problems(zone: OneZone, observed: ObservedZone) -> Iterator[ProblemStatus]:
    """Yield what a person still has to do: take the key away, and store backups elsewhere."""
    if problem := _key_problem(zone, key_state(zone, observed)):
        yield problem
    schedule = zone.spec.backup
    if zone.has_default_volume and schedule and schedule.schedule and not schedule.suspend:
        claim = naming.backup_claim_name(zone.name)
        yield ProblemStatus(
            name="backups_local",
            severity="notice",
            text=f"The backups are in PVC {claim}, and would be lost with the cluster",
            remedy="Name a bucket in spec.backup.storage.s3. Until then, copy backups out with"
            f" 'kubectl onezone download {zone.name} FILE -n {zone.namespace}'.",
        )


def key_state(zone: OneZone, observed: ObservedZone) -> KeyState | None:
    """Return the state of the operator's key; None if there never was one or it is not needed."""
    state = observed.sealing.default_key
    if not zone.has_default_key:  # It may still open the backups from before spec.sealing.
        return None if state == "Missing" else state
    return state or ("Missing" if zone.status.key_state else None)


def _key_problem(zone: OneZone, state: KeyState | None) -> ProblemStatus | None:
    """Return the problem of a key that is still in the cluster or missing, and otherwise None."""
    secret = naming.sealing_secret_name(zone.name)
    if state == "InCluster":
        return ProblemStatus(
            name="recovery_key",
            severity="notice",
            text=f"The recovery key is in Secret {secret}, and would be lost with the cluster",
            remedy=f"Run 'kubectl onezone take-key {zone.name} {zone.name}.key"
            f" -n {zone.namespace}', and keep that file elsewhere.",
        )
    if state == "Missing":
        return ProblemStatus(
            name="sealing_key_missing",
            severity="degraded",
            text=f"Secret {secret} with the sealing key is gone, so backups fail",
            remedy=f"Run 'kubectl onezone seal {zone.name} -n {zone.namespace}' with"
            " --recovery-key FILE, or with --new-key FILE if that key is lost.",
        )
    return None
