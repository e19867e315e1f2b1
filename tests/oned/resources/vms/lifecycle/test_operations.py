"""Operations with two placements, and with results in batches."""

import asyncio
from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from oned.controller.recorder import Recorder
from oned.controller.tasks import Tasks
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.vms.lifecycle import Role, store
from oned.resources.vms.model import Vm
from tests.oned.resources.support.life_cycle import (
    SMALL,
    Cloud,
    assert_nothing_is_booked,
    drain,
)


@pytest.fixture
def cloud(known):
    return Cloud(known)


@contextmanager
def on_two_hosts(cloud):
    with cloud.known.draft() as draft, store.editing(draft, draft.edit(Vm, 0)) as run:
        run.place(Role.TARGET, cloud.host(1), Datastore.load(cloud.known, 0))
        yield run


def test_no_volume_is_deleted_before_both_hosts_have_released_the_vm(cloud):
    cloud.start()
    with on_two_hosts(cloud):
        pass
    cloud.admin("vm.recover", 0, 3)
    assert drain(cloud) == ["release node-0", "release node-1", "delete node-1", "delete node-0"]
    assert_nothing_is_booked(cloud)


@pytest.mark.parametrize("recovery", [2, 5], ids=["retry", "delete-db"])
def test_a_retired_placement_outlives_its_vm_until_it_is_recovered(cloud, recovery):
    cloud.start()
    with on_two_hosts(cloud) as run:
        run.retire(Role.TARGET, run.control("release", Role.TARGET))
    drain(cloud, "failed")
    assert cloud.xml("vm.operations", 0).findtext("OPERATION/FAILED") == "1"
    with pytest.raises(Failure, match="earlier copy"), on_two_hosts(cloud):
        pass
    cloud.act("terminate")
    drain(cloud)
    assert (cloud.vm().lifecycle_state, cloud.host(1).vms) == (State.DONE, {0})
    cloud.admin("vm.recover", 0, recovery)
    drain(cloud)
    assert_nothing_is_booked(cloud)


def test_hotplug_does_not_cancel_an_accepted_reboot(cloud):
    cloud.start()
    cloud.act("reboot")
    cloud.admin("vm.attach", 0, TemplateArgument.parse("DISK=[TYPE=fs,SIZE=1,DEV_PREFIX=vd]"))
    assert drain(cloud) == ["reboot node-0", "create-disk node-0", "plug node-0"]


def test_a_persistent_disk_is_saved_although_the_last_record_has_no_boot(cloud):
    cloud.create_image()
    cloud.finish_image()
    cloud.start(f"{SMALL}DISK=[IMAGE_ID=0]")
    cloud.act("poweroff")
    drain(cloud)
    cloud.admin("vm.attach", 0, TemplateArgument.parse("DISK=[TYPE=fs,SIZE=1]"))
    drain(cloud)
    cloud.act("terminate")
    assert drain(cloud) == ["save node-0", "release node-0", "delete node-0"]


@pytest.mark.parametrize(("last", "entries"), [({"outcome": "done"}, 1), ({}, 2)])
async def test_results_share_an_entry_and_a_faulty_one_holds_up_no_other(cloud, last, entries):
    committed = []

    async def decide(*decision):
        committed.append(cloud.known.decide(*decision))

    for _ in range(3):
        cloud.schedule(cloud.create())
    recorder = Recorder(SimpleNamespace(decide=decide), Tasks())
    answers = enumerate([{"outcome": "done"}, {"outcome": "done"}, last])
    recording = [recorder.record(cloud.order(oid), result, 3) for oid, result in answers]
    await asyncio.gather(*recording, return_exceptions=True)
    assert len(committed) == entries
    assert [cloud.vm(oid).lifecycle_state for oid in (0, 1)] == [State.BOOT] * 2
