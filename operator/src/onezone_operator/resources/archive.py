"""Builds the setting, mounts and credentials with which servers write to ``spec.archive``.

The archive allows point-in-time recovery. An ``Access`` is a container's variables, mounts and
volumes for a storage.
"""

from dataclasses import replace

from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.storages import MOUNT, Access, build_access_to, file_location

_VOLUME = "archive"
"""Differs from the volumes of a restore, which may be of another storage."""


def archive_location(storage: BackupStorage, zone: str) -> str:
    """The URL of a zone's archive, the same in every container."""
    return file_location(storage, zone, "archive")


def render_archive(zone: OneZone) -> str:
    """Return the ARCHIVE line of oned.conf, or "" without an archive."""
    if (archive := zone.spec.archive) is None:
        return ""
    encrypt = ', ENCRYPT = "YES"' if archive.encrypted else ""  # It counts below level 9.
    return (
        f'ARCHIVE = [ LOCATION = "{archive_location(archive.storage, zone.name)}",'
        f" INTERVAL = {archive.interval_seconds},"
        f" BASE_INTERVAL = {archive.base_interval_hours * 3600},"
        f" RETENTION = {archive.retention_days * 86_400}, BACKLOG = {archive.backlog}{encrypt} ]\n"
    )


def build_archive_access(zone: OneZone) -> Access:
    """Return the server container's access to the archive, which is empty without one.

    Of a PVC, only the zone's own folder is mounted. The kubelet creates that folder.
    """
    if (archive := zone.spec.archive) is None:
        return Access()
    access = build_access_to(archive.storage, volume=_VOLUME)
    if archive.storage.volume is None:
        return access
    path = archive_location(archive.storage, zone.name).removeprefix("file://")
    own = {"mountPath": path, "subPath": path.removeprefix(f"{MOUNT}/")}
    return replace(access, mounts=tuple(mount | own for mount in access.mounts))


def share_claim(restore: Access, archive: Access) -> Access:
    """Return ``restore``, changed to mount the archive's volume if both use the same PVC.

    A pod that names one PVC twice may never start.
    """
    claims = [
        [volume.get("persistentVolumeClaim") for volume in each.volumes]
        for each in (restore, archive)
    ]
    if claims[0] != claims[1] or not any(claims[0]):
        return restore
    name = archive.volumes[0]["name"]
    return Access(mounts=tuple(mount | {"name": name} for mount in restore.mounts))
