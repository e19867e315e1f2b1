"""A restored zone reclaims its VMs itself, once it has the federation's users again."""

import asyncio

import pytest

from oned.model.calls.draft import Draft
from oned.resources.vms.model import Vm
from oned.resources.vms.records import building
from oned.resources.zone.restores import differences
from tests.oned.federation.rejoining import add_vm, errors, owner_of
from tests.oned.federation.scenarios import add_user, scenario
from tests.oned.federation.world import Refused


async def restore_before_alice(world, master, zone, *cut_off):
    """Restore ``zone`` to before alice and her VM, and list that VM. Return it with its owner."""

    def read_record(call):
        records.append(building.of(call, call.load(Vm, vm), applied=1))

    def list_as_later(call):
        with Draft(call) as draft:
            later = differences.Difference(vm=vm, kind=differences.Kind.LATER, record=records[0])
            differences.save(draft, later)

    backup, records = zone.backup(), []
    await add_user(master, "alice")
    await world.settle()
    vm = await add_vm(zone, "alice")
    owner = await owner_of(zone, vm)
    await zone.decide(read_record)
    for other in cut_off:
        world.isolate(other)
    zone.restore(backup, on_empty_disk=True)
    await zone.decide(list_as_later)
    return vm, owner


@scenario
async def test_a_later_user_gets_its_later_vm_back(world):
    master, slave = await world.federate(2)
    vm, owner = await restore_before_alice(world, master, slave, master)
    assert "<OBSTACLE>wait for user alice" in await slave("zone.reclaim", 100, vm, False)
    world.cut.clear()
    await world.settle()
    with pytest.raises(Refused, match="endpoints of zone 100"):
        await master("zone.reclaim", 100, vm, False)
    assert "<RESULT>done" in await slave("zone.reclaim", 100, vm, False)
    assert (await owner_of(slave, vm), errors(slave), errors(master)) == (owner, [], [])


@pytest.mark.parametrize("roll_back", [False, True])
@scenario
async def test_a_master_reclaims_a_later_users_vm_only_once_it_has_resumed(world, roll_back):
    master, _ = await world.federate(2)
    vm, owner = await restore_before_alice(world, master, master)
    await asyncio.sleep(5)
    assert "<OBSTACLE>wait for user alice" in await master("zone.reclaim", 0, vm, False)
    mark = str(await master.read("MARK", "federation.differences"))
    await master("federation.resume", roll_back, mark)
    await world.settle()
    assert "<RESULT>done" in await master("zone.reclaim", 0, vm, False)
    expected = "0 oneadmin 0 oneadmin" if roll_back else owner
    assert (await owner_of(master, vm), errors(master)) == (expected, [])
