"""Finds a zone's lost or unusable keys, and plans to restore them or to say how.

Once the database exists, no key is generated: hosts, clients and the stored data depend on the old
one. ``models.inventory`` declares the keys. ``reconcile.recovery_key`` reports a lost sealing key.
"""

from dataclasses import dataclass
from datetime import datetime
from typing import override

from onezone_operator import naming
from onezone_operator.models.inventory import (
    AUTHORITY,
    KEYS,
    LOGIN,
    ONE_KEY,
    SSH_KEY,
    Irreplaceable,
)
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.clock import find_skew
from onezone_operator.reconcile.effects import State
from onezone_operator.reconcile.identity import is_bootstrapped
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.servers.fitness import read_fitness
from onezone_operator.reconcile.steps import Notice, Step, Wait
from onezone_operator.resources.metadata import is_foreign


@dataclass(frozen=True, slots=True)
class RestoreSecret(Step):
    """Write back the keys that a Secret had when the operator last saw it whole."""

    secret: str

    @property
    def sentence(self) -> str:
        return f"Restoring Secret {self.secret} from the operator's copy: it cannot be regenerated"

    @property
    def notice(self) -> Notice:
        """A warning, except for the servers' Secret, which users delete to renew certificates."""
        is_renewal = self.secret.endswith(ONE_KEY.name(""))
        return Notice("Normal" if is_renewal else "Warning", "SecretRestored", self.sentence)

    @override
    def effect(self, state: State) -> None:
        """The keys come from the operator's memory, which a plan never sees."""


def find_lost_keys(zone: OneZone, observed: ObservedZone, now: datetime) -> list[Irreplaceable]:
    """Return the keys that a zone with a database has had, and that its Secrets now lack."""
    if not is_bootstrapped(zone, observed):
        return []
    lost = [AUTHORITY] if _has_lost_authority(observed, now) else []
    if not observed.has_credentials:
        lost.append(LOGIN)
    if predates_keys(zone, observed):
        return lost
    if _lacks_one_key(observed):
        lost.append(ONE_KEY)
    ssh = observed.objects.get(("Secret", SSH_KEY.name(zone.name)))
    if ssh is None or (observed.keys.lacks_ssh_key and not is_foreign(zone, ssh)):
        lost.append(SSH_KEY)
    return lost


def _lacks_one_key(observed: ObservedZone) -> bool:
    """Return True if neither of the two Secrets has ``one_key``."""
    return observed.keys.login_lacks_one_key and not observed.peers.has_one_key


def _has_lost_authority(observed: ObservedZone, now: datetime) -> bool:
    """Return True if the zone has no usable CA, although one is in use that has not expired.

    Retained volumes whose Secrets are gone get a new CA.
    """
    if observed.authority is not None and observed.authority.fingerprint is not None:
        return False
    end = observed.peers.trusted_until
    if end is not None and end <= now and not find_skew(observed, now):
        return False
    return bool(observed.authority or observed.statefulset or observed.peers.trusted)


def predates_keys(zone: OneZone, observed: ObservedZone) -> bool:
    """Return True if the StatefulSet has no SSH key: its zone never had that or ``one_key``."""
    live = observed.objects.get(("StatefulSet", zone.name))
    volumes = live["spec"]["template"]["spec"].get("volumes", ()) if live else None
    return volumes is not None and all(volume["name"] != "ssh" for volume in volumes)


def plan_restored_keys(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to restore the first Secret that has lost keys of which a copy exists, or return None.

    Without the CA, the servers' Secret is restored only for the last copy of ``one_key``: it would
    stay without certificates, and the pods would lose theirs.
    """
    can_issue = observed.authority is not None and observed.authority.fingerprint is not None
    for key in KEYS:
        name = key.name(zone.name)
        is_safe = key is not ONE_KEY or can_issue or _lacks_one_key(observed)
        if name in observed.keys.restorable and is_safe:
            return RestoreSecret(name)
    return None


def plan_lost_keys(zone: OneZone, observed: ObservedZone, now: datetime) -> Wait | None:
    """Return a ``Wait`` that names the lost keys and how to bring them back, or None."""
    if not (lost := find_lost_keys(zone, observed, now)):
        return None
    names = {key: zone.auth_secret_name if key is LOGIN else key.name(zone.name) for key in lost}
    listed = "; ".join(f"{key.holds} (Secret {name})" for key, name in names.items())
    caution = ". Until then, delete no pod: it may have the last copy" if observed.pods else ""
    return Wait(
        "CredentialsMissing",
        f"Missing, and not regenerated: {listed}. Apply your copy, or run 'kubectl onezone"
        f" restore-keys {zone.name} -n {zone.namespace}'{caution}",
        is_trouble=True,
        is_slow=True,
    )


def plan_unusable_keys(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Wait | None:
    """Return a ``Wait`` if the login or a key exists but does not work, or else None.

    A key that only some servers lack is usually on its way to their pods, and stalls nothing.
    """
    secret = zone.auth_secret_name
    if observed.keys.one_keys_differ:
        text = (
            f"Secret {secret} has another one_key than Secret {ONE_KEY.name(zone.name)}, which the"
            " servers use. Put the zone's key into both"
        )
        return Wait("KeysUnusable", text, is_trouble=True, is_slow=True)
    if diagnosis.leader is None:
        return None
    if (failure := observed.keys.login_failure) is not None:
        if not failure.is_refused:
            return Wait("LoginUnconfirmed", f"The operator cannot log in yet: {failure.cause}")
        return Wait(
            "LoginRefused",
            f"The zone refuses {naming.AUTH_KEY} of Secret {secret}: {failure.cause} Put oneadmin's"
            " password there, or give oneadmin the Secret's with 'kubectl exec"
            f" {diagnosis.leader.name} -n {zone.namespace} -- oned reset-admin'",
            is_trouble=True,
            is_slow=True,
        )
    faults = {
        server: f"{server} {impairment.detail}"
        for server, fitness in sorted(read_fitness(observed, diagnosis).items())
        for impairment in fitness.impairments
        if impairment.name == "key" and impairment.severity != "notice"
    }
    if not faults:
        return None
    text = next(iter(faults.values()))
    if not diagnosis.healthy <= faults.keys():
        return Wait("KeysSpreading", text, is_slow=True)
    advice = (
        "Pods see a corrected Secret within two minutes. one_key belongs in Secrets"
        f" {secret} and {ONE_KEY.name(zone.name)}. If it is lost for good, run"
        f" 'kubectl exec {diagnosis.leader.name} -n {zone.namespace} -- onezone adopt-key --lost'"
    )
    return Wait("KeysUnusable", f"{text}. {advice}", is_trouble=True, is_slow=True)
