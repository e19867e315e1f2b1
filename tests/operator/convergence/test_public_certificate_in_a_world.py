"""spec.tls.publicSecretRef: the zone gets the Secret's certificate, and each of its renewals."""

import base64
import contextlib
from dataclasses import replace

import pytest

from lab.public_authority import Issued, PublicAuthority
from onezone_operator.errors import OperatorError
from onezone_operator.models.observed import PublicCertificate
from onezone_operator.reconcile.public_certificate import LEVEL
from tests.operator.support.cluster import ZONE
from tests.operator.support.world import World

NAME = "cloud.example.org"


async def run(world: World, passes: int = 12) -> None:
    for _ in range(passes):
        with contextlib.suppress(OperatorError):
            await world.run_pass()
        world.step(10)


def declare(world: World, *, is_set: bool) -> None:
    world.declare(tls={"publicSecretRef": {"name": "public"}} if is_set else {})


def store(world: World, issued: Issued, **changed: str) -> None:
    values = {
        "tls.crt": changed.get("chain", issued.chain),
        "tls.key": changed.get("key", issued.key),
    }
    data = {key: base64.b64encode(text.encode()).decode() for key, text in values.items()}
    world.put("Secret", "public", {"type": "kubernetes.io/tls", "data": data})


def uses(world: World, issued: Issued) -> bool:
    used = world.public_certificate
    return used is not None and issued.fingerprint in used.fingerprints


def said(world: World, condition: str) -> tuple[str, str]:
    found = world.zone().status.condition(condition)
    assert found is not None
    return found.reason, found.message


def why_not_in_force(world: World) -> str:
    return said(world, "Reconciling")[1] + said(world, "Stalled")[1]


def listed(world: World) -> list[str]:
    return [each.not_after for each in world.zone().status.certificates if each.name == "public"]


def pods(world: World) -> list[str]:
    return [live["metadata"]["uid"] for (kind, _), live in world.objects.items() if kind == "Pod"]


@pytest.fixture
async def world() -> World:
    world = World()
    world.declare(replicas=1)
    await run(world, 40)
    assert world.is_as_desired()
    world.known_levels[world.objects["Pod", f"{ZONE}-0"]["image"]] = world.level = LEVEL
    return world


async def test_it_is_set_renewed_and_removed_without_a_restart(world: World):
    authority, before = PublicAuthority(world.now), pods(world)
    declare(world, is_set=True)
    await run(world)
    assert said(world, "CertificatesReady")[0] == "PublicCertificateUnusable"
    assert "there is no Secret public" in why_not_in_force(world)

    for days in (30, 90):
        issued = authority.issue(NAME, days=(-1, days))
        store(world, issued, chain="\ufeff" + (authority.intermediate.pem + issued.pem))
        await run(world)
        assert uses(world, issued)
        assert listed(world) == [f"{issued.certificate.not_valid_after_utc:%Y-%m-%dT%H:%M:%SZ}"]
        assert said(world, "Reconciled")[0] == "AsDesired"

    world.public_certificate = replace(world.public_certificate, is_refused=True)
    await run(world)
    assert not world.public_certificate.is_refused

    declare(world, is_set=False)
    await run(world)
    assert (world.public_certificate, listed(world), pods(world)) == (None, [], before)


@pytest.mark.parametrize(
    ("names", "days", "changed", "cause"),
    [
        ((NAME,), (-9, -1), {}, "expired on"),
        ((NAME,), (-1, 9), {"key": ""}, "lacks its unencrypted key"),
        ((NAME,), (-1, 9), {"chain": "\0"}, "no PEM certificate"),
        ((), (-1, 9), {}, "no DNS name"),
    ],
)
async def test_a_bad_renewal_is_reported_and_changes_nothing(world, names, days, changed, cause):
    authority = PublicAuthority(world.now)
    store(world, good := authority.issue(NAME))
    declare(world, is_set=True)
    await run(world)
    store(world, authority.issue(*names, days=days), **changed)
    await run(world)
    assert uses(world, good)
    assert cause in why_not_in_force(world)


async def test_it_waits_for_the_level(world: World):
    world.level, world.known_levels = LEVEL - 1, {}
    store(world, PublicAuthority(world.now).issue(NAME))
    declare(world, is_set=True)
    await run(world)
    assert said(world, "Reconciled")[0] == "PublicCertificatePending"


async def test_one_that_a_command_has_set_stays(world: World):
    world.public_certificate = PublicCertificate(frozenset({"00"}), world.now)
    await run(world)
    assert (world.public_certificate is not None, listed(world)) == (True, [])
