"""Generates, reads and restores the Secrets with a zone's irreplaceable keys."""

import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field

from onezone_operator import naming
from onezone_operator.kube.apply import add_to_secret, create_secret, read_secret, secret_data
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models import inventory
from onezone_operator.models.keys import ObservedKeys
from onezone_operator.models.observed import Manifest, ObjectKey
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.metadata import is_foreign

_PASSWORD_BYTES = 24
_ONE_KEY_BYTES = 32

_ANNOTATIONS = (naming.UUID_ANNOTATION, naming.BOOTSTRAPPED_ANNOTATION, naming.ANNOUNCED_ANNOTATION)
"""Those that belong to the CA's keys."""


@dataclass(frozen=True, slots=True)
class KeyCopy:
    """What is needed to create a Secret again.

    Attributes:
        kind: the Secret's type.
    """

    values: Mapping[str, bytes] = field(repr=False)
    kind: str = "Opaque"
    annotations: Mapping[str, str] = field(default_factory=dict)


def create_login() -> bytes:
    """Return oneadmin's name with a random password, as ``one_auth`` has them."""
    return f"oneadmin:{secrets.token_urlsafe(_PASSWORD_BYTES)}".encode()


def create_one_key() -> bytes:
    """Return a random key for encrypted attributes."""
    return secrets.token_hex(_ONE_KEY_BYTES).encode()


def copy_keys(zone: OneZone, objects: Mapping[ObjectKey, Manifest]) -> dict[str, KeyCopy | None]:
    """Return a copy of each existing Secret with keys by its name, or None if it is the user's."""
    copies: dict[str, KeyCopy | None] = {}
    for key in inventory.KEYS:
        name = key.name(zone.name)
        live = objects.get(("Secret", name))
        if not key.is_used(zone) or (live is not None and is_foreign(zone, live)):
            copies[name] = None
        elif live is not None:
            values = secret_data(live)
            if key is inventory.ONE_KEY:  # Deleting this Secret renews its certificates.
                values = {entry: values[entry] for entry in key.entries if entry in values}
            known = live["metadata"].get("annotations") or {}
            copies[name] = KeyCopy(
                values,
                live.get("type", "Opaque"),
                {
                    annotation: known[annotation]
                    for annotation in _ANNOTATIONS
                    if annotation in known
                },
            )
    return copies


def observe_keys(zone: OneZone, objects: Mapping[ObjectKey, Manifest]) -> ObservedKeys:
    """Return what the Secrets among ``objects`` lack, and whether they agree on ``one_key``."""
    login, peers, ssh = (
        secret_data(objects.get(("Secret", name)))
        for name in (
            zone.auth_secret_name,
            inventory.ONE_KEY.name(zone.name),
            inventory.SSH_KEY.name(zone.name),
        )
    )
    one_keys = {values.get(naming.ONE_KEY, b"").strip() for values in (login, peers)}
    return ObservedKeys(
        login_lacks_one_key=not login.get(naming.ONE_KEY),
        one_keys_differ=len(one_keys - {b""}) > 1,
        lacks_ssh_key=not ssh.get(naming.SSH_PRIVATE_KEY),
    )


async def restore_secret(kube: KubeApi, zone: OneZone, name: str, copy: KeyCopy) -> None:
    """Create the Secret ``name`` from ``copy``, or add the entries that it lacks.

    Raises:
        FactsChanged: it was created or changed in the meantime.
    """
    if (live := await read_secret(kube, zone, name)) is None:
        await create_secret(
            kube,
            zone,
            name,
            copy.values,
            live=None,
            annotations=dict(copy.annotations),
            kind=copy.kind,
        )
        return
    present = secret_data(live)
    lacking = {entry: value for entry, value in copy.values.items() if not present.get(entry)}
    await add_to_secret(kube, zone, live, lacking)
