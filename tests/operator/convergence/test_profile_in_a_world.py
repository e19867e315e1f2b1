"""spec.profile with the real reconciler in a model world."""

import contextlib

import pytest

from onezone_operator.config import Allowed
from onezone_operator.errors import OperatorError
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.status import OneZoneStatus
from onezone_operator.reconcile.allowlist import plan_not_allowed
from onezone_operator.reconcile.reporting.notices import notices_of_change
from tests.operator.support.profiles import CLAIM, PROFILE, SECRET, defaulted, production_zone, sync
from tests.operator.support.sealing import BUCKET, SealedWorld, empty_cluster
from tests.operator.support.settling import settle

_BUILT: list[SealedWorld] = []


@pytest.fixture
async def world() -> SealedWorld:
    if not _BUILT:
        _BUILT.append(await production_zone())
    return _BUILT[0].fork()


async def run(world, passes=6):
    for _ in range(passes):
        with contextlib.suppress(OperatorError):
            await world.run_pass()
        world.step()


def problems(world):
    return {problem.name for problem in world.zone().status.problems}


def take_key(world) -> str:
    key = world.secret(SECRET)["recovery_key"].decode()
    del world.objects["Secret", SECRET]["data"]["recovery_key"]
    world.touch(world.objects["Secret", SECRET])
    return key


def assert_protected(world):
    status = world.zone().status
    assert (status.tls.protocols, status.credentials.state) == ("HTTPS", "protected")
    assert "DONE_VM_DAYS = 90" in world.objects["ConfigMap", "zone-config"]["data"]["oned.conf"]
    assert status.condition("BackupReady").reason == "Fresh"
    assert all(location.endswith(".sealed.bck") for location in world.good_locations())
    assert world.says_in_force()


async def test_a_new_zone_is_protected_and_says_what_a_person_must_do(world):
    assert_protected(world)
    assert world.objects["OneZone", "zone"]["spec"] == defaulted({"replicas": 1, **PROFILE})
    assert plan_not_allowed(world.zone().with_profile(), ObservedZone(allowed=Allowed())) is None
    for key in (("Secret", SECRET), ("PersistentVolumeClaim", CLAIM)):
        assert not world.objects[key]["metadata"].get("ownerReferences")
    assert problems(world) == {"recovery_key", "backups_local"}
    assert "take-key zone" in world.zone().status.condition("RecoveryKeyTaken").message
    status = world.zone().status
    events = {(it.type, it.reason) for it in notices_of_change(OneZoneStatus(), status)}
    assert ("Normal", "RecoveryKeyInCluster") in events
    assert status.attention.message.endswith("kubectl onezone take-key zone zone.key -n front")
    assert notices_of_change(status, status) == ()
    assert "recovery_key" not in world.secret("zone-deposit")

    take_key(world)
    sync(world, replicas=1, backup={"storage": BUCKET}, **PROFILE)
    await run(world)
    assert problems(world) == set()
    assert world.zone().status.condition("RecoveryKeyTaken").status == "True"
    assert "recovery_key" not in world.secret(SECRET)


async def test_a_running_zone_gets_the_profile_in_stages():
    world = SealedWorld()
    sync(world, replicas=3)
    await settle(world)
    assert world.zone().status.profile is None
    sync(world, replicas=3, **PROFILE)
    stages = []
    for _ in range(200):
        await run(world, 1)
        status = world.zone().status
        stages.append((status.tls.protocols, status.tls.scheme))
        assert status.condition("Stalled").status == "False"
        if world.says_in_force() and world.is_as_desired():
            break
    assert [*dict.fromkeys(stages)][-3:] == [
        ("Both", "http"),
        ("Both", "https"),
        ("HTTPS", "https"),
    ]
    assert_protected(world)


@pytest.mark.parametrize("lost", ["nothing", "status", "annotations"])
async def test_removing_the_field_changes_nothing(world, lost):
    pod, keys = world.objects["Pod", "zone-0"]["metadata"]["uid"], world.secret(SECRET)
    sync(world, replicas=1)
    live = world.objects["OneZone", "zone"]
    live.pop(lost, None)
    live["metadata"].pop(lost, None)
    await run(world)
    assert_protected(world)
    assert (world.objects["Pod", "zone-0"]["metadata"]["uid"], world.secret(SECRET)) == (pod, keys)


@pytest.mark.parametrize("loses_status", [False, True])
async def test_a_lost_key_is_never_made_up_again(world, loses_status):
    del world.objects["Secret", SECRET]
    world.restart_operator()
    if loses_status:
        del world.objects["OneZone", "zone"]["status"]
    await run(world)
    assert SECRET not in world.names("Secret")
    assert world.zone().status.condition("Stalled").reason == "SealingKeyMissing"
    assert "sealing_key_missing" in problems(world)


async def test_a_zone_with_its_own_key_and_bucket_gets_no_other():
    world = await production_zone(backup={"storage": BUCKET})
    assert CLAIM not in world.names("PersistentVolumeClaim")
    own = SealedWorld()
    own.put_secret("onezone-mine", sealing_key=world.secret(SECRET)["sealing_key"].decode())
    sync(own, replicas=1, sealing={"secretRef": {"name": "onezone-mine"}}, **PROFILE)
    await settle(own)
    assert SECRET not in own.names("Secret")
    assert problems(own) == {"backups_local"}


async def test_a_restored_zone_keeps_its_profile_its_keys_and_what_was_turned_off(world):
    key = take_key(world)
    sync(world, replicas=1, protectCredentials=False)  # also without the field
    world.ask_backup("last")
    await settle(world)
    again = empty_cluster(world, key=key)
    again.is_original_alive = True
    await run(again, 30)
    assert again.zone().status.tls.protocols == "HTTPS"
    assert not again.backups()

    again.is_original_alive = False
    await run(again, 15)
    assert again.zone().status.condition("BackupReady").reason == "Fresh"
    assert again.zone().status.profile == world.zone().status.profile
    assert again.zone().status.profile.turned_off == ["protectCredentials"]
    for name in (SECRET, "zone-ca", "zone-auth"):
        assert again.secret(name) == world.secret(name)
