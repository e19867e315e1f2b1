"""Linux guests that OpenNebula started on local and shared datastores serve while they move in."""

import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from lab.cloudlab import gates, writers
from lab.cloudlab.cloud import settle
from lab.cloudlab.servers import Fault
from lab.hostlab import guests
from oned.model.vm_states import State
from tests.cloud.moving import STEPS, Administrator, guest_of, host_of, migrate, watched
from tests.cloud.old_cloud import OldCloud, sh

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1500)]


def populate(old: OldCloud, echo_port: int) -> dict:
    nas, shared = old.shared_datastores()
    echo = f"{writers.SCRIPT}nc {old.lab.address(1)} {echo_port} -e cat &"
    data = old.image("data", guests.tiny(), nas, type="DATABLOCK", persistent=True)
    db = [old.image("db", guests.linux(), nas), data]
    vms = {
        "web": old.boot("web", 0, [old.image("linux", guests.linux())], script=echo),
        "db": old.boot("db", 1, db, datastore=shared, machine="pc", script=writers.SCRIPT),
    }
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
        old.write_database()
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
                settle(lambda: zone.local.leader() is None)
            assert "Zone 0 is active" in activation.result()
        zone.heal()
        assert "has not been adopted" in refusal
        assert len(lab.runs()) == len(vms)
        yield SimpleNamespace(**locals())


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
    writers.check_linux(moved.vms["web"].ip)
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
    writers.check_linux(old.ip)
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


def test_the_database_is_consistent(moved):
    assert "Total errors found: 0" in moved.administrator.type("onedb fsck")
