"""Resolves the source of a restore: its URL, and the storage through which a pod reaches it."""

from dataclasses import dataclass, replace

from onezone_operator import naming
from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.base import SecretReference
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.models.recovery import RecoveryTarget
from onezone_operator.models.sealing import SEALED_SUFFIX, default_key_of
from onezone_operator.reconcile.allowlist import Use, find_refused
from onezone_operator.resources.archive import archive_location
from onezone_operator.resources.importing import CONVERTED


@dataclass(frozen=True, slots=True)
class Source:
    """A backup, or an archive if there is a target.

    Without a storage, the pod needs only the URL. ``key`` is the Secret with the recovery key.
    ``has_one_key`` is set if ``one_key`` may have sealed the file, and the zone has one to try.
    ``is_key_found`` is set if no field names ``key``, which the operator has found by itself.
    """

    location: str
    storage: BackupStorage | None
    target: RecoveryTarget | None = None
    key: SecretReference | None = None
    has_one_key: bool = False
    is_key_found: bool = False

    @property
    def needs_key(self) -> bool:
        """Whether the file name shows that only a recovery key opens the backup."""
        return self.location.endswith(SEALED_SUFFIX) and not self.has_one_key


def source_of_zone(zone: OneZone, observed: ObservedZone) -> Source | None:
    """Return the source that a new zone starts from, by spec.bootstrap or spec.standby.

    Return None if there is none, or while the backup that it names has not succeeded.
    """
    if zone.pending_import is not None:
        return Source(CONVERTED, None)
    restore = zone.restore
    if restore is None:
        return None
    key = zone.recovery_key
    if restore.backup_ref is not None:
        return _with_default_key(zone, observed, _stored(observed, restore.backup_ref.name, key))
    if restore.archive is not None and restore.storage is not None:
        location = archive_location(restore.storage, restore.archive.zone_name)
        return Source(location, restore.storage, restore.archive, key)
    if restore.location is None:
        return None
    has_one_key = zone.spec.credentials_secret_ref is not None
    source = Source(restore.location, restore.storage, key=key, has_one_key=has_one_key)
    return _with_default_key(zone, observed, source)


def source_of_task(zone: OneZone, observed: ObservedZone, task: OneZoneTask) -> Source | None:
    """Return the backup or archive that a OneZoneTask restores.

    Return None if it names none, if its backup has not succeeded, or if it asks for the archive of
    a zone without spec.archive. A URL in spec.location is read through the zone's own backup
    storage, if that is of the same kind (S3 or volume).
    """
    key = task.spec.recovery_key_secret_ref
    if task.spec.backup_ref is not None:
        return _with_default_key(zone, observed, _stored(observed, task.spec.backup_ref.name, key))
    if task.spec.archive is not None and (archive := zone.spec.archive) is not None:
        location = archive_location(archive.storage, zone.name)
        return Source(location, archive.storage, task.spec.archive, key)
    if task.spec.location is None:
        return None
    location = task.spec.location
    storage = zone.spec.backup.storage if zone.spec.backup is not None else None
    if storage is not None and location.startswith("s3://") != (storage.s3 is not None):
        storage = None
    return _with_default_key(zone, observed, Source(location, storage, key=key, has_one_key=True))


def _with_default_key(
    zone: OneZone, observed: ObservedZone, source: Source | None
) -> Source | None:
    """Return ``source`` with the key that its zone still has in the cluster, if it names none."""
    if source is None or source.key or not (name := default_key_of(source.location)):
        return source
    if name == naming.sealing_secret_name(zone.name):
        is_usable = observed.sealing.default_key == "InCluster"
    else:
        is_refused = find_refused(iter([Use("", name, "secrets")]), observed.allowed)
        is_usable = name in observed.sealing.recovery_keys and not is_refused
    return (
        replace(source, key=SecretReference(name=name), is_key_found=True) if is_usable else source
    )


def _stored(observed: ObservedZone, name: str, key: SecretReference | None) -> Source | None:
    """Return the source for the OneZoneBackup of this name, or None unless it has succeeded."""
    backup = observed.backup(name)
    if backup is None or not backup.has_succeeded or backup.status.location is None:
        return None
    return Source(backup.status.location, backup.status.storage or backup.spec.storage, key=key)
