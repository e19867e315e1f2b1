"""Deleting a OneZone keeps or erases all that identifies it. No successor harms its backups."""

import contextlib
import pickle

import pytest

from onezone_operator import naming
from onezone_operator.errors import OperatorError
from onezone_operator.models.inventory import VOLUME
from onezone_operator.resources.metadata import build_owner
from tests.operator.support.profiles import CLAIM, SECRET, plain_zone, sync
from tests.operator.support.sealing import KEY_REFERENCE
from tests.operator.support.settling import settle

SPEC = {"replicas": 1, "backup": {"retention": {"last": 1}}}
IDENTITY = {"zone-auth", "zone-ca", "zone-peers", "zone-ssh"}
DATA = "data-zone-0"
DAY = 86400
_BUILT = {}


def spec(policy):
    return SPEC | {"storage": {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": policy}}}


async def build(policy):
    """A zone at rest, with one backup."""
    if policy not in _BUILT:
        _BUILT[policy] = pickle.dumps(await plain_zone(**spec(policy)))
    return pickle.loads(_BUILT[policy])


async def run(world, passes=15):
    for _ in range(passes):
        with contextlib.suppress(OperatorError):
            await world.run_pass()
        world.step()


def identity(world):
    return {name: world.secret(name) for name in IDENTITY & world.names("Secret")}


def stall(world):
    condition = world.zone().status.condition("Stalled")
    assert (condition.status, world.names("StatefulSet")) == ("True", set())
    return condition.reason, condition.message


def annotate(world, backup, value):
    live = world.objects[naming.BACKUP_KIND, backup.name]
    live["metadata"]["annotations"][naming.GIVEN_UP_ANNOTATION] = value


def source(world, backup):
    """Provide the recovery key, and return the fields that restore ``backup``."""
    world.put_secret("onezone-recovery", recovery_key=world.secret(SECRET)["recovery_key"].decode())
    return {"backupRef": {"name": backup.name}, **KEY_REFERENCE}


async def lose_zone(*, keeps=()):
    """Return a namespace that has lost its zone with volumes and keys, and the zone's backup."""
    world = await build("Retain")
    world.delete_zone()
    world.lose_volume("zone-0")
    for name in IDENTITY - set(keeps):
        del world.objects["Secret", name]
    forget_servers(world)
    return world, world.backups()[0]


def forget_servers(world):
    """Let the model accept a second zone."""
    world.members, world.leader, world.zones_made, world.commit = [], None, 0, 0


async def pass_nights(world, count):
    for _ in range(count):
        world.step(DAY)
        await run(world, 3)
        await settle(world)


@pytest.mark.parametrize("cascade", ["background", "foreground"])
@pytest.mark.parametrize("former", ["Retain", "Delete"])
async def test_retain_holds_at_once_and_the_same_manifest_brings_the_zone_back(former, cascade):
    world = await build(former)
    keys, uuid = identity(world), world.zone().status.zone_uuid
    authority = world.secret("zone-tls")["ca.crt"]
    sync(world, **spec("Retain"))
    world.delete_zone(cascade)
    for _ in range(5):  # The operator is down.
        world.step()
    await run(world, 3)
    assert not world.names(naming.KIND) | world.names("StatefulSet")
    assert (identity(world), keys.keys()) == (keys, IDENTITY)

    sync(world, **spec("Retain"))
    await settle(world)
    assert (identity(world), world.zone().status.zone_uuid, world.zones_made) == (keys, uuid, 1)
    assert world.secret("zone-tls")["ca.crt"] == authority


@pytest.mark.parametrize("cascade", ["background", "foreground"])
async def test_delete_erases_the_volumes_and_then_the_keys_and_the_next_zone_is_new(cascade):
    world = await build("Delete")
    world.pod_stays = 3
    keys, (backup,) = identity(world), world.backups()
    world.delete_zone(cascade)
    while world.names(naming.KIND):
        assert DATA not in world.names(VOLUME) or identity(world) == keys
        world.restart_operator()
        await run(world, 1)
    assert (world.names(VOLUME), world.names("Secret")) == ({CLAIM}, {SECRET})

    forget_servers(world)
    sync(world, **spec("Delete"))
    await settle(world)
    await run(world)
    assert identity(world)["zone-ca"] != keys["zone-ca"]
    assert world.zone().status.backup.last_successful not in {None, backup.name}
    assert backup.status.location in world.stored


async def test_a_deletion_that_orphans_erases_nothing():
    world = await build("Delete")
    keys = identity(world)
    world.delete_zone("orphan")
    await run(world, 3)
    assert not world.names(naming.KIND)
    assert (identity(world), world.names("Pod")) == (keys, {"zone-0"})
    assert "deletionTimestamp" not in world.objects[VOLUME, DATA]["metadata"]


async def test_delete_leaves_an_ssh_key_of_the_user():
    world = await build("Delete")
    del world.objects["Secret", "zone-ssh"]["metadata"]["labels"]
    world.delete_zone()
    await run(world)
    assert world.names("Secret") == {SECRET, "zone-ssh"}


async def test_what_an_earlier_operator_made_the_zone_own_is_released():
    world = await build("Retain")
    keys = identity(world)
    for key in ((VOLUME, DATA), *(("Secret", name) for name in IDENTITY)):
        world.objects[key]["metadata"]["ownerReferences"] = [build_owner(world.zone())]
    await run(world, 6)
    world.delete_zone()
    await run(world)
    assert (identity(world), world.names(VOLUME)) == (keys, {DATA, CLAIM})


async def test_a_restore_does_not_take_kept_volumes_for_its_own():
    world = await build("Retain")
    (backup,) = world.backups()
    world.delete_zone()
    sync(world, **spec("Delete"), bootstrap={"restore": source(world, backup)})
    await run(world, 5)
    assert stall(world)[0] == "VolumesKept"
    world.delete_zone()
    await run(world)
    assert (identity(world).keys(), world.names(VOLUME)) == (IDENTITY, {DATA, CLAIM})


async def test_an_empty_zone_waits_beside_keys_and_backups_and_never_pushes_them_out():
    world, backup = await lose_zone(keeps=IDENTITY)
    sync(world, **SPEC)
    for name in ("zone-ca", "zone-peers"):
        await run(world, 3)
        assert stall(world)[0] == "KeysKept"
        assert "kubectl -n front delete secret zone-ca zone-peers" in stall(world)[1]
        del world.objects["Secret", name]
    await run(world, 3)
    assert stall(world)[0] == "BackupsKept"
    assert f"annotate onezonebackup {backup.name} onezone.dev/given-up=keep" in stall(world)[1]

    annotate(world, backup, "keep")
    await settle(world)
    await pass_nights(world, 3)
    assert (len(world.stored), backup.status.location in world.stored) == (2, True)
    said = world.zone().status.condition("BackupReady").message
    assert f"onezonebackup {backup.name} onezone.dev/given-up=delete" in said

    annotate(world, backup, "delete")
    await run(world)
    assert (len(world.stored), backup.status.location in world.stored) == (1, False)
    assert "earlier zone" not in world.zone().status.condition("BackupReady").message


async def test_a_waiting_zone_is_restored_and_then_takes_its_original_manifest():
    authority = (await build("Retain")).secret("zone-ca")
    world, backup = await lose_zone()
    sync(world, **SPEC)
    await run(world, 3)
    assert f"backupRef.name to {backup.name}" in stall(world)[1]
    sync(world, **SPEC, bootstrap={"restore": source(world, backup)})
    await settle(world)
    world.note_pods()
    pods = world.pods_before

    sync(world, **SPEC)
    await settle(world)
    await pass_nights(world, 2)
    world.note_pods()
    assert (world.secret("zone-ca"), world.pods_before) == (authority, pods)
    assert (len(world.stored), backup.status.location in world.stored) == (2, True)


async def test_a_restore_in_place_keeps_the_backups_of_the_former_history():
    world = await build("Retain")
    (backup,) = world.backups()
    world.ask("back", type="Restore", confirm=True, **source(world, backup))
    await settle(world)
    await pass_nights(world, 3)
    assert (len(world.stored), backup.status.location in world.stored) == (2, True)
    assert backup.name in world.zone().status.condition("BackupReady").message


async def test_a_key_that_the_zone_lets_go_keeps_its_other_owners():
    world = await build("Retain")
    other = {"apiVersion": "v1", "kind": "ConfigMap", "name": "vault", "uid": "uid-vault"}
    world.objects["Secret", "zone-ca"]["metadata"]["ownerReferences"] = [
        build_owner(world.zone()),
        other,
    ]
    await world.run_pass()
    assert world.objects["Secret", "zone-ca"]["metadata"]["ownerReferences"] == [other]
