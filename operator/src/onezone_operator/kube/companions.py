"""Reads the objects of the companions, FireEdge and OneFlow, and writes their keys' Secret.

The keys are derived from serveradmin's password. A ``ZoneAnswer`` has that password or its hash.
"""

import hashlib

from onezone_operator import naming
from onezone_operator.decoding import decode
from onezone_operator.errors import BadConfig, FactsChanged, NotFound
from onezone_operator.kube.apply import read_secret, replace_secret, secret_data
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.companions import ObservedAccess, ZoneAnswer
from onezone_operator.models.observed import Manifest, ObjectKey
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.companions import COMPANIONS
from onezone_operator.resources.metadata import digest, is_foreign

USER = "serveradmin"
FIREEDGE_KEY_LENGTH = 32
"""With any other length, FireEdge opens no console."""


async def read_companion_objects(kube: KubeApi, zone: OneZone) -> dict[ObjectKey, Manifest]:
    """Return the companions' existing Kubernetes objects, by kind and name.

    This includes the zone's objects that are no longer wanted, and foreign ones with a wanted name.
    The result is empty if neither the spec nor the status has companions.
    """
    if not zone.spec.has_companions and zone.status.companions is None:
        return {}
    secret = ("Secret", naming.companion_keys_name(zone.name))
    is_wanted = {secret: zone.spec.has_companions}
    for companion in COMPANIONS:
        for key in companion.object_keys(zone):
            is_off = key[0] == "NetworkPolicy" and not zone.spec.network_policy.enabled
            is_wanted[key] = companion.spec(zone) is not None and not is_off
    objects = {}
    # The cache answers a list, while getting a missing object costs a request.
    for kind in sorted({kind for kind, _ in is_wanted}):
        selector = naming.zone_selector(zone.name)
        for live in await kube.list_objects(kind, zone.namespace, selector=selector):
            key = (kind, live["metadata"]["name"])
            if key in is_wanted and not is_foreign(zone, live):
                objects[key] = {"kind": kind, **live}
    for kind, name in (key for key, wanted in is_wanted.items() if wanted and key not in objects):
        try:
            objects[kind, name] = {"kind": kind, **await kube.get(kind, zone.namespace, name)}
        except NotFound:
            continue
    return objects


async def list_companion_pods(kube: KubeApi, zone: OneZone, companion: str) -> list[Manifest]:
    """List a companion's pods from the API server.

    They are not cached, because they lack the zone's label, with which they would count as servers.
    """
    labels = naming.companion_labels(zone.name, companion)
    selector = ",".join(f"{key}={value}" for key, value in labels.items())
    return await kube.list_objects("Pod", zone.namespace, selector=selector)


async def observe_access(kube: KubeApi, zone: OneZone, answer: ZoneAnswer) -> ObservedAccess:
    """Return whether the companions' Secret has the current keys, and a digest of their version.

    If serveradmin's password is unknown, the result has a problem for the user to fix instead.
    """
    try:
        version, values = await _resolve(kube, zone, answer)
    except BadConfig as error:
        problem = ("ServerAdminPasswordUnknown", str(error))
        return ObservedAccess(answer.zones, problem=problem, needs_user=True)
    live = await read_secret(kube, zone, naming.companion_keys_name(zone.name))
    return ObservedAccess(answer.zones, version, is_written=secret_data(live) == values)


async def write_keys(kube: KubeApi, zone: OneZone, answer: ZoneAnswer, version: str) -> None:
    """Create or replace the companions' Secret, with serveradmin's login and FireEdge's key.

    ``version`` is the digest of the password that was observed earlier.

    Raises:
        FactsChanged: the password has changed since, or the Secret does not belong to the zone.
    """
    try:
        current, values = await _resolve(kube, zone, answer)
    except BadConfig as error:
        raise FactsChanged(str(error)) from error
    name = naming.companion_keys_name(zone.name)
    live = await read_secret(kube, zone, name)
    if current != version or (live is not None and is_foreign(zone, live)):
        raise FactsChanged(f"{USER}'s password or Secret {name} was changed meanwhile")
    await replace_secret(kube, zone, name, values, live=live)


async def _resolve(
    kube: KubeApi, zone: OneZone, answer: ZoneAnswer
) -> tuple[str, dict[str, bytes]]:
    """Return (a digest that versions the keys, the data that their Secret should have).

    Raises ``BadConfig`` if serveradmin's password is unknown.
    """
    password = answer.password or await _given_password(kube, zone, answer)
    credentials = f"{USER}:{password}\n".encode()
    # The same key as the servers write, so that it also fits a FireEdge outside the cluster.
    key = hashlib.sha256(f"fireedge_key:{password}".encode()).hexdigest()[:FIREEDGE_KEY_LENGTH]
    values = {
        naming.SUNSTONE_AUTH_KEY: credentials,
        naming.ONEFLOW_AUTH_KEY: credentials,
        naming.FIREEDGE_KEY: key.encode(),
    }
    # The version is public. Salted with a Secret's uid, it is useless for guessing the password.
    salt = await read_secret(kube, zone, zone.auth_secret_name) or {"metadata": {"uid": ""}}
    return digest([salt["metadata"]["uid"], password]), values


async def _given_password(kube: KubeApi, zone: OneZone, answer: ZoneAnswer) -> str:
    """Return the password from spec.serverAdminSecretRef; raise BadConfig unless it is right."""
    form = f"{USER}:PASSWORD in the key {naming.SUNSTONE_AUTH_KEY}"
    if (reference := zone.spec.server_admin_secret_ref) is None:
        raise BadConfig(
            f"{USER}'s password was changed or imported, and the zone has only its hash. Let"
            f" spec.serverAdminSecretRef name a Secret with {form}"
        )
    raw = secret_data(await read_secret(kube, zone, reference.name)).get(naming.SUNSTONE_AUTH_KEY)
    if raw is None:
        raise BadConfig(
            f"spec.serverAdminSecretRef: there is no Secret {reference.name} with {form}"
        )
    password = decode(raw, "replace").strip().removeprefix(f"{USER}:")
    if hashlib.sha256(password.encode()).hexdigest() != answer.password_sha256:
        raise BadConfig(
            f"spec.serverAdminSecretRef: Secret {reference.name} does not have the zone's current"
            f" {form}"
        )
    return password
