"""Observes the Secrets of sealed (encrypted) backups, without returning their values."""

from collections.abc import Sequence

from onezone_operator import naming
from onezone_operator.kube.apply import read_secret, secret_data
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonebackup import OneZoneBackup
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.models.profile import KeyState
from onezone_operator.models.sealing import (
    RECOVERY_KEY,
    SEALING_KEY,
    ObservedSealing,
    default_key_of,
    is_deposit_of,
)
from onezone_operator.resources.metadata import is_foreign


async def observe_sealing(
    kube: KubeApi, zone: OneZone, tasks: Sequence[OneZoneTask], backups: Sequence[OneZoneBackup]
) -> ObservedSealing:
    """Return which of the Secrets for sealed backups exist.

    The result says whether the zone has a bundle, and a deposit for its current spec. It lists the
    available recovery keys, among those that an unfinished bootstrap and the unstarted ``tasks``
    need.
    """
    references = [
        task.spec.recovery_key_secret_ref
        for task in tasks
        if not task.is_started and not task.is_finished
    ]
    names = {reference.name for reference in references if reference}
    if not zone.status.bootstrapped and (restore := zone.restore) is not None:
        named = restore.backup_ref.name if restore.backup_ref else None
        stored = next((backup.status.location for backup in backups if backup.name == named), None)
        key = zone.recovery_key
        names.add(key.name if key else default_key_of(restore.location or stored or ""))
    keys = {}
    for name in sorted(filter(None, names)):
        secret = await read_secret(kube, zone, name)
        if secret is not None and secret_data(secret).get(RECOVERY_KEY):
            keys[name] = secret["metadata"]["resourceVersion"]
    # The cache answers a list, while a missing object costs a request each time.
    selector = naming.zone_selector(zone.name)
    own = {
        live["metadata"]["name"]: live
        for live in await kube.list_objects("Secret", zone.namespace, selector=selector)
        if not is_foreign(zone, live) and not live["metadata"].get("deletionTimestamp")
    }
    bundle = own.get(naming.bundle_secret_name(zone.name), {})
    deposit = own.get(naming.deposit_secret_name(zone.name), {})
    # A restored deposit has no owner, and is named after a generation of the former OneZone.
    is_owned = deposit.get("metadata", {}).get("ownerReferences")
    files = (deposit.get("data") or ()) if is_owned else ()
    name = naming.sealing_secret_name(zone.name)
    default = await read_secret(kube, zone, name) if zone.has_default_key else own.get(name)
    if zone.has_default_key and default and _sealing_key(default) != _sealing_key(deposit):
        files = ()  # The key was replaced, which does not change the spec.
    return ObservedSealing(
        keys,
        bundle_uid=bundle["metadata"]["uid"] if bundle else "",
        has_bundle=bool(bundle.get("data")),
        has_deposit=any(is_deposit_of(name, zone.metadata.generation) for name in files),
        default_key=_key_state(default) if default else None,
    )


def _sealing_key(secret: Manifest) -> bytes | None:
    return secret_data(secret).get(SEALING_KEY)


def _key_state(secret: Manifest) -> KeyState:
    """Return which of its two keys the operator's Secret still has."""
    if not _sealing_key(secret):
        return "Missing"
    return "InCluster" if secret_data(secret).get(RECOVERY_KEY) else "Taken"
