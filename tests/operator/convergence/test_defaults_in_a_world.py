"""What every zone gets, with the real reconciler in a model world."""

import contextlib

import pytest

from onezone_operator.config import Allowed, Settings
from onezone_operator.errors import Forbidden, OperatorError
from onezone_operator.handlers.reconciler import Reconciler
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.status import OneZoneStatus
from onezone_operator.reconcile.allowlist import plan_not_allowed
from onezone_operator.reconcile.reporting.notices import notices_of_change
from tests.operator.support.profiles import CLAIM, PROFILE, SECRET, defaulted, plain_zone, sync
from tests.operator.support.sealing import BUCKET, SealedWorld, empty_cluster
from tests.operator.support.settling import settle

_BUILT: list[SealedWorld] = []


@pytest.fixture
async def world() -> SealedWorld:
    if not _BUILT:
        _BUILT.append(await plain_zone())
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


def deletes_records(world) -> bool:
    return "DONE_VM_DAYS = 90" in world.objects["ConfigMap", "zone-config"]["data"]["oned.conf"]


def assert_protected(world):
    status = world.zone().status
    assert (status.tls.protocols, status.credentials.state) == ("HTTPS", "protected")
    assert status.condition("BackupReady").reason == "Fresh"
    assert all(location.endswith(".sealed.bck") for location in world.good_locations())
    assert world.says_in_force()


async def test_a_new_zone_is_protected_and_says_what_a_person_must_do(world):
    assert_protected(world)
    assert world.objects["OneZone", "zone"]["spec"] == defaulted({"replicas": 1})
    assert not deletes_records(world)
    assert plan_not_allowed(world.zone().with_defaults(), ObservedZone(allowed=Allowed())) is None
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
    sync(world, replicas=1, backup={"storage": BUCKET})
    await run(world)
    assert problems(world) == set()
    assert world.zone().status.condition("RecoveryKeyTaken").status == "True"
    assert "recovery_key" not in world.secret(SECRET)


async def test_the_switches_of_an_exported_manifest_have_no_effect():
    """The API server of 0.7 wrote them into every spec."""
    off = {"tls": {"enabled": False, "allowHttp": True}, "protectCredentials": False}
    world = await plain_zone(**off)
    assert_protected(world)
    assert "ALLOW_HTTP" not in world.objects["ConfigMap", "zone-config"]["data"]["oned.conf"]


async def test_a_narrow_allowlist_stops_only_the_backups():
    world = SealedWorld()
    allowed = Allowed(secrets=(), persistent_volume_claims=())
    settings = Settings(oned_image="oned:1", allowed=allowed)
    world._reconciler = Reconciler(world, world, settings, clock=lambda: world.now)
    sync(world, replicas=3)
    await settle(world)
    await run(world)
    assert world.says_in_force()
    assert SECRET in world.names("Secret")
    assert CLAIM not in world.names("PersistentVolumeClaim")
    assert "allowed.persistentVolumeClaims" in world.zone().status.condition("BackupReady").message


async def test_the_servers_get_their_volumes_before_the_backups():
    world = SealedWorld()
    sync(world, replicas=3)
    while CLAIM not in world.names("PersistentVolumeClaim"):
        await run(world, 1)
    assert len(world.voters()) == 3


async def test_a_suspended_schedule_creates_nothing():
    world = await plain_zone(backup={"suspend": True})
    assert (world.backups(), problems(world)) == ([], {"recovery_key"})
    assert CLAIM not in world.names("PersistentVolumeClaim")


async def test_a_backup_is_restored_with_the_key_in_the_cluster(world):
    restore = {"type": "Restore", "backupRef": {"name": world.backups()[0].name}, "confirm": True}
    keyless = world.fork()
    world.ask("back", **restore)
    await settle(world)
    assert (world.task("back").status.outcome.status, world.rebuilds) == ("True", ["zone-0"])

    take_key(keyless)
    keyless.ask("back", **restore)
    await run(keyless)
    assert "needs its recovery key" in keyless.task("back").status.message
    assert not keyless.rebuilds


async def test_a_new_zone_gets_its_backups_keys_with_the_key_in_the_cluster(world):
    (location,) = world.files
    again = SealedWorld(files=dict(world.files))
    again.put_secret(SECRET, **{key: it.decode() for key, it in world.secret(SECRET).items()})
    source = {"location": location, "storage": {"volume": {"claimName": CLAIM}}}
    again.declare(replicas=1, bootstrap={"restore": source})
    await settle(again)
    assert again.secret("zone-auth") == world.secret("zone-auth")


async def test_a_quota_on_volumes_stops_only_the_backups():
    world = SealedWorld()
    create = world.create

    async def refuse_claim(manifest, **options):
        if manifest["metadata"]["name"] == CLAIM:
            raise Forbidden("exceeded quota: volumes")
        return await create(manifest, **options)

    world.create = refuse_claim
    sync(world, replicas=3)
    await run(world, 90)
    assert world.says_in_force()
    assert "exceeded quota" in world.zone().status.condition("BackupReady").message


@pytest.mark.parametrize("lost", ["nothing", "status", "annotations"])
async def test_removing_the_profile_changes_nothing(lost):
    world = await plain_zone(**PROFILE)
    pod, keys = world.objects["Pod", "zone-0"]["metadata"]["uid"], world.secret(SECRET)
    sync(world, replicas=1)
    live = world.objects["OneZone", "zone"]
    live.pop(lost, None)
    live["metadata"].pop(lost, None)
    await run(world)
    assert_protected(world)
    assert deletes_records(world)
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
    world = await plain_zone(backup={"storage": BUCKET})
    assert CLAIM not in world.names("PersistentVolumeClaim")
    own = SealedWorld()
    own.put_secret("onezone-mine", sealing_key=world.secret(SECRET)["sealing_key"].decode())
    sync(own, replicas=1, sealing={"secretRef": {"name": "onezone-mine"}})
    await settle(own)
    assert SECRET not in own.names("Secret")
    assert problems(own) == {"backups_local"}


async def test_a_restored_zone_keeps_its_profile_and_its_keys():
    world = await plain_zone(**PROFILE)
    key = take_key(world)
    sync(world, replicas=1)  # also without the field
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
    assert deletes_records(again)
    for name in (SECRET, "zone-ca", "zone-auth"):
        assert again.secret(name) == world.secret(name)
