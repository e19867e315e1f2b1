"""Whatever is deleted, a zone returns with its data and keys, or stalls with advice that works."""

import contextlib
import functools
import pickle

import pytest

from oned.fitness.impairments import KEY
from onezone_operator import naming
from onezone_operator.errors import OperatorError
from onezone_operator.kube.apply import secret_data
from onezone_operator.models import inventory
from tests.operator.support.nodes import HOSTNAME, add_node
from tests.operator.support.profiles import CLAIM, SECRET, plain_zone, sync
from tests.operator.support.settling import grown, settle, with_fitness

VOLUME = inventory.VOLUME
DELETE = {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete", "whenScaled": "Delete"}}
SPEC = {
    "replicas": 3,
    "profile": "Production",
    "storage": DELETE,
    "networkPolicy": {"enabled": True},
    "console": {"ingress": {"host": "cloud.example"}},
    "fireEdge": {"image": "fireedge:1"},
    "oneFlow": {"image": "oneflow:1"},
}
REQUESTS = {naming.KIND, naming.TASK_KIND, naming.BACKUP_KIND, "Job", "Event", "Node"}
KINDS = sorted({kind for each in inventory.DERIVED for kind in each.kinds} - {"Certificate"})
PVCS = [f"data-zone-{ordinal}" for ordinal in range(3)]
_BUILT = {}


async def build(*, is_asleep=False):
    """A zone with every kind of object, whose operator has seen it at rest."""
    if not _BUILT:
        world = await plain_zone(**SPEC)
        await run(world, world.says_in_force)
        _BUILT[False] = pickle.dumps(world)
        sync(world, **SPEC, hibernated=True)
        await run(world, world.says_in_force)
        _BUILT[True] = pickle.dumps(world)
    world = pickle.loads(_BUILT[is_asleep])
    await world.run_pass()
    return world


async def run(world, until, passes=150, check=lambda: None):
    for _ in range(passes):
        with contextlib.suppress(OperatorError):
            await world.run_pass()
        check()
        if until():
            return
        world.step()
    raise AssertionError(world.zone().status.plan)


def keys(world):
    secrets = (secret_data(world.objects.get(("Secret", it.name("zone")))) for it in inventory.KEYS)
    return [[data.get(entry) for entry in it.entries] for it, data in zip(inventory.KEYS, secrets)]  # noqa: B905


def names(world, kind):
    return sorted(name for other, name in world.objects if other == kind)


async def stall(world, reason):
    """Run until the zone stalls for this reason, and return the message. It is never Reconciled."""

    def check():
        assert not world.says_in_force()

    def is_stalled():
        status = world.zone().status
        return status.condition("Stalled").reason == status.plan.waiting_for == reason

    await run(world, is_stalled, 60, check)
    assert world.zone().status.condition("Stalled").status == "True"
    assert world.zone().status.condition("Degraded").status == "True"
    return world.zone().status.plan.message


def ask_for_restore(world):
    key = secret_data(world.objects["Secret", SECRET])["recovery_key"]
    world.put_secret("onezone-recovery", recovery_key=key.decode())
    source = {"backupRef": {"name": world.backups()[0].name}}
    source["recoveryKeySecretRef"] = {"name": "onezone-recovery"}
    world.ask("task", type="Restore", confirm=True, **source)


async def wake(world):
    sync(world, **SPEC, hibernated=False)
    await run(world, lambda: world.says_in_force() and world.is_converged())


async def test_every_object_is_declared():
    world = await build()
    declared = {(kind, it.name("zone")) for it in inventory.DERIVED for kind in it.kinds}
    declared |= {(it.kind, it.name("zone")) for it in inventory.IRREPLACEABLE}
    present = {key for key in world.objects if key[0] not in REQUESTS}
    assert {
        (kind, name.replace("-1", "-0").replace("-2", "-0")) for kind, name in present
    } <= declared


@pytest.mark.parametrize("is_asleep", [False, True], ids=["running", "hibernated"])
@pytest.mark.parametrize("kind", KINDS)
async def test_objects_return_singly_and_all_of_a_kind(kind, is_asleep):
    present = names(await build(is_asleep=is_asleep), kind)
    for deleted in {*((name,) for name in present), tuple(present)} - {()}:
        world = await build(is_asleep=is_asleep)
        before, commit = keys(world), world.commit
        for name in deleted:
            world.delete_by_hand(kind, name)

        def check(world=world, before=before):
            assert keys(world) == before or not world.says_in_force()

        def is_back(world=world):
            return world.says_in_force() and (is_asleep or names(world, kind) == present)

        await run(world, is_back, 60, check)
        if is_asleep:
            await wake(world)
            assert set(names(world, kind)) >= set(present)
        assert all(world.disks[f"zone-{it}"].commit >= commit - 3 for it in range(3)), deleted
        assert (keys(world), world.zones_made, world.replaced) == (before, 1, set()), deleted


@pytest.mark.parametrize("is_asleep", [False, True], ids=["running", "hibernated"])
@pytest.mark.parametrize(
    "deleted",
    [["zone-auth"], ["zone-ssh"], ["zone-ca"], ["zone-auth", "zone-peers"], None],
    ids=str,
)
async def test_keys_without_a_copy_stall_until_they_are_applied(deleted, is_asleep):
    world = await build(is_asleep=is_asleep)
    before, pods = keys(world), names(world, "Pod")
    saved = {
        name: world.objects.pop(("Secret", name)) for name in deleted or names(world, "Secret")
    }
    world.restart_operator()
    sync(world, **SPEC, hibernated=not is_asleep, logLevel="debug")
    assert "kubectl onezone restore-keys zone -n front" in await stall(world, "CredentialsMissing")
    assert names(world, "Pod") == pods
    assert not {"zone-auth", "zone-ssh", "zone-ca"} & saved.keys() & {*names(world, "Secret")}

    for name in saved.keys() & {"zone-auth", "zone-ssh", "zone-ca", SECRET}:
        world.put("Secret", name, saved[name])
    await wake(world)
    assert keys(world) == before


@pytest.mark.parametrize("has_copy", [False, True])
@pytest.mark.parametrize("secret", ["zone-auth", "zone-peers"])
async def test_one_key_is_copied_back_to_either_secret(secret, has_copy):
    world = await grown(1)
    before = keys(world)
    del world.objects["Secret", secret]["data"][naming.ONE_KEY]
    if not has_copy:
        world.restart_operator()
    await run(world, lambda: keys(world) == before, 5)


async def test_a_users_secret_is_awaited_and_its_servers_keep_one_key():
    world = await grown(1)
    login = world.objects["Secret", "zone-auth"]
    world.put("Secret", "mine", {"data": {naming.AUTH_KEY: login["data"][naming.AUTH_KEY]}})
    world.declare(credentialsSecretRef={"name": "mine"})
    await settle(world)
    mine = world.objects.pop(("Secret", "mine"))
    del world.objects["Secret", "zone-peers"]
    assert "(Secret mine)" in await stall(world, "CredentialsMissing")
    world.put("Secret", "mine", mine)
    await run(world, world.says_in_force)
    peers = world.objects["Secret", "zone-peers"]
    assert peers["data"][naming.ONE_KEY] == login["data"][naming.ONE_KEY]


async def test_another_one_key_in_the_login_never_replaces_the_servers():
    world = await grown(1)
    key = world.objects["Secret", "zone-peers"]["data"][naming.ONE_KEY]
    world.objects["Secret", "zone-auth"]["data"][naming.ONE_KEY] = "b3RoZXI="
    world.declare(replicas=3)
    await stall(world, "KeysUnusable")
    assert world.objects["Secret", "zone-peers"]["data"][naming.ONE_KEY] == key
    del world.objects["Secret", "zone-peers"]
    await stall(world, "KeysUnusable")
    assert world.objects["Secret", "zone-peers"]["data"][naming.ONE_KEY] == key


async def test_an_expired_ca_is_still_replaced_by_deleting_it():
    world = await grown(1)
    old = keys(world)[0]
    world.now = world.now.replace(year=2099)
    await run(world, lambda: world.zone().status.plan.waiting_for == "AuthorityExpired", 3)
    del world.objects["Secret", "zone-ca"]
    await world.run_pass()
    assert keys(world)[0] not in (old, [None, None])


async def test_a_changed_password_stalls_the_zone_within_a_minute():
    world = await grown(1)
    session, world.session = world.session, "oneadmin:changed"
    world.step(60)
    assert "oned reset-admin" in await stall(world, "LoginRefused")
    world.session = session
    world.step(60)
    await run(world, world.says_in_force, 1)


async def test_a_key_that_no_server_can_use_stalls_the_zone():
    world = await with_fitness(await grown(3))
    finding = KEY.found("has another one_key than the zone's attributes are encrypted with")
    world.findings = {"zone-2": [finding]}
    await run(world, lambda: world.zone().status.plan.waiting_for == "KeysSpreading", 2)
    assert world.zone().status.condition("Reconciling").status == "True"
    world.findings = {f"zone-{ordinal}": [finding] for ordinal in range(3)}
    assert "adopt-key --lost" in await stall(world, "KeysUnusable")


def is_replaced(world):
    is_left = any("condemned" in live for live in world.objects.values())
    return not is_left and world.says_in_force() and world.is_converged()


@pytest.mark.parametrize(
    ("deleted", "change"),
    [
        (PVCS[:1], {}),
        (PVCS[2:], {}),
        (PVCS, {}),
        (PVCS, {"hibernated": True}),
        (PVCS, {"logLevel": "debug"}),
        (PVCS, {"replicas": 1}),
    ],
    ids=str,
)
async def test_deleted_pvcs_are_replaced_before_any_other_pod_stops(deleted, change):
    world = await grown(3)
    commit = world.commit
    for name in deleted:
        world.delete_by_hand(VOLUME, name)
    world.declare(**change)

    def check():
        held = [it for it in world.voters() if "condemned" in world._claim(it.name)]
        assert not (held and world.says_in_force())
        assert sum(disk.commit >= commit for disk in world.disks.values()) >= min(
            2, world.zone().spec.replicas
        )

    await run(world, functools.partial(is_replaced, world), check=check)
    assert world.replaced >= {name.removeprefix("data-") for name in deleted[:1]}
    assert (world.zones_made, world.rebuilds) == (1, [])


@pytest.mark.parametrize("change", [{"hibernated": True}, {"logLevel": "debug"}], ids=str)
async def test_the_only_copy_is_not_stopped_and_scaling_saves_it(change):
    world = await grown(1)
    pod = world.objects["Pod", "zone-0"]["metadata"]["uid"]
    world.delete_by_hand(VOLUME, "data-zone-0")
    world.declare(**change)
    world.ask("back", type="Restore", location="s3://backups/a.bck", confirm=True)
    assert "spec.replicas to 3" in await stall(world, "VolumeNotReplaceable")
    assert "would destroy" in world.task("back").status.message
    assert "going" not in world.objects["Pod", "zone-0"]
    assert world.objects["Pod", "zone-0"]["metadata"]["uid"] == pod

    world.declare(replicas=3)
    await run(world, functools.partial(is_replaced, world))
    assert (world.zones_made, world.rebuilds, world.replaced) == (1, [], {"zone-0"})


@pytest.mark.parametrize("is_asleep", [False, True], ids=["running", "hibernated"])
@pytest.mark.parametrize("count", [1, 2, 3])
async def test_lost_volumes_stall_with_the_command_that_helps(count, is_asleep):
    world = await build(is_asleep=is_asleep)
    for name in PVCS[:count]:
        world.lose_volume(name.removeprefix("data-"))
    if is_asleep:
        assert "Wake the zone" in await stall(world, "VolumesLost")
        sync(world, **SPEC, hibernated=False)
    if count == 2:
        assert "kubectl onezone recover zone" in await stall(world, "DataLost")
        world.ask("task", type="RecoverQuorum", confirm=True)
    if count == 3:
        reason = "VolumesLost" if is_asleep else "DataLost"
        assert "kubectl onezone restore zone" in await stall(world, reason)
        assert names(world, VOLUME) == ([CLAIM] if is_asleep else [*PVCS, CLAIM])
        ask_for_restore(world)
    await wake(world)
    assert len(world.rebuilds) == (count > 1)


async def test_hibernating_an_empty_zone_does_not_hide_the_loss():
    world = await grown(1)
    world.lose_volume("zone-0")
    await stall(world, "DataLost")
    world.declare(hibernated=True)
    await run(world, lambda: not names(world, "Pod"))
    for _ in range(2):
        assert "once you have restored them" in await stall(world, "DataLost")


async def test_the_pvc_of_backups_is_not_created_again_until_they_are_given_up():
    world = await build()
    (backup,) = world.backups()
    world.objects[VOLUME, CLAIM]["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    assert "reclaim policy to Retain now" in await stall(world, "BackupsLost")
    del world.objects[VOLUME, CLAIM]
    world.put(naming.BACKUP_KIND, "next", {"spec": {"zoneRef": {"name": "zone"}}})
    assert f"delete onezonebackup -n front {backup.name}'" in await stall(world, "BackupsLost")
    assert CLAIM not in names(world, VOLUME)
    del world.objects[naming.BACKUP_KIND, backup.name]
    await run(world, lambda: world.says_in_force() and world.backups()[0].has_succeeded)


async def test_only_the_operator_applies_the_retention_policy():
    world = await grown(3)
    world.declare(storage=DELETE)
    await settle(world)
    world.scale_statefulset(0)
    for _ in range(3):
        world.step()
    assert names(world, VOLUME) == PVCS
    await run(world, lambda: world.is_converged() and world.says_in_force())
    world.declare(replicas=1)
    await run(world, lambda: names(world, VOLUME) == PVCS[:1])


def tie(world, claim, node):
    """Bind a PVC to a volume that only this node can mount."""
    term = {"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": [node]}]}
    affinity = {"required": {"nodeSelectorTerms": [term]}}
    world.put("PersistentVolume", f"of-{claim}", {"spec": {"nodeAffinity": affinity}})
    world.objects[VOLUME, claim]["spec"]["volumeName"] = f"of-{claim}"


@pytest.mark.parametrize(
    ("node", "is_empty", "server"),
    [("n2", False, "zone-2"), ("n3", False, None), ("n3", True, "zone-0")],
)
async def test_a_restore_starts_only_where_the_backups_pvc_can_be_mounted(node, is_empty, server):
    world = await build()
    for number in range(4):
        add_node(world, f"n{number}")
    for number, claim in enumerate(PVCS):
        world.kill_pod(f"zone-{number}")
        tie(world, claim, f"n{number}")
        world.disks[f"zone-{number}"].initialised = not is_empty
    world.step()
    tie(world, CLAIM, node)
    before = world.objects[VOLUME, PVCS[0]]["metadata"]["uid"]
    ask_for_restore(world)
    await run(world, lambda: world.rebuilds or "No node can" in world.task("task").status.message)
    assert world.task("task").status.server == server
    assert (world.objects[VOLUME, PVCS[0]]["metadata"]["uid"] != before) == is_empty
    assert server or len(names(world, "Pod")) == 3
