"""SPARSE = NO, on a disk or inherited from its datastore."""

from contextlib import closing

import pytest

from oned.model.tables.levels import Level
from oned.resources.datastores import Datastore
from oned.resources.vms.lifecycle import work
from oned.resources.vms.storage import volumes
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.inventory import Inventory
from tests.oned.resources.support.storage_zone import configure


def thick(zone, text):
    vm = zone.vm(text)
    with zone.draft() as draft:
        volumes.bind(draft, vm, Datastore.load(zone, 0))
    return [it.get("is_thick", False) for it in zone.work(vm, work.prepare)["disks"]]


@pytest.mark.parametrize(
    ("datastore", "expected"),
    [
        (2, [False, False, True, False, False]),
        (1, [True, False, True, False, False]),
        (0, [False, False, True, True, False]),
    ],
)
def test_a_disk_inherits_it_unless_it_has_its_own(inventory, datastore, expected):
    configure(inventory, "SPARSE=no", datastore)
    disks = (
        *("IMAGE=linux", "IMAGE=linux, SPARSE=yes", "IMAGE=linux, SPARSE=false"),
        *("TYPE=fs, SIZE=1", "IMAGE=cd"),
    )
    assert thick(inventory, " ".join(f"DISK=[{it}, DEV_PREFIX=sd]" for it in disks)) == expected
    assert "TEMPLATE_WARNING" not in Datastore.load(inventory, datastore).template


def test_no_order_has_it_while_agents_may_not_know_it():
    with closing(Inventory(level=Level.OPERATIONS)) as zone:
        assert thick(zone, "DISK=[IMAGE=linux, SPARSE=NO]") == [False]
        assert "SPARSE = NO has no effect" in zone(ALICE, "one.vm.log", 0)
