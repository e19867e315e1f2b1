"""Declares each object of a zone as derived or irreplaceable.

A *derived object* is built from the spec and from other objects, and is recreated whenever it is
missing. An *irreplaceable* one holds keys or data, and is created only once.
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from onezone_operator import naming
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.sealing import SEALING_KEY

VOLUME = "PersistentVolumeClaim"


@dataclass(frozen=True, slots=True)
class Derived:
    """Objects of several kinds that share a name. ``name`` builds it from the zone's."""

    name: Callable[[str], str]
    kinds: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Irreplaceable:
    """An object that cannot be recreated.

    Attributes:
        holds: its content, for messages and the manual.
        entries: those of a Secret without which that content is lost.
        is_used: whether a zone has the object, and not one of the user's in its place.
    """

    kind: str
    name: Callable[[str], str]
    holds: str
    entries: tuple[str, ...] = ()
    is_used: Callable[[OneZone], bool] = lambda _: True


LOGIN = Irreplaceable(
    "Secret",
    naming.auth_secret_name,
    "oneadmin's login",
    (naming.AUTH_KEY, naming.ONE_KEY),
    lambda zone: zone.spec.credentials_secret_ref is None,
)
ONE_KEY = Irreplaceable("Secret", naming.peers_secret_name, "one_key", (naming.ONE_KEY,))
"""The certificates in this Secret are derived, and the login's Secret has a copy of the key."""
SSH_KEY = Irreplaceable(
    "Secret", naming.ssh_secret_name, "the SSH key that hosts trust", (naming.SSH_PRIVATE_KEY,)
)
AUTHORITY = Irreplaceable(
    "Secret",
    naming.authority_secret_name,
    "the CA that servers and clients trust",
    (naming.TLS_CERTIFICATE_KEY, naming.TLS_PRIVATE_KEY),
)
SEALING = Irreplaceable(
    "Secret",
    naming.sealing_secret_name,
    "the keys for sealed backups",
    (SEALING_KEY,),
    lambda zone: zone.has_default_key,
)
KEYS = (AUTHORITY, LOGIN, ONE_KEY, SSH_KEY, SEALING)

IRREPLACEABLE = (
    *KEYS,
    Irreplaceable(
        VOLUME, partial(naming.volume_name, ordinal=0), "a server's copy of the database"
    ),
    Irreplaceable(VOLUME, naming.backup_claim_name, "the nightly backups"),
)

_COMPANION = ("Service", "ConfigMap", "NetworkPolicy")
DERIVED = (
    Derived(str, ("StatefulSet", "PodDisruptionBudget", "ServiceAccount", "Role", "RoleBinding")),
    Derived(partial(naming.server_name, ordinal=0), ("Pod",)),
    Derived(naming.config_map_name, ("ConfigMap",)),
    Derived(naming.leader_service_name, ("Service",)),
    Derived(naming.any_service_name, ("Service",)),
    Derived(naming.servers_service_name, ("Service",)),
    Derived(naming.leader_slice_name, ("EndpointSlice",)),
    Derived(naming.console_name, ("Service", "Ingress")),
    Derived(naming.console_trust_name, ("Secret", naming.TRANSPORT_KIND)),
    Derived(naming.servers_policy_name, ("NetworkPolicy",)),
    Derived(naming.backups_policy_name, ("NetworkPolicy",)),
    Derived(naming.tls_secret_name, ("Secret", naming.CERTIFICATE_KIND)),
    Derived(naming.config_secret_name, ("Secret",)),
    Derived(naming.deposit_secret_name, ("Secret",)),
    Derived(naming.companion_keys_name, ("Secret",)),
    Derived(partial(naming.companion_name, companion="fireedge"), ("Deployment", *_COMPANION)),
    Derived(partial(naming.companion_name, companion="oneflow"), ("StatefulSet", *_COMPANION)),
)
