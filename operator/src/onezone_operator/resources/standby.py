"""Builds the setting, mounts and credentials with which a standby reads its primary's archive."""

from dataclasses import replace

from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.archive import archive_location, build_archive_access, share_claim
from onezone_operator.resources.storages import MOUNT, Access, build_access_to

_VOLUME = "standby"
_MOUNT = "/standby"
"""Not below ``MOUNT``: the zone's own archive may have the same path on another PVC."""


def render_standby(zone: OneZone) -> str:
    """Return the STANDBY line of oned.conf, or "" without ``spec.standby``."""
    if (standby := zone.spec.standby) is None:
        return ""
    storage = standby.storage
    location = _MOUNT if storage.volume else archive_location(storage, standby.zone_name)
    return f'STANDBY = [ LOCATION = "{location}", INTERVAL = {standby.interval_seconds} ]\n'


def build_standby_access(zone: OneZone) -> Access:
    """Return the variables, mounts and volumes that a server needs to read the primary's archive.

    The result is empty without ``spec.standby``, and omits what the access to ``spec.archive``
    already provides.
    """
    standby = zone.spec.standby
    archive = zone.spec.archive
    if standby is None or (standby.storage.s3 and archive and archive.storage.s3):
        return Access()  # both buckets have the same store and keys
    access = build_access_to(standby.storage, read_only=True, volume=_VOLUME)
    if standby.storage.volume is not None:
        location = archive_location(standby.storage, standby.zone_name)
        own = {"mountPath": _MOUNT, "subPath": location.removeprefix(f"file://{MOUNT}/")}
        access = replace(access, mounts=tuple(mount | own for mount in access.mounts))
    return share_claim(access, build_archive_access(zone))
