"""Plans spec.bootstrap.restore: a new zone that starts from a backup.

The first server restores the backup before it starts, as in a Restore task (``forced_bootstrap``).
That happens only once: a server that later loses its volume joins like any other.
"""

import json

from onezone_operator import naming
from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.memo import first_uid
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.bootstrap.forced_bootstrap import ForcedBootstrap, live_request
from onezone_operator.reconcile.bootstrap.restore_sources import (
    Source,
    source_of_task,
    source_of_zone,
)
from onezone_operator.reconcile.identity import is_bootstrapped, zone_origin
from onezone_operator.reconcile.steps import Step, Wait
from onezone_operator.reconcile.tasks import active_task


def is_restored(zone: OneZone) -> bool:
    """Return True if the spec creates the zone from existing data: a restore, standby or import."""
    bootstrap = zone.spec.bootstrap
    return (zone.restore or (bootstrap and bootstrap.import_)) is not None


def plan_missing_backup(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Return a ``Wait`` while a new zone's backup is unavailable.

    Otherwise return None. This precedes the creation of any of the zone's objects.
    """
    if not is_restored(zone) or is_bootstrapped(zone, observed):
        return None
    if source_of_zone(zone, observed) is not None:
        return None
    restore = zone.restore
    reference = restore.backup_ref if restore is not None else None
    name = reference.name if reference is not None else ""
    text = f"Waiting for OneZoneBackup {name} to exist and to succeed"
    return Wait("BackupMissing", text, is_trouble=True)


def forced_bootstrap_text(zone: OneZone, observed: ObservedZone) -> str:
    """Return the request to restore or rebuild that the servers' ConfigMap should hold, or "".

    It is a ``ForcedBootstrap`` as JSON. For a new zone with a source, it tells the first server to
    restore that source, and is marked as done once the database exists. Any other request in the
    ConfigMap is returned unchanged, because a server whose volume returns late must still read it.
    """
    text = live_request(zone, observed)
    origin = zone_origin(zone, observed)
    if is_bootstrapped(zone, observed):
        try:
            fields = json.loads(text or "{}")
        except ValueError:
            return text
        if fields.get("id") == origin and fields.get("server"):
            # The restore is done. Clear the server, so that it is not carried out again.
            return ForcedBootstrap(origin, "", fields.get("source")).text()
        return text
    source = source_of_zone(zone, observed)
    if source is None:
        return text
    first = naming.server_name(zone.name, 0)
    restore = zone.restore
    return ForcedBootstrap(
        origin,
        first,
        source.location,
        source.target,
        inactive=restore is not None and restore.inactive,
        standby=zone.spec.standby is not None,
        roll_back_accounts=restore is not None and restore.roll_back_accounts,
    ).text()


def restore_storage(zone: OneZone, observed: ObservedZone) -> BackupStorage | None:
    """Return the storage that the servers' pods mount while one of them restores a backup."""
    source = mounted_source(zone, observed)
    return source.storage if source is not None else None


def mounted_source(zone: OneZone, observed: ObservedZone) -> Source | None:
    """Return the backup or archive that the servers' pods need for a restore in progress, or None.

    It is the source of a new zone that has no database yet, or of a running Restore task.
    """
    if not is_bootstrapped(zone, observed):
        return source_of_zone(zone, observed)
    task = active_task(observed)
    if task is None or not task.is_started or task.spec.type != "Restore":
        return None
    text = live_request(zone, observed)
    if text == ForcedBootstrap(first_uid(task.metadata), "", task.status.location).text():
        return None
    return source_of_task(zone, observed, task)
