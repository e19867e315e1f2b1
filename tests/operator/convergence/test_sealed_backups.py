"""Sealed backups, and zones that return from them, with the real reconciler in a model world."""

import base64
import contextlib
import json
import random

import pytest

from onezone_operator import naming
from onezone_operator.config import Allowed
from onezone_operator.errors import OperatorError
from onezone_operator.kube.sealing_keys import create_recovery_key, derive_sealing_key
from tests.operator.support.cluster import READING
from tests.operator.support.sealing import (
    BUCKET,
    KEY,
    KEY_REFERENCE,
    SPEC,
    SealedWorld,
    empty_cluster,
    sealed_zone,
)
from tests.operator.support.settling import settle
from tests.operator.support.world import SETTINGS

IDENTITY = ("zone-auth", "zone-ssh", "zone-ca", "onezone-ldap", "onezone-db", "onezone-sealing")
GIVEN = {"onezone-recovery", "onezone-s3", "zone-unsealed"}
_BUILT: list[SealedWorld] = []


@pytest.fixture
async def lost() -> SealedWorld:
    if not _BUILT:
        _BUILT.append(await sealed_zone())
    return _BUILT[0].fork()


def spec_of(world):
    spec = world.objects[naming.KIND, "zone"]["spec"]
    return {key: value for key, value in spec.items() if key != "bootstrap"}


async def run(world, passes=10):
    for _ in range(passes):
        with contextlib.suppress(OperatorError):
            await world.run_pass()
        world.step()


def assert_same_identity(world, lost):
    for name in IDENTITY:
        assert world.secret(name) == lost.secret(name), name
    assert world.secret("zone-peers")["one_key"] == lost.secret("zone-peers")["one_key"]
    assert world.objects["ConfigMap", "onezone-hooks"]["data"] == {"greet": "#!/bin/sh"}


def assert_refused(world, words):
    stalled = world.zone().status.condition("Stalled")
    assert stalled.status == "True"
    assert words in stalled.message
    assert spec_of(world) == {}
    assert not world.names("StatefulSet") | world.names("ConfigMap")


def damage(world):
    world.files = {location: content[:-1] for location, content in world.files.items()}


async def test_a_zone_returns_from_its_file_and_again_from_its_own_next_one(lost):
    world = lost
    for _ in range(2):
        world = empty_cluster(world)
        await settle(world)
        assert spec_of(world) == SPEC
        assert_same_identity(world, lost)
        assert world.zone().status.zone_uuid != lost.zone().status.zone_uuid
        assert not world.zone().unsealed.left_out
        assert "zone-unsealed" not in world.names("Secret")
        assert "onezone-recovery" not in str(world.objects["Pod", "zone-0"])
        assert len(world.objects["Role", "zone"]["rules"]) == 1
        public = str([live for (kind, _), live in world.objects.items() if kind != "Secret"])
        for value in (value for name in IDENTITY for value in world.secret(name).values() if value):
            assert value.decode() not in public
            assert base64.b64encode(value).decode() not in public
        (location,) = world.good_locations()
        world.files = {location: world.files[location]}


async def test_the_operator_may_die_after_any_write(lost):
    world = empty_cluster(lost)
    while not world.zone().unsealed:
        before = world.fork()
        await run(world, 1)
        for number in range(len(before.requests), len(world.requests)):
            if world.requests[number].startswith(READING):
                continue
            cut = before.fork()
            cut.cut_after = number + 1
            await run(cut, 8)
            assert cut.cuts == 1
            assert_same_identity(cut, lost)
            assert cut.zone().unsealed.when_active["endpoint"] == SPEC["endpoint"]
            assert not cut.zone().unsealed.left_out


async def test_addresses_and_the_schedule_wait_until_the_original_is_gone(lost):
    world = empty_cluster(lost)
    world.is_original_alive = True
    await settle(world)
    assert world.objects["Service", "zone"]["spec"]["type"] == "ClusterIP"
    assert not world.backups()
    world.is_original_alive = False
    await run(world)
    assert world.objects["Service", "zone"]["spec"]["type"] == "NodePort"
    assert world.backups()


async def test_a_wrong_key_changes_nothing_and_the_right_one_continues(lost):
    world = empty_cluster(lost, key=create_recovery_key())
    await run(world)
    assert_refused(world, "another recovery key")
    assert world.names("Secret") == GIVEN
    world.put_secret("onezone-recovery", wrong_name=KEY)
    await run(world, 1)
    assert_refused(world, "Secret onezone-recovery with key recovery_key")
    world.put_secret("onezone-recovery", recovery_key=KEY)
    await run(world)
    assert_same_identity(world, lost)


