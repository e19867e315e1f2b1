"""Stops a new OneZone until a person decides about what an earlier one of its name has left.

Volumes with their keys need no decision: the zone comes back.
"""

from onezone_operator import naming
from onezone_operator.models.memo import has_returned
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.backup.ownership import find_awaited_backup
from onezone_operator.reconcile.bootstrap.restore import is_restored
from onezone_operator.reconcile.steps import Wait
from onezone_operator.resources.metadata import is_foreign


def plan_leftovers(zone: OneZone, observed: ObservedZone) -> Wait | None:
    """Return a ``Wait`` if a new OneZone would ignore an earlier zone's data, or else None.

    It would if it is to be restored beside kept volumes, if keys are kept without their volumes, or
    if it would start empty beside backups. While it waits, its status takes no zone's identity.
    """
    servers = observed.objects.get(("StatefulSet", zone.name))
    if zone.status.zone_uuid or (servers is not None and not is_foreign(zone, servers)):
        return None
    authority = observed.authority
    kubectl = f"kubectl -n {zone.namespace}"
    if any(volume.zone_uuid for volume in observed.volumes):
        is_same_zone = authority and (has_returned(zone.metadata) or not authority.bootstrapped)
        if is_same_zone or not is_restored(zone):
            return None
        return _wait(
            "VolumesKept",
            "Volumes of an earlier OneZone with this name exist. To use them, remove spec.bootstrap"
            " or spec.standby. Otherwise delete them, or use another name",
        )
    if authority.bootstrapped if authority else observed.peers.servers:
        names = f"{naming.authority_secret_name(zone.name)} {naming.peers_secret_name(zone.name)}"
        return _wait(
            "KeysKept",
            "The keys of an earlier OneZone with this name exist, but its volumes do not. Bring its"
            f" PVCs back. Or run '{kubectl} delete secret {names}', to start empty or from a"
            " backup, which has these keys if it is sealed",
        )
    if authority or is_restored(zone) or not (backup := find_awaited_backup(zone, observed)):
        return None
    return _wait(
        "BackupsKept",
        "The zone would start empty beside the backups of an earlier zone with this name. To"
        f" restore the newest, set spec.bootstrap.restore.backupRef.name to {backup.name}, with"
        " recoveryKeySecretRef if it is sealed. To start empty and keep the backups, run"
        f" '{kubectl} annotate onezonebackup {backup.name} {naming.GIVEN_UP_ANNOTATION}=keep'",
    )


def _wait(reason: str, message: str) -> Wait:
    return Wait(reason, message, is_trouble=True)
