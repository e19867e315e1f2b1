"""Stopped and undeployed VMs, decided without a server. The tests answer for the hosts."""

import pytest

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.tables import orders
from oned.model.vm_states import State
from oned.resources.vms.guest import monitoring
from oned.resources.vms.methods import actions
from tests.oned.resources.support.life_cycle import (
    REPORT,
    SMALL,
    Cloud,
    assert_nothing_is_booked,
    drain,
)

parse = TemplateArgument.parse


@pytest.fixture
def cloud(known):
    cloud = Cloud(known)
    cloud.create_image()
    cloud.finish_image()
    cloud.start(f"{SMALL}DISK=[IMAGE_ID=0]")
    return cloud


def act(cloud, name, oid=0):
    cloud.act(name, oid)
    return drain(cloud)


def test_every_action_of_opennebula_exists():
    plain = ("hold", "release", "stop", "suspend", "resume", "resched", "unresched")
    forced = ("terminate", "undeploy", "poweroff", "reboot")
    assert set(actions.names()) == {*plain, *forced, *(f"{name}-hard" for name in forced)}


@pytest.mark.parametrize(
    ("action", "halt", "state", "reason", "start"),
    [
        ("stop", "checkpoint", State.STOPPED, 9, "checkpoint"),
        ("undeploy", "shutdown", State.UNDEPLOYED, 5, "boot"),
        ("undeploy-hard", "destroy", State.UNDEPLOYED, 6, "boot"),
    ],
)
def test_a_vm_frees_its_host_and_returns_on_another(cloud, *, action, halt, state, reason, start):
    assert act(cloud, action) == [
        "reserve store",
        f"{halt} node-0",
        "store node-0",
        "delete node-0",
    ]
    record = cloud.vm().current_history
    assert (cloud.vm().lifecycle_state, record.action) == (state, reason)
    assert all((record.retime, record.estime, record.eetime, record.etime))
    assert (cloud.used("VMS"), cloud.used("RUNNING_VMS"), cloud.used("MEMORY")) == (1, 0, 128)
    assert (cloud.host().share["CPU_USAGE"], len(cloud.host().vms)) == (0, 0)
    assert "PORT" not in cloud.vm().spec.vector("GRAPHICS")

    cloud.admin("host.status", 0, 1)
    cloud.act("resume")
    cloud.schedule()
    arrival = "checkpoint" if start == "checkpoint" else "adopt"
    assert drain(cloud) == ["fetch node-1", f"{arrival} node-1", f"{start} node-1", "delete store"]
    assert (cloud.vm().lifecycle_state, cloud.vm().current_history.seq) == (State.RUNNING, 1)
    assert (cloud.used("RUNNING_VMS"), cloud.host(1).share["CPU_USAGE"]) == (1, 50)


@pytest.mark.parametrize("calls", ["stop", "undeploy resume", "undeploy resume hold"])
def test_terminate_saves_and_deletes_the_stored_files(cloud, calls):
    for name in calls.split():
        act(cloud, name)
    assert act(cloud, "terminate") == ["save store", "release store", "delete store"]
    assert cloud.used("VMS") == 0
    assert_nothing_is_booked(cloud)


def test_a_recreated_vm_gets_new_disks(cloud):
    act(cloud, "stop")
    cloud.admin("vm.recover", 0, 4)
    assert drain(cloud) == ["release store", "delete store"]
    cloud.schedule()
    assert drain(cloud) == ["prepare node-0", "boot node-0"]


def test_running_quotas_refuse_a_return_but_never_a_departure(cloud):
    act(cloud, "poweroff")
    cloud.admin("user.quota", 2, parse("VM=[RUNNING_VMS=0]"))
    act(cloud, "undeploy")
    for call in (("vm.action", "resume", 0), ("vm.deploy", 0, 0, False, -1, "")):
        with pytest.raises(Failure, match="RUNNING_VMS"):
            cloud.admin(*call)


def test_the_files_need_a_storage_host(known):
    cloud = Cloud(known)
    cloud.admin("cluster.deldatastore", 0, 1)
    cloud.start(f"{SMALL}DISK=[TYPE=fs,SIZE=1]")
    with pytest.raises(Failure, match=r"BRIDGE_LIST=HOST \| onedatastore update 0"):
        cloud.act("undeploy")
    cloud.admin("datastore.update", 0, parse("BRIDGE_LIST=attic"), 1)
    assert act(cloud, "undeploy")[0] == "reserve attic"


@pytest.mark.parametrize(
    ("action", "check", "size_mb"),
    [("undeploy", "YES", 20), ("stop", "YES", 148), ("stop", "NO", 0)],
)
def test_the_storage_host_is_asked_for_space_first(cloud, action, check, size_mb):
    cloud.admin("datastore.update", 0, parse(f"DATASTORE_CAPACITY_CHECK={check}"), 1)
    cloud.admin("vm.disksnapshotcreate", 0, 0, "")
    drain(cloud)
    cloud.act(action)
    (row,) = orders.ROWS.find(cloud.known)
    assert orders.OpenOrder.parse(row.body).order["work"]["size_mb"] == size_mb


def test_another_host_works_for_a_deleted_one(cloud):
    oid = cloud.start()
    act(cloud, "undeploy", oid)
    cloud.admin("host.delete", 1)
    assert act(cloud, "terminate", oid) == ["release node-0", "delete node-0"]


def test_a_stopped_guest_needs_the_same_hardware(cloud):
    act(cloud, "stop")
    cloud.act("resume")
    host = cloud.admin("host.allocate", "slow", "qemu", "qemu", -1)
    ceph = cloud.admin("datastore.allocate", parse("NAME=c TYPE=SYSTEM_DS TM_MAD=ceph"), -1)
    for message, *call in (
        ("VM_MAD kvm", "vm.deploy", 0, host, False, -1, ""),
        ("on Ceph. Back it up", "vm.deploy", 0, 0, False, ceph, ""),
        ("STOPPED", "vm.resize", 0, parse("MEMORY=64"), True),
        ("STOPPED", "vm.updateconf", 0, parse("OS=[MACHINE=q35]"), 1),
    ):
        with pytest.raises(Failure, match=message):
            cloud.admin(*call)


def test_a_requested_console_port_is_kept(cloud):
    oid = cloud.start("CPU=0.1 MEMORY=16 GRAPHICS=[TYPE=vnc,PORT=6100]")
    act(cloud, "undeploy", oid)
    cloud.admin("vm.deploy", oid, 0, False, -1, "")
    assert cloud.vm(oid).spec.vector("GRAPHICS")["PORT"] == "6100"


@pytest.mark.parametrize(("running", "state"), [(True, State.RUNNING), (False, State.SUSPENDED)])
def test_a_suspended_vm_is_inspected_if_its_host_reports_a_domain(cloud, running, state):
    act(cloud, "suspend")
    assert cloud.known.decide(monitoring.suspects, 0, REPORT) == []
    report = REPORT | {"domains": {"one-0": cloud.vm().deploy_id}}
    cloud.known.decide(monitoring.compare, 0, 0, report)
    cloud.answer("checkpoint", running=running)
    assert (cloud.vm().lifecycle_state, cloud.used("RUNNING_VMS")) == (state, running)