async def test_a_damaged_file_changes_nothing(lost):
    damage(lost)
    world = empty_cluster(lost)
    await run(world)
    assert_refused(world, "damaged")
    assert world.names("Secret") == GIVEN


@pytest.mark.parametrize(
    ("lists", "words"),
    [
        ({"config_maps": []}, "allowed.configMaps"),
        ({"secrets": ["onezone-[rsl]*"]}, "spec.config: onezone-db is not allowed"),
    ],
)
async def test_the_saved_spec_must_be_allowed(lost, lists, words):
    world = empty_cluster(lost)
    allowed = Allowed.everything().model_copy(update=lists)
    world.reconciler().settings = SETTINGS.model_copy(update={"allowed": allowed})
    await run(world)
    assert_refused(world, words)
    assert world.names("Secret") == GIVEN


async def test_existing_secrets_win_but_not_another_one_key(lost):
    world = empty_cluster(lost, credentialsSecretRef={"name": "mine"})
    world.put_secret("mine", one_auth="oneadmin:new", one_key="another")
    world.put_secret("onezone-db", password="newer")
    await run(world)
    assert "Secret mine has a different one_key" in world.zone().status.plan.message
    world.put_secret("mine", one_auth="oneadmin:new")
    await run(world, 4)
    one_key = lost.secret("zone-auth")["one_key"]
    assert world.secret("mine") == {"one_auth": b"oneadmin:new", "one_key": one_key}
    assert world.secret("onezone-db") == {"password": b"newer"}
    assert world.zone().unsealed.left_out == ["Secret onezone-db: another one exists"]


async def test_a_backup_has_the_latest_secrets_without_a_recovery_key_or_a_tokens_type(lost):
    lost.put_secret("onezone-ldap", recovery_key=KEY, **{"ldap_auth.conf": "newer"})
    lost.objects["Secret", "onezone-ldap"]["type"] = "kubernetes.io/service-account-token"
    lost.ask_backup("later", storage=BUCKET)
    await settle(lost)
    world = empty_cluster(lost)
    await run(world)
    assert world.secret("onezone-ldap") == {"ldap_auth.conf": b"newer"}
    assert "type" not in world.objects["Secret", "onezone-ldap"]


async def test_a_backup_waits_for_a_server_that_seals():
    world = SealedWorld()
    world.declare(replicas=3)
    await settle(world)
    world.put_secret("onezone-sealing", sealing_key=derive_sealing_key(KEY))
    world.declare(sealing=SPEC["sealing"])
    world.ask_backup("first")
    await settle(world)
    assert world.good_locations() == [*world.files] != []


@pytest.mark.parametrize(
    ("values", "words"),
    [
        ({}, "there is no Secret onezone-sealing with key sealing_key"),
        ({"sealing_key": KEY}, "holds no sealing key"),
        ({"sealing_key": "-", "more": random.Random(1).randbytes(800_000).hex()}, "the limits"),
    ],
)
async def test_a_backup_that_cannot_be_sealed_fails(lost, values, words):
    lost.put_secret("onezone-sealing", **values)
    lost.ask_backup("later")
    await settle(lost)
    assert words in lost.backups()[-1].status.message
    assert len(lost.stored) == 1


@pytest.mark.parametrize("fault", ["another recovery key", "damaged", "needs its recovery key"])
async def test_a_refused_restore_does_not_stop_the_zone(lost, fault):
    key = create_recovery_key() if fault == "another recovery key" else KEY
    lost.put_secret("onezone-recovery", recovery_key=key)
    if fault == "damaged":
        damage(lost)
    before = json.dumps([lost.objects["Pod", "zone-0"], lost.objects["StatefulSet", "zone"]])
    reference = {} if fault == "needs its recovery key" else KEY_REFERENCE
    lost.ask("task", type="Restore", location=[*lost.files][-1], confirm=True, **reference)
    await run(lost)
    assert fault in lost.task("task").status.message
    assert json.loads(before) == [
        lost.objects["Pod", "zone-0"],
        lost.objects["StatefulSet", "zone"],
    ]


async def test_in_place_only_the_init_container_has_the_key_and_only_meanwhile(lost):
    lost.put_secret("onezone-recovery", recovery_key=KEY)
    lost.ask("task", type="Restore", location=[*lost.files][-1], confirm=True, **KEY_REFERENCE)
    while not lost.rebuilds:
        await run(lost, 1)
    pod = lost.objects["Pod", "zone-0"]["spec"]
    assert "recovery" in str(pod["initContainers"])
    assert "recovery" not in str(pod["containers"])
    await settle(lost)
    assert "recovery" not in str(lost.objects["Pod", "zone-0"]["spec"])
    assert "kubectl onezone reclaim zone" in lost.task("task").status.message
