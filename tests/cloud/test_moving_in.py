"""Guests that OpenNebula started on local and shared datastores are adopted, and then used."""

from __future__ import annotations

import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from types import SimpleNamespace
from xml.etree import ElementTree as ET

import pytest

from lab.cloudlab import gates
from lab.cloudlab.cloud import IMAGE_READY, settle
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Fault
from lab.hostlab import guests
from oned.model.vm_states import State
from tests.cloud.moving import STEPS, Administrator, watched
from tests.cloud.old_cloud import OldCloud, sh, wait_for_write

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1500)]


def populate(old: OldCloud, echo_port: int) -> dict:
    """Each snapshot of a tiny guest has one boot more than its number."""
    nas, shared = old.shared_datastores()
    linux, tiny = old.image("linux", guests.linux()), old.image("tiny", guests.tiny())
    thin = old.image("thin", guests.tiny(), nas)
    echo = f"#!/bin/sh\nnc {old.lab.address(1)} {echo_port} -e cat &"
    data = old.image("data", guests.tiny(), nas, type="DATABLOCK", persistent=True)
    db = [old.image("db", guests.linux(), nas), data]
    vms = {
        "web": old.boot("web", 0, [linux], script=echo),
        "db": old.boot("db", 1, db, datastore=shared, machine="pc"),
        "saved": old.boot("saved", 0, [tiny]),
        "plain": old.boot("plain", 1, [tiny, old.image("raw", guests.tiny(), format="raw")]),
        "own": old.boot("own", 1, [old.image("own", guests.tiny(), persistent=True)]),
    }
    vms["saved"].system_snapshot()
    vms["saved"].reset()
    vms["own"].disk_snapshot()
    for name, state, options in (
        ("off", "POWEROFF", {"images": [tiny]}),
        ("off-pc", "POWEROFF", {"images": [thin], "datastore": shared, "machine": "pc"}),
        ("suspended", "SUSPENDED", {"images": [thin], "datastore": shared}),
        ("stopped", "STOPPED", {"images": [tiny]}),
        ("undeployed", "UNDEPLOYED", {"images": [tiny]}),
    ):
        vm = vms[name] = old.boot(name, 1, state=state, **options)
        for _ in range(2):
            vm.disk_snapshot()
            vm.reset()
        vm.finish()
    for name, disks in (("web", (0, 0)), ("db", (0, 1))):
        for disk in disks:
            guests.wait_for_page(vms[name].ip, 300)
            vms[name].disk_snapshot(disk)
    return vms


@pytest.fixture(scope="module")
def moved(lab, tmp_path_factory):
    """The zone after step 6, whose leader was killed during an adoption."""
    old = OldCloud(lab)
    gates.install(lab)
    administrator = Administrator(old, tmp_path_factory.mktemp("administrator"))
    with ExitStack() as stack:
        listener = stack.enter_context(socket.create_server((lab.address(1), 0)))
        listener.settimeout(60)
        vms = populate(old, listener.getsockname()[1])
        outbound = stack.enter_context(listener.accept()[0])
        outbound.settimeout(30)
        pending = old.db.vm("pending", images=[1], state="PENDING", spec={"MEMORY": 16, "CPU": 0.1})
        old.write_database()
        starts = len(lab.runs())
        with watched(vms["web"].ip), watched(vms["db"].ip):
            zone, cloud = stack.enter_context(administrator.inactive_zone())
            administrator.step("5. Check")
            leader, term = zone.leader()
            subject = f"vm-{vms['web'].oid}"
            with (
                ThreadPoolExecutor() as pool,
                gates.hold(lab, term, subject, "adopt-vm", gates.Moment.DURING) as gate,
            ):
                activation = pool.submit(administrator.step, "6. Activate")
                settle(lambda: not (gate.is_reached() or activation.done()), 300)
                assert gate.is_reached(), activation.result()
                refusal = administrator.type("onevm reboot web", fails=True)
                zone.inject(Fault.KILL, leader)
                settle(lambda: zone.leader()[1] == term)
            assert "Zone 0 is active" in activation.result()
        zone.heal()
        assert "has not been adopted" in refusal
        assert len([it for it in lab.runs() if it.domain != f"one-{pending}"]) == starts
        yield SimpleNamespace(**locals())


