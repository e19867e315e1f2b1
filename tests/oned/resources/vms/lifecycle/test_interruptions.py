"""Every result and every ``recover`` verb, in every step of the operations."""

from functools import partial

import pytest

from oned.model.calls.template_argument import TemplateArgument
from oned.model.tables import orders
from oned.model.vm_states import State
from oned.resources.images import Image
from oned.resources.reactions import results
from oned.resources.vms.guest import monitoring
from oned.resources.vms.lifecycle.store import OPERATIONS
from oned.resources.vms.steps.migration.tables import ROUTES
from tests.oned.resources.support.life_cycle import (
    REPORT,
    SMALL,
    Cloud,
    assert_nothing_is_booked,
    drain,
    undone,
)
from tests.oned.resources.support.recoveries import recover

parse = TemplateArgument.parse

FAILURE, SUCCESS, RETRY, DELETE, RECREATE, DELETE_DB = range(6)
CALLS = {
    "attach": ("vm.attach", 0, "DISK=[TYPE=fs,SIZE=1,DEV_PREFIX=vd]"),
    "detach": ("vm.detach", 0, 0),
    "attachnic": ("vm.attachnic", 0, "NIC=[NETWORK_ID=0]"),
    "detachnic": ("vm.detachnic", 0, 0),
    "migrate": ("vm.migrate", 0, 1, False, False, -1, 0),
    "migrate --poff": ("vm.migrate", 0, 1, False, False, -1, 1),
    "migrate --live": ("vm.migrate", 0, 1, True, False, -1, 0),
    "resize": ("vm.resize", 0, "VCPU=2", True),
    "updatenic": ("vm.updatenic", 0, 0, "NIC=[INBOUND_AVG_BW=1]", 1),
    "deploy": ("vm.deploy", 0, 1, False, -1, ""),
    **{name: ("vm.action", name, 0) for name in ("stop", "undeploy")},
    **{name: ("vm.action", name, 0) for name in ("poweroff", "suspend", "resume", "reboot")},
}
WHILE_OFF = ("attach", "detach", "migrate", "undeploy")
RESULTS = (
    {"outcome": "done"},
    {"outcome": "failed", "running": True},
    {"outcome": "unknown", "running": False},
)


@pytest.fixture
def cloud(known):
    cloud = Cloud(known)
    network = "NAME=net\nVN_MAD=bridge\nBRIDGE=br0\nAR=[TYPE=IP4,IP=10.0.0.1,SIZE=4]"
    cloud.admin("vn.chown", cloud.admin("vn.allocate", parse(network), -1), 2, -1)
    cloud.create_image()
    cloud.finish_image()
    cloud.start(
        f"{SMALL}DISK=[IMAGE_ID=0,DEV_PREFIX=vd]\nNIC=[NETWORK_ID=0]\nCONTEXT=[NETWORK=YES]"
        " VCPU_MAX=2"
    )
    return cloud


def begin(cloud, name):
    cloud.admin(*[parse(it) if "=" in str(it) else it for it in CALLS[name]])


def situations(cloud, seen):
    """Visit each step that results and verdicts lead to, both open and failed."""
    if (operation := OPERATIONS.get(cloud.known, 0)) is None:
        return
    rows = [orders.OpenOrder.parse(each.body) for each in orders.ROWS.find(cloud.known)]
    awaited = [row for row in rows if row.operation]
    key = operation.step, cloud.vm().current_history.hid, bool(awaited)
    if key in seen:
        return
    seen.add(key)
    yield key
    moves = [partial(cloud.known.decide, results.finish, it, r) for it in awaited for r in RESULTS]
    moves += [partial(cloud.admin, "vm.recover", 0, code) for code in (FAILURE, SUCCESS)]
    for move in moves:
        with undone(cloud.known):
            move()
            yield from situations(cloud, seen)


def assert_at_rest(cloud):
    vm = cloud.vm()
    state = vm.lifecycle_state
    assert not OPERATIONS.find(cloud.known)
    assert not ROUTES.find(cloud.known)
    assert "<ATTACH>" not in vm.body()
    disks, nics = (vm.spec.vectors(name) if state.exists else () for name in ("DISK", "NIC"))
    size_mb = sum(int(disk["SIZE"]) for disk in disks)
    assert cloud.used("SYSTEM_DISK_SIZE") == size_mb
    assert cloud.used("RUNNING_VMS") == (state in (State.RUNNING, State.PENDING))
    assert int(cloud.xml("vn.info", 0, False).findtext("USED_LEASES")) == len(nics)
    assert len(Image.load(cloud.known, 0).vms) == sum("IMAGE_ID" in disk for disk in disks)
    if not state.is_on_host and state not in (State.STOPPED, State.UNDEPLOYED):
        assert_nothing_is_booked(cloud)
    for host in (cloud.host(0), cloud.host(1)):
        is_home = state.is_on_host and host.oid == vm.current_history.hid
        booked = host.share["CPU_USAGE"], host.share["DISK_USAGE"]
        assert booked == ((50, size_mb) if is_home else (0, 0))
    record = vm.current_history
    assert bool(record.rstime and not record.retime) == (state is State.RUNNING)


@pytest.mark.parametrize(
    ("before", "name"),
    [
        *[
            ("reboot", name)
            for name in CALLS
            if name not in ("deploy", "poweroff", "resume", "reboot")
        ],
        *[("poweroff", name) for name in WHILE_OFF],
        *[("suspend", name) for name in ("resume", "migrate", "stop")],
        *[(before, "deploy") for before in ("stop", "undeploy")],
    ],
)
def test_recover_ends_an_operation_in_any_step_and_leaks_nothing(cloud, before, name):
    begin(cloud, before)
    drain(cloud)
    begin(cloud, name)
    for _ in situations(cloud, seen := set()):
        for verb in (FAILURE, SUCCESS, RETRY, DELETE, RECREATE, DELETE_DB):
            with undone(cloud.known):
                recover(cloud.known, verb)
                drain(cloud)
                assert_at_rest(cloud)
    assert len(seen) > 1


@pytest.mark.parametrize("name", WHILE_OFF)
def test_an_operation_for_a_stopped_guest_is_aborted_if_an_inspection_finds_it_running(cloud, name):
    begin(cloud, "poweroff")
    drain(cloud)
    disks = cloud.vm().spec.vectors("DISK")
    report = REPORT | {"domains": {"one-0": cloud.vm().deploy_id}}
    cloud.known.decide(monitoring.compare, 0, 0, report)
    begin(cloud, name)
    cloud.answer("inspect", running=True)
    assert drain(cloud) == (["delete store"] if name == "undeploy" else [])
    assert cloud.vm().lifecycle_state is State.RUNNING
    assert "found running" in cloud.vm().template.get("ERROR")
    assert cloud.vm().spec.vectors("DISK") == disks
    assert_at_rest(cloud)


def test_a_recreated_vm_avoids_the_host_that_has_not_removed_its_earlier_copy(cloud):
    begin(cloud, "migrate --live")
    drain(cloud, "failed")
    for _ in range(2):  # so that the failed host is the emptier one
        cloud.admin("vm.deploy", cloud.create(), 0, False, -1, "")
    cloud.admin("vm.recover", 0, RECREATE)
    drain(cloud)
    cloud.schedule()
    assert (cloud.vm().lifecycle_state, cloud.vm().current_history.hid) == (State.PROLOG, 0)
