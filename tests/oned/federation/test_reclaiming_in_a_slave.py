"""A restored slave reclaims its VMs itself, for the users that its master has."""

import pytest

from oned.model.calls.draft import Draft
from oned.resources.vms.model import Vm
from oned.resources.vms.records import building
from oned.resources.zone.restores import differences
from tests.oned.federation.rejoining import add_vm, errors, owner_of
from tests.oned.federation.scenarios import add_user, scenario
from tests.oned.federation.world import Refused


@scenario
async def test_a_later_user_gets_its_later_vm_back(world):
    def read_record(call):
        records.append(building.of(call, call.load(Vm, vm), applied=1))

    def list_as_later(call):
        with Draft(call) as draft:
            later = differences.Difference(vm=vm, kind=differences.Kind.LATER, record=records[0])
            differences.save(draft, later)

    master, slave = await world.federate(2)
    backup, records = slave.backup(), []
    await add_user(master, "alice")
    await world.settle()
    vm = await add_vm(slave, "alice")
    owner = await owner_of(slave, vm)
    await slave.decide(read_record)
    slave.restore(backup, on_empty_disk=True)
    await slave.decide(list_as_later)
    await world.settle()
    with pytest.raises(Refused, match="endpoints of zone 100"):
        await master("zone.reclaim", 100, vm, False)
    assert "<RESULT>done" in await slave("zone.reclaim", 100, vm, False)
    assert (await owner_of(slave, vm), errors(slave), errors(master)) == (owner, [], [])
