"""What a restored zone refuses until a silent host is compared, fenced or given up."""

import asyncio

import pytest

from oned.model import comparison
from oned.model.calls.failures import Failure
from oned.resources.hosts.fences import Phase
from oned.resources.vms.ha import autostart
from oned.resources.zone.restores import sources
from oned.server.probes import restore
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.fencing_zone import CEPH, LOCAL, SHARED, A, B, C, parse
from tests.oned.resources.support.restored_zone import GUEST, RestoredZone
from tests.oned.resources.support.storage_zone import ready

SILENT = ["kvm-c"]


@pytest.fixture
def zone(known):
    return RestoredZone(known)


def refused():
    return pytest.raises(Failure, match=r"answer from kvm-c.*onezone reclaim --give-up kvm-c")


@pytest.mark.parametrize("end", ["answers", "fenced", "given up", "given up by ID", "deleted"])
def test_no_address_image_or_waiting_vm_is_used_until_the_wait_ends(zone, end):
    images = [ready(zone.known, "SIZE=1 PERSISTENT=YES", name=name) for name in "xy"]
    waiting = zone.call("vm.allocate", parse("CPU=1 MEMORY=64"), False)
    zone.lose_database(zone.back_up())
    zone.compare(silent=SILENT)
    risky = [
        ("vm.allocate", parse("CPU=1 MEMORY=64 NIC=[NETWORK_ID=0]"), True),
        ("vn.reserve", 0, parse("NAME=part SIZE=1")),
        ("vm.allocate", parse(f"CPU=1 MEMORY=64 DISK=[IMAGE_ID={images[0]}]"), True),
        ("image.delete", images[1], False),
        ("vm.deploy", waiting, A, False, LOCAL, ""),
    ]
    for call in risky:
        with refused():
            zone.call(*call)
    assert zone.where(zone.deploy()) == ("RUNNING", "a")
    if end == "fenced":
        zone.declare(C)
    elif end == "deleted":
        zone.call("host.delete", C)
    elif end != "answers":
        zone.call("zone.giveup", 0, "kvm-c" if end == "given up" else str(C))
    zone.compare(silent=SILENT * (end != "answers"))
    for call in risky:
        zone.call(*call)


def test_a_host_of_another_cluster_holds_no_network_back(zone):
    zone.call("cluster.addhost", zone.call("cluster.allocate", "far"), C)
    zone.lose_database(zone.back_up())
    zone.compare(silent=SILENT)
    assert zone.where(zone.deploy(GUEST.format(1, 6001))) == ("RUNNING", "a")


@pytest.mark.parametrize("datastore", [LOCAL, SHARED])
def test_the_address_of_a_vm_on_silent_storage_is_not_leased_again(zone, datastore):
    zone.call("datastore.update", 1, parse("BRIDGE_LIST=storage"), 1)
    zone.call("cluster.addvnet", zone.call("cluster.allocate", "far"), 1)
    zone.call("cluster.delvnet", 0, 1)
    backup = zone.back_up()
    later = zone.deploy("NIC=[NETWORK_ID=0] DISK=[TYPE=fs, SIZE=2]", datastore)
    zone.do("vm.action", "undeploy", later)
    zone.lose_database(backup)
    silent = zone.mount if datastore == SHARED else "storage"
    assert zone.compare(silent=[silent]) == {}
    template = parse("CPU=1 MEMORY=64 NIC=[NETWORK_ID=0]")
    with pytest.raises(Failure, match=f"--give-up {silent}"):
        zone.call("vm.allocate", template, True)
    zone.call("vn.reserve", 1, parse("NAME=elsewhere SIZE=1"))

    assert zone.compare() == {later: "later"}
    zone.call("vm.allocate", template, True)
    zone.call("zone.reclaim", 0, later, False, "")
    assert zone.kinds() == {}


@pytest.mark.parametrize("datastore", [LOCAL, SHARED, CEPH])
@pytest.mark.parametrize("evidence", ["records", "neither"])
def test_only_a_vm_that_could_run_there_waits(zone, datastore, evidence):
    running, off = zone.deploy("", datastore), zone.deploy("", datastore)
    zone.do("vm.action", "poweroff", off)
    zone.lose_database(zone.back_up(), evidence)
    zone.compare(silent=SILENT)
    zone.do("vm.action", "poweroff", running)
    zone.do("vm.action", "resume", running)
    if datastore == CEPH or evidence == "neither":
        with refused():
            zone.call("vm.action", "resume", off)
        zone.compare()
    zone.call("vm.action", "resume", off)
    assert not zone.held()


def test_an_autostart_is_put_off_and_not_lost(zone):
    vm = zone.deploy("", CEPH)
    zone.lose_database(zone.back_up())
    zone.page("kvm-a")["domains"].clear()
    zone.compare(silent=SILENT)
    zone.known.decide(autostart.start, vm, A)
    assert zone.held() == set(zone.sent()) != set()
    assert (zone.compare(), zone.held()) == ({}, set())


