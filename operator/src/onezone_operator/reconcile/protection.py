"""Plans and reports spec.protectCredentials, which hashes and encrypts the stored credentials.

The switch is stored in the zone's database, so it needs no restart, and the restore of an older
backup turns it off.
"""

from dataclasses import dataclass

from onezone_operator.models.onezone import OneZone
from onezone_operator.models.status import CredentialsStatus
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.steps import Step, Wait


@dataclass(frozen=True, slots=True)
class ProtectCredentials(Step):
    """Turn on the protection of the zone's credentials, which cannot be undone."""

    event = "ProtectionStarted"

    leader: str

    @property
    def sentence(self) -> str:
        return "Protecting the zone's credentials, as spec.protectCredentials says"


def plan_protection(zone: OneZone, diagnosis: Diagnosis) -> ProtectCredentials | Wait | None:
    """Return the step that turns protection on, or a ``Wait`` that says why it is not complete.

    Return None if it is complete or not wanted, or there is no leader. Plan this last, so that a
    refusal blocks nothing.
    """
    leader = diagnosis.leader
    if not zone.spec.protect_credentials or leader is None or leader.credentials == "protected":
        return None
    if leader.credentials == "converting":
        return Wait("ProtectionPending", "Waiting until the zone has converted its credentials")
    if leader.standby is not None:
        text = "applies to a standby only after its promotion: protect the primary"
        return Wait("ProtectionRefused", f"spec.protectCredentials {text}", is_slow=True)
    return ProtectCredentials(leader.name)


def build_credentials_status(zone: OneZone, diagnosis: Diagnosis) -> CredentialsStatus | None:
    """Build ``status.credentials``, or keep its last value while no leader serves."""
    leader = diagnosis.leader
    if leader is None or not leader.serving:
        return zone.status.credentials
    state = leader.credentials or "plain"
    message = None
    if isinstance(step := plan_protection(zone, diagnosis), Wait):
        message = step.message
    elif state != "plain" and not zone.spec.protect_credentials:
        message = "Protection stays on without spec.protectCredentials: it cannot be undone"
    return CredentialsStatus(state=state, message=message)
