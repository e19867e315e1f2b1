"""Reads and writes fixtures (resources such as OneHost), and reads their Secrets."""

import hmac
from collections.abc import Iterable, Iterator
from typing import Any

from onezone_operator import naming
from onezone_operator.errors import NotFound
from onezone_operator.kube.apply import secret_data
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.fixture import AnyFixture, FixtureStatus
from onezone_operator.models.fixture_kinds import FIXTURES, LOGIN_KINDS
from onezone_operator.models.observed import Manifest


async def list_fixtures(kube: KubeApi, namespace: str, zone: str) -> list[tuple[str, Manifest]]:
    """List a zone's fixtures in its own namespace, each with its kind."""
    return [
        (kind, live)
        for kind, live in await list_all_fixtures(kube, namespace)
        if (reference := live["spec"]["zoneRef"])["name"] == zone
        and reference.get("namespace", namespace) == namespace
    ]


async def list_all_fixtures(
    kube: KubeApi, namespace: str, kinds: Iterable[str] = FIXTURES
) -> list[tuple[str, Manifest]]:
    """List a namespace's fixtures, each with its kind."""
    fixtures = []
    for kind in kinds:
        try:
            items = await kube.list_objects(kind, namespace, selector="")
        except NotFound:
            continue  # The CRD is not installed.
        fixtures += [(kind, each) for each in items]
    return fixtures


async def read_secret_data(kube: KubeApi, namespace: str, name: str) -> dict[str, bytes] | None:
    """Return a Secret's decoded values, or None if it does not exist."""
    try:
        return secret_data(await kube.get("Secret", namespace, name))
    except NotFound:
        return None


async def read_digest_key(kube: KubeApi, namespace: str, zone: str) -> bytes | None:
    """Return the HMAC key for fixtures' digests, or None if the zone has no ``one_key`` yet.

    It is derived from ``one_key``, the zone's key for encrypting attributes, because a restored
    zone has that key too.
    """
    data = await read_secret_data(kube, namespace, naming.peers_secret_name(zone))
    one_key = (data or {}).get(naming.ONE_KEY, b"").strip()
    return hmac.digest(one_key, b"fixtures", "sha256") if one_key else None


async def list_zone_secrets(kube: KubeApi, namespace: str) -> frozenset[str]:
    """Return the names of the Secrets that a namespace's zones own or refer to."""
    cached = await kube.list_objects("Secret", namespace, selector="")
    names = {
        secret["metadata"]["name"]
        for secret in cached
        if naming.ZONE_LABEL in (secret["metadata"].get("labels") or {})
    }
    for zone in await kube.list_objects(naming.KIND, namespace, selector=""):
        names.add(naming.ssh_secret_name(zone["metadata"]["name"]))
        names.update(named_secrets("", zone.get("spec")))
    return frozenset(names)


async def list_passwords(
    kube: KubeApi, namespace: str, kinds: Iterable[str] = ("OneUser", *LOGIN_KINDS)
) -> frozenset[tuple[str, str, str]]:
    """List the namespace, Secret and key of the passwords that any zone's fixtures name."""
    passwords = set()
    for _, live in await list_all_fixtures(kube, namespace, kinds):
        if named := live["spec"].get("passwordSecretRef") or live["spec"].get("loginSecretRef"):
            passwords.add((namespace, named["name"], named.get("key", "password")))
    return frozenset(passwords)


def named_secrets(field: str, value: Any) -> Iterator[str]:
    """Recursively yield the Secret names in ``value``, the content of a spec's ``field``.

    A reference is a dict with a ``name`` or ``secretName``, in a field whose name contains
    "secret".
    """
    if isinstance(value, list):
        for child in value:
            yield from named_secrets(field, child)
    elif isinstance(value, dict):
        name = value.get("name") or value.get("secretName")
        if "secret" in field.lower() and isinstance(name, str):
            yield name
        for key, child in value.items():
            yield from named_secrets(key, child)


async def write_fixture_status[F: AnyFixture](
    kube: KubeApi, fixture: F, status: FixtureStatus
) -> F:
    """Write the status, and return the fixture as it is then.

    Raises:
        Conflict: the fixture changed since it was read.
    """
    content = status.model_dump(by_alias=True)
    content["normalized"] = dict.fromkeys(fixture.status.normalized) | status.normalized or None
    return await _patch(kube, fixture, {}, {"status": content})


async def set_finalizer[F: AnyFixture](kube: KubeApi, fixture: F, *, is_wanted: bool) -> F:
    """Add or remove the operator's finalizer, and return the updated fixture.

    Raises ``Conflict`` if the fixture has changed since it was read.
    """
    others = [each for each in fixture.metadata.finalizers if each != naming.FIXTURE_FINALIZER]
    finalizers = [*others, naming.FIXTURE_FINALIZER] if is_wanted else others
    return await _patch(kube, fixture, {"finalizers": finalizers or None}, {})


async def _patch[F: AnyFixture](
    kube: KubeApi, fixture: F, metadata: Manifest, status: Manifest
) -> F:
    """Patch a fixture's status if ``status`` is given, or else its metadata. Return the result.

    Raises ``Conflict`` if the fixture has changed since it was read.
    """
    written = await kube.patch(
        fixture.kind,
        fixture.metadata.namespace,
        fixture.name,
        {"metadata": {"resourceVersion": fixture.metadata.resource_version, **metadata}, **status},
        manager=naming.STATUS_FIELD_MANAGER if status else naming.FIELD_MANAGER,
        subresource="status" if status else None,
    )
    return type(fixture).model_validate(written)
