"""Reads the Secret of ``spec.notifications`` into facts, which never contain a URL."""

import re
from collections.abc import Mapping

from onezone_operator import naming
from onezone_operator.kube.apply import read_secret, secret_data
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.observed import DeclaredReceivers, Manifest
from onezone_operator.models.onezone import OneZone

_NAME = re.compile(r"[a-z0-9][a-z0-9._-]{0,39}")
_URL = re.compile(rb"[A-Za-z0-9]{2,20}://[!-;=?-~]{1,1970}")


async def observe_receivers(kube: KubeApi, zone: OneZone) -> DeclaredReceivers:
    """Return the declared receivers; none without ``spec.notifications.secretRef``."""
    if not (zone.spec.notifications and (reference := zone.spec.notifications.secret_ref)):
        return DeclaredReceivers()
    if (secret := await read_secret(kube, zone, reference.name)) is None:
        return DeclaredReceivers(problem=f"there is no Secret {reference.name}")
    values = secret_data(secret)
    return DeclaredReceivers(frozenset(values), source_of(secret), _find_problem(values))


def source_of(secret: Manifest) -> str:
    """Return a name for this version of a Secret. Anyone may read it, so it is no hash of a URL."""
    return f"{secret['metadata']['uid']}/{secret['metadata']['resourceVersion']}"


def _find_problem(values: Mapping[str, bytes]) -> str:
    """Return why the zone would refuse one of a Secret's values, or else ""."""
    for name, value in sorted(values.items()):
        url = value.strip()
        if not _NAME.fullmatch(name):
            return f"the key {name} must have up to 40 characters, in lower case"
        if not _URL.fullmatch(url):
            return f"the key {name} must have one URL, without spaces or angle brackets"
        if name == naming.HEARTBEAT_KEY and not url.lower().startswith((b"http://", b"https://")):
            return f"the key {name} must have an HTTP or HTTPS URL"
    return ""
