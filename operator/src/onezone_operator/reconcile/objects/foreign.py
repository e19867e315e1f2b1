"""Detects foreign objects, which have a name that a zone needs but do not belong to it."""

from onezone_operator import naming
from onezone_operator.models.observed import Manifest, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.objects.companions import companion_keys
from onezone_operator.reconcile.objects.console import (
    is_dispensable,
)
from onezone_operator.reconcile.steps import (
    Step,
    Wait,
)
from onezone_operator.resources.metadata import has_zone_label, is_foreign
from onezone_operator.resources.tls import api_secret_name


def plan_foreign(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Return a ``Wait`` step that reports the first foreign object which blocks the zone, or None.

    Secrets that a user may supply do not block it, nor do optional objects of the console, FireEdge
    or OneFlow.
    """
    for (kind, name), live in observed.objects.items():
        if (kind == "Secret" and _is_provided(zone, name, live)) or not is_foreign(zone, live):
            continue
        if is_dispensable(zone, (kind, name)) or (kind, name) in companion_keys(zone):
            continue
        if live.get("metadata", {}).get("deletionTimestamp"):
            return Wait("OldObjectTerminating", f"Waiting until an older {kind} {name} is gone")
        remedy = (
            f"label it {naming.ZONE_LABEL}={zone.name} if its data are this zone's"
            if kind == "PersistentVolumeClaim"
            else "delete it if nothing else uses it"
        )
        return Wait(
            "NameTaken",
            f"{kind} {name} exists and does not belong to this OneZone. "
            f"Use another name, or {remedy}",
            is_trouble=True,
        )
    return None


def _is_provided(zone: OneZone, name: str, secret: Manifest) -> bool:
    """Return True if the user or cert-manager may supply this Secret, so that it is no conflict."""
    tls = zone.spec.tls
    credentials = zone.spec.credentials_secret_ref
    if not tls.is_own and name == api_secret_name(zone):
        # cert-manager would overwrite any Secret of that name, and the servers would mount it.
        return tls.secret_ref is not None or has_zone_label(zone, secret)
    is_named = credentials is not None and name == credentials.name
    return is_named or name == naming.ssh_secret_name(zone.name)
