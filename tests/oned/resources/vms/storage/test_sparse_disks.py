"""SPARSE = NO, on a disk or inherited from its datastore."""

import pytest

from oned.resources.datastores import Datastore
from oned.resources.vms.lifecycle import work
from oned.resources.vms.storage import volumes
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
