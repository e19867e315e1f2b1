"""Plans and reports spec.tls.publicSecretRef, whose certificate the zone stores in its database.

So no pod mounts the Secret, and a renewal restarts nothing. The operator removes only a certificate
that ``status.certificates`` lists: one from ``onezone certificate`` stays until the field is set.
"""

from dataclasses import dataclass
from datetime import datetime
from typing import override

from onezone_operator.models.base import timestamp
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.status import CertificateStatus
from onezone_operator.reconcile.effects import State
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.steps import Step, Wait

LEVEL = 9
"""The first zone level that stores a public certificate."""

UNUSABLE = "PublicCertificateUnusable"
_NAME = "public"


@dataclass(frozen=True, slots=True)
class SetPublicCertificate(Step):
    """Give the zone the certificate in ``secret``, or remove its public one if that is None."""

    event = "PublicCertificateChanged"

    leader: str
    secret: str | None

    @property
    def sentence(self) -> str:
        if self.secret is None:
            return "Removing the public certificate"
        return f"Setting the public certificate from Secret {self.secret}"

    @override
    def effect(self, state: State) -> State:
        return state.with_report(self.leader, public_certificate=state.observed.public_certificate)


def plan_public_certificate(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> SetPublicCertificate | Wait | None:
    """Return the step that makes the zone's public certificate the spec's, or a ``Wait`` for it.

    While the Secret is unusable, the zone keeps what it has. A standby has its primary's.
    """
    leader, reference = diagnosis.leader, zone.spec.tls.public_secret_ref
    if leader is None or not leader.serving or leader.standby is not None or leader.closed:
        return None
    used, wanted = leader.public_certificate, observed.public_certificate
    if reference is None or wanted is None:
        return SetPublicCertificate(leader.name, None) if used and _listed(zone) else None
    if trouble := find_public_trouble(observed, now):
        return Wait(UNUSABLE, trouble, is_slow=True)
    if used and used.fingerprints == wanted.fingerprints and not used.is_refused:
        return None
    if leader.level is None or leader.level.zone < LEVEL or not zone.api.is_https:
        text = f"The public certificate waits until the zone has level {LEVEL}, and serves HTTPS"
        return Wait("PublicCertificatePending", text, is_slow=True)
    return SetPublicCertificate(leader.name, reference.name)


def find_public_trouble(observed: ObservedZone, now: datetime) -> str:
    """Return why the Secret of the public certificate is unusable, or else ""."""
    wanted = observed.public_certificate
    if wanted is None:
        return ""
    problem = wanted.problem
    if wanted.not_after is not None and wanted.not_after <= now:
        problem = f"its certificate expired on {wanted.not_after:%Y-%m-%d}"
    return problem and f"spec.tls.publicSecretRef: {problem}"


def build_public_status(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis
) -> list[CertificateStatus]:
    """Return the entry of ``status.certificates`` for the public certificate, if it is the spec's.

    The entry appears before the zone gets the certificate, and stays until the zone has dropped it.
    """
    leader, wanted = diagnosis.leader, observed.public_certificate
    if leader is None or not leader.serving or not (wanted or _listed(zone)):
        return _listed(zone)
    source = leader.public_certificate or wanted
    end = source.not_after if source else None
    return [CertificateStatus(name=_NAME, not_after=timestamp(end))] if end else []


def _listed(zone: OneZone) -> list[CertificateStatus]:
    return [each for each in zone.status.certificates if each.name == _NAME]