def test_the_vm_of_a_fenced_host_restarts_only_if_no_silent_host_may_run_it(zone):
    recorded, doubtful = zone.deploy("", SHARED), zone.deploy("", CEPH)
    zone.lose_database(zone.back_up())
    zone.declare(A)
    zone.compare(zone.mount, "kvm-b")
    zone.evacuate(recorded)
    with refused():
        zone.evacuate(doubtful)
    zone.run()
    zone.compare("kvm-c")
    zone.evacuate(doubtful)
    assert not zone.held()
    zone.run()
    assert zone.compare() == {}, "what the fenced host still has is outdated"


def test_a_host_that_was_given_up_is_compared_when_it_answers(zone):
    moved = zone.deploy("", LOCAL)
    backup = zone.back_up()
    zone.do("vm.migrate", moved, C, False, False, -1, 0)
    later = zone.deploy("", LOCAL, C)
    zone.lose_database(backup)
    assert zone.compare(silent=SILENT) == {}
    with refused():
        zone.call("vm.action", "terminate-hard", moved)
    zone.call("zone.giveup", 0, "kvm-c")
    assert zone.compare(silent=SILENT) == {moved: "missing"}
    assert zone.compare() == {moved: "moved", later: "later"}


@pytest.mark.parametrize("clue", ["shared record", "later data", "none"])
def test_a_host_that_was_added_later_is_compared(zone, clue):
    backup = zone.back_up()
    host = zone.call("host.allocate", "kvm-d", "kvm", "kvm", -1)
    zone.deploy("", SHARED if clue == "shared record" else LOCAL, host)
    zone.deploy("", LOCAL, host)
    zone.lose_database(backup, "later data" if clue == "later data" else "records")
    zone.compare(silent=["kvm-d"])
    assert [host.name for host in comparison.awaited(zone.known)] == ["kvm-d"] * (clue != "none")
    if clue == "none":
        zone.call("host.allocate", "kvm-d", "kvm", "kvm", -1)
    assert zone.compare() == {0: "later", 1: "later"}


def test_a_host_that_was_off_is_no_longer_believed_to_be(zone):
    vm = zone.deploy()
    zone.declare(A)
    zone.restore(zone.back_up())
    assert zone.phase(A) is Phase.RETURNING
    zone.evacuate(vm)
    assert zone.where(vm) == ("UNKNOWN", "a")
    zone.advance()
    assert zone.run() == "fence@b"


@pytest.mark.parametrize("is_back", [False, True])
def test_the_clean_up_of_a_former_host_waits_if_the_vm_is_back_there(zone, is_back):
    vm = zone.deploy()
    zone.declare(A)
    zone.evacuate(vm, B)
    zone.run()
    backup = zone.back_up()
    if is_back:
        while zone.phase(A):
            zone.advance(silent=())
            zone.run()
        zone.do("vm.migrate", vm, A, True, False, -1, 0)
    zone.lose_database(backup)
    zone.advance(silent=())
    assert zone.held() == {"release@a"}
    zone.compare()
    assert bool(zone.held()) == is_back


async def test_a_difference_is_no_longer_listed_as_soon_as_it_ends(zone, monkeypatch):
    monkeypatch.setattr(restore, "PAUSE_SECONDS", 60.0)
    monkeypatch.setattr(restore, "_GLANCES", 6000)
    backup = zone.back_up()
    vm = zone.deploy()
    zone.lose_database(backup)
    zone.compare()
    ended, version = asyncio.Event(), 0
    probe = restore.Restore(lambda: zone.known, lambda: version, ended.set)
    async with asyncio.TaskGroup() as tasks, asyncio.timeout(10):
        running = tasks.create_task(probe.run())
        await asyncio.sleep(0)
        assert [finding.name for finding in probe.judge({})] == ["restore_differs"]
        zone.call("zone.reclaim", 0, vm, False, "")
        version += 1
        await ended.wait()
        running.cancel()
    assert not list(probe.judge({}))


def test_the_zone_says_what_it_waits_for(zone):
    backup = zone.back_up()
    zone.deploy()
    zone.lose_database(backup)
    zone.compare(silent=SILENT)
    assert "<STATE>COMPARING<" in zone.call("zone.differences", 0)
    zone.known.decide(sources.note_error, "kvm-c", "<no route>")
    assert zone.call("zone.differences", 0).startswith(
        "<DIFFERENCES><STATE>WAITING</STATE><SOURCE><NAME>kvm-c</NAME><KIND>host</KIND>"
        "<STATUS>awaited</STATUS><ERROR>&lt;no route&gt;</ERROR></SOURCE>"
    )
    assert [finding.detail for finding in restore.find(zone.known)] == [
        "The restored zone waits for host 2",
        "These VMs or their backups differ from the restored zone: 0",
    ]
    with pytest.raises(Failure, match="does not wait for 'kvm-a'"):
        zone.call("zone.giveup", 0, "kvm-a")
    for call in (("zone.giveup", 0, "kvm-c"), ("zone.differences", 0)):
        with pytest.raises(Failure, match="ADMIN ZONE"):
            zone.call(*call, caller=ALICE)