def guest_of(moved, name: str) -> Guest:
    vm = moved.vms[name]
    return Guest(moved.cloud, moved.zone, vm.oid, State[vm.state])


def host_of(guest: Guest):
    name = guest.cloud.info("vm", guest.vm).findall(".//HOSTNAME")[-1].text
    return guest.cloud.lab.host(name)


def migrate(guest: Guest, *, live: bool, datastore: int = -1) -> None:
    other = 1 - guest.cloud.host_id(host_of(guest))
    guest.change("migrate", other, live, False, datastore, 0)


def boots(moved, guest: Guest, snapshot: int = -1) -> int:
    """What the tiny guest has counted, in a copy of its disk or of a snapshot."""
    image = guest.change("disksaveas", 0, "copy", "", snapshot)
    source = moved.cloud.info("image", image).findtext("SOURCE")
    read = sh(moved.old.hosts[0], 'qemu-io -r -f qcow2 -c "read -v 512 1" "$0"', source)
    moved.cloud.call("image.delete", image)
    settle(lambda: moved.cloud.find("image", "copy") is not None)
    return int(read.split()[1], 16)


def addresses(xml: str) -> dict:
    devices = ET.fromstring(xml).iterfind("devices/*/target[@dev]/..")
    return {it.find("target").get("dev"): it.find("address").attrib for it in devices}


def test_a_connection_that_the_guest_opened_survives(moved):
    """The security group admits its packets only as replies."""
    moved.outbound.sendall(b"x")
    assert moved.outbound.recv(1) == b"x"


def test_our_rules_have_replaced_the_old_ones(moved):
    for host in moved.old.hosts:
        assert "one-" not in sh(host, "sudo iptables -S; sudo ip6tables -S; sudo ipset list -name")

    def is_open() -> bool:
        with socket.socket() as probe:
            probe.settimeout(3)
            try:
                probe.connect((moved.vms["web"].ip, 81))
            except OSError as error:
                return isinstance(error, ConnectionRefusedError)
        return True

    assert not is_open()
    rules = "RULE=[PROTOCOL=ALL,RULE_TYPE=INBOUND] RULE=[PROTOCOL=ALL,RULE_TYPE=OUTBOUND]"
    moved.cloud.call("secgroup.update", moved.old.group, rules, 0)
    settle(lambda: not is_open())


def test_the_page_migrates_snapshots_and_terminates_a_guest(moved):
    web = guest_of(moved, "web")
    migration, *termination = STEPS["6. Activate"][1].partition("onevm terminate")
    before = web.page()
    moved.administrator.type(migration)
    web.wait()
    assert host_of(web).name == "node2"
    after = web.page()
    assert (after["booted"], after["counter"]) == (before["booted"], before["counter"] + 1)
    assert len(moved.cloud.info("vm", web.vm).findall("SNAPSHOTS/SNAPSHOT")) == 3
    moved.administrator.type("".join(termination))
    moved.cloud.wait_for_vm(web.vm, State.DONE)
    settle(lambda: [it for it in moved.old.hosts if it.path(moved.vms["web"].directory).exists()])


def test_a_guest_on_shared_storage_takes_every_change(moved):
    db, old = guest_of(moved, "db"), moved.vms["db"]
    before, hardware = db.page(), db.shows(bool)
    db.change("attachnic", f"NIC = [NETWORK_ID = {moved.old.network}]")
    db.shows(lambda it: len(it["nics"]) == 2 and "ETH1_IP" in it["context"])
    db.change("detachnic", 1)
    db.change("diskresize", 0, "100")
    db.shows(lambda it: it["disks"]["vda"]["size_mb"] == 100)
    for disk in (0, 1):
        db.change("disksnapshotcreate", disk, "new")
    db.change("disksnapshotdelete", 0, 0)
    db.change("detach", 1)
    db.shows(lambda it: list(it["disks"]) == ["vda"])
    migrate(db, live=True)
    assert db.page()["booted"] == before["booted"]

    data = moved.cloud.info("image", old.spec["DISK"][1]["IMAGE_ID"])
    assert [it.text for it in data.iterfind("SNAPSHOTS/SNAPSHOT/ID")] == ["0", "2"]
    moved.cloud.call("image.snapshotflatten", int(data.findtext("ID")), 0)
    settle(lambda: moved.cloud.info("image", int(data.findtext("ID"))).findtext("STATE") != "1")

    db.act("poweroff", State.POWEROFF)
    db.act("resume", State.RUNNING)
    assert db.page()["boots"] == 2
    after = db.shows(bool)
    assert after["nics"] == hardware["nics"]
    assert after["disks"]["vda"]["path"] == hardware["disks"]["vda"]["path"]
    db.act("terminate-hard", State.DONE)


