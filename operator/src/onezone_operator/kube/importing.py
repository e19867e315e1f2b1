"""Checks and reads the Secrets that the import of an OpenNebula database needs."""

from onezone_operator import naming
from onezone_operator.errors import FactsChanged
from onezone_operator.kube.apply import read_secret, secret_data
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.importing import secret_keys


async def find_secret_problem(kube: KubeApi, zone: OneZone) -> str:
    """Return why a pending import cannot use its Secrets, or "" if it can or none is pending."""
    if (source := zone.pending_import) is None:
        return ""
    for field, name, key in secret_keys(source):
        if not await _value(kube, zone, name, key):
            return f"Waiting for Secret {name} with key {key} (spec.bootstrap.import.{field})"
    imported = await _value(kube, zone, source.one_key_secret_ref.name, naming.ONE_KEY)
    auth = zone.auth_secret_name
    for name in (auth, naming.peers_secret_name(zone.name)):
        if await _value(kube, zone, name, naming.ONE_KEY) not in {b"", imported}:
            return (
                f"Secret {name} already has a different {naming.ONE_KEY}, which cannot decrypt the"
                " imported values. Remove that key if no other zone needs it"
            )
    return ""


async def read_imported_key(kube: KubeApi, zone: OneZone) -> bytes | None:
    """Return ``one_key``, the imported database's encryption key, or None if no import is pending.

    Raises:
        FactsChanged: its Secret is gone, or no longer has the key.
    """
    if (source := zone.pending_import) is None:
        return None
    name = source.one_key_secret_ref.name
    if key := await _value(kube, zone, name, naming.ONE_KEY):
        return key
    raise FactsChanged(f"Secret {name} has no {naming.ONE_KEY} any more")


async def _value(kube: KubeApi, zone: OneZone, name: str, key: str) -> bytes:
    """Read one key of a Secret, without surrounding white space. Return b"" if it is missing."""
    return secret_data(await read_secret(kube, zone, name)).get(key, b"").strip()
