"""spec.protectCredentials, in a model of a cluster, and the other settings for logins."""

from dataclasses import replace

import pytest

from oned.config import parse_config
from oned.model.accounts import passwords
from onezone_operator.errors import ZoneRefused
from onezone_operator.fixtures import salted_hashes
from onezone_operator.models.observed import ReportedStandby
from onezone_operator.reconcile import plan
from onezone_operator.resources.configuration import build_oned_conf
from tests.operator.support.facts import NOW, build_observed, build_reports, build_zone
from tests.operator.support.settling import grown, settle


async def run_until(world, condition):
    for _ in range(200):
        try:
            await world.run_pass()
        except ZoneRefused:
            assert world.protection_refusal
        world.step()
        if condition(world.zone().status):
            return
    pytest.fail(str(world.zone().status.plan))


def is_stalled_by(text):
    return lambda status: text in status.condition("Stalled").message


def is_protected(status):
    return status.credentials.state == "protected"


def pod_uids(world):
    return [it["metadata"]["uid"] for (kind, _), it in world.objects.items() if kind == "Pod"]


async def test_a_refusal_is_shown_and_blocks_nothing_else():
    world = await grown(3)
    world.protection_refusal = "Zone 100 is too old"
    world.declare(protectCredentials=True)
    await run_until(world, is_stalled_by("Zone 100 is too old"))
    world.declare(replicas=1)
    await run_until(world, lambda status: status.replicas == len(pod_uids(world)) == 1)
    world.protection_refusal = ""
    await run_until(world, is_protected)

    pods = pod_uids(world)
    world.declare(protectCredentials=False)
    await settle(world)
    assert "cannot be undone" in world.zone().status.credentials.message
    world.declare(protectCredentials=True)
    await settle(world)
    world.protection = "plain"  # as after the restore of an older backup
    await run_until(world, lambda status: not is_protected(status))
    await run_until(world, is_protected)
    assert world.zone().status.credentials.message is None
    assert pod_uids(world) == pods


@pytest.mark.parametrize(
    ("state", "awaited"),
    [("plain", "ProtectionRefused"), ("converting", "ProtectionPending"), ("protected", None)],
)
def test_a_standby_follows_its_primary(state, awaited):
    zone = build_zone(protectCredentials=True)
    reports = build_reports(3)
    reports["zone-0"] = replace(
        reports["zone-0"],
        credentials=state,
        standby=ReportedStandby(history="h", lag_seconds=0, is_handed_over=False, error=""),
    )
    assert plan(zone, build_observed(zone, 3, reports=reports), NOW).awaited == awaited


def test_the_servers_read_the_minimum_length_and_hsts():
    zone = build_zone(minPasswordLength=15, tls={"enabled": True, "hstsMaxAgeSeconds": 2**31 - 1})
    config = parse_config(build_oned_conf(zone))
    assert (config.min_password_length, config.api_tls.hsts_seconds) == (15, 2**31 - 1)


@pytest.mark.parametrize(
    ("spec", "line"),
    [
        ({}, None),
        ({"strictTokenExpiry": True}, "YES"),
        ({"profile": "Production"}, "YES"),
        ({"profile": "Production", "strictTokenExpiry": False}, "NO"),
    ],
)
def test_the_profile_makes_the_expiry_of_tokens_strict_unless_the_spec_objects(spec, line):
    config = parse_config(build_oned_conf(build_zone(**spec).with_profile()))
    assert (config.attributes.get("STRICT_TOKEN_EXPIRY") or None) == line


def test_the_operator_verifies_the_servers_hashes():
    stored = passwords.HashInput.seeded("a" * 64, "seed").compute()
    assert salted_hashes.is_salted(stored)
    assert salted_hashes.verify(stored, "a" * 64)
    assert not salted_hashes.verify(stored, "b" * 64)
    assert not salted_hashes.is_salted(stored.replace("m=19456", "m=19456000"))