def test_a_system_snapshot_of_opennebula_is_reverted(moved):
    guest = guest_of(moved, "saved")
    assert boots(moved, guest) == 2
    guest.change("snapshotrevert", 0)
    assert boots(moved, guest) == 1
    guest.change("snapshotcreate", "new")
    guest.act("poweroff-hard", State.POWEROFF)
    guest.act("resume", State.RUNNING)
    guest.change("snapshotrevert", 0)
    for number in (0, 1):
        guest.change("snapshotdelete", number)
    migrate(guest, live=True)
    assert boots(moved, guest) == 1


def test_a_guest_is_suspended_and_stopped_under_its_former_path(moved):
    guest = guest_of(moved, "plain")
    guest.change("attach", "DISK = [TYPE = fs, SIZE = 1, DEV_PREFIX = vd]")
    guest.act("stop", State.STOPPED)
    guest.act("resume", State.RUNNING)
    guest.act("suspend", State.SUSPENDED)
    guest.act("resume", State.RUNNING)
    assert boots(moved, guest) == 1
    assert not list(host_of(guest).path(moved.vms["plain"].directory).glob("disk.0.snap/*"))


def test_a_persistent_disk_returns_to_its_fetched_image(moved):
    guest = guest_of(moved, "own")
    guest.act("terminate-hard", State.DONE)
    image = moved.cloud.info("image", moved.cloud.find("image", "own"))
    file = moved.old.hosts[0].path(image.findtext("SOURCE"))
    assert [it.name for it in file.with_suffix(".snap").iterdir()] == ["0"]
    read = sh(moved.old.hosts[0], 'qemu-io -r -c "read -v 512 1" "$0"', image.findtext("SOURCE"))
    assert (image.findtext("STATE"), read.split()[1]) == (IMAGE_READY, "01")
    moved.cloud.call("image.delete", int(image.findtext("ID")))
    settle(file.exists)
    assert moved.old.front_end.path(image.findtext("SOURCE")).exists()


@pytest.mark.parametrize("name", ["off", "off-pc", "suspended", "stopped", "undeployed"])
def test_a_guest_that_did_not_run_continues_and_goes_back(moved, name):
    guest, old = guest_of(moved, name), moved.vms[name]
    has_memory = guest.state in (State.SUSPENDED, State.STOPPED)
    guest.act("resume", State.RUNNING)
    if not has_memory:
        wait_for_write(host_of(guest), old.domain)
    assert addresses(host_of(guest).virsh("dumpxml", old.domain)) == addresses(old.started_as)
    assert [boots(moved, guest, it) for it in (1, -1)] == [2, 3 if has_memory else 4]
    migrate(guest, live=has_memory)
    guest.act("undeploy-hard", State.UNDEPLOYED)
    guest.act("resume", State.RUNNING)
    guest.act("poweroff-hard", State.POWEROFF)
    guest.change("disksnapshotrevert", 0, 0)
    guest.change("disksnapshotdelete", 0, 0)
    guest.act("resume", State.RUNNING)
    wait_for_write(host_of(guest), old.domain)
    assert boots(moved, guest) == 2
    guest.act("terminate-hard", State.DONE)


def test_a_pending_vm_has_waited_for_its_image(moved):
    Guest(moved.cloud, moved.zone, moved.pending).wait()


def test_the_database_is_consistent(moved):
    assert "Total errors found: 0" in moved.administrator.type("onedb fsck")
