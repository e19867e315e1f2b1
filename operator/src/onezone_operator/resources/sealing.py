"""Builds the volumes and mounts (``Access``) for the keys of sealed (encrypted) backups."""

from typing import Any

from onezone_operator import naming
from onezone_operator.models.base import SecretReference
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.sealing import RECOVERY_KEY
from onezone_operator.resources.storages import Access

SEALING_VOLUME = "sealing"

_RECOVERY_DIRECTORY = "/var/run/secrets/onezone.dev"
"""Not below /etc/one, which servers copy into their backups."""


def build_sealing_access(zone: OneZone) -> Access:
    """Return the access to the sealing key and the deposit; empty without ``spec.sealing``."""
    if zone.spec.sealing is None:
        return Access()
    return _mount(SEALING_VOLUME, naming.deposit_secret_name(zone.name), "/etc/one/sealing")


def build_recovery_access(key: SecretReference | None, *, volume: str = "recovery-key") -> Access:
    """Return the mount of a recovery key, with ONED_RECOVERY_KEY set to it; empty for None."""
    if key is None:
        return Access()
    variable = {"name": "ONED_RECOVERY_KEY", "value": f"{_RECOVERY_DIRECTORY}/{RECOVERY_KEY}"}
    items = [{"key": RECOVERY_KEY, "path": RECOVERY_KEY}]
    return Access((variable,)) + _mount(volume, key.name, _RECOVERY_DIRECTORY, items=items)


def build_one_key_access(zone: OneZone) -> Access:
    """Return the mount of ``one_key`` beside ONE_AUTH. It opens the archive, and some backups."""
    directory = "/etc/one/auth"
    variable = {"name": "ONE_AUTH", "value": f"{directory}/{naming.AUTH_KEY}"}
    # A new zone has only the Secret that its author has provided.
    is_new = not zone.status.bootstrapped
    secret = zone.auth_secret_name if is_new else naming.peers_secret_name(zone.name)
    items = [{"key": naming.ONE_KEY, "path": naming.ONE_KEY}]
    return Access((variable,)) + _mount("one-key", secret, directory, items=items)


def _mount(volume: str, secret: str, directory: str, **options: Any) -> Access:
    """Return a Secret's volume and mount. It is optional, so that a server starts without it."""
    source = {"secretName": secret, "defaultMode": 0o440, "optional": True, **options}
    return Access(
        mounts=({"name": volume, "mountPath": directory, "readOnly": True},),
        volumes=({"name": volume, "secret": source},),
    )
