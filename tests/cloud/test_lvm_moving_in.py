"""VMs that OpenNebula left on LVM are adopted without a restart, and then used."""

import re
from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from lab.cloudlab.cloud import settle
from lab.hostlab import full_hosts
from lab.hostlab.lab import Lab
from lab.hostlab.lvm import STEPS, San
from oned.model.vm_states import State
from tests.cloud import lvm_cloud
from tests.cloud.every_operation import SECONDS, Marked
from tests.cloud.lvm_cloud import MARKER_OFFSET, check_placement, terminate, volumes_of
from tests.cloud.moving import Administrator
from tests.cloud.old_lvm_cloud import LvmCloud, LvmVm

pytestmark = [pytest.mark.integration, pytest.mark.timeout(3600)]

CHECK = "onezone activate 0 --check --front-end old"
STATE = """
vgs --noheadings -o vg_name,vg_seqno; dmsetup table | sort; virsh list
find /var/lib/one/datastores -printf '%p %l %s %T@\\n' | sort
"""


def create_vms(old: LvmCloud) -> dict[str, LvmVm]:
    (san, clones), copies = old.lvm, old.thick[1]
    base, thick, thin = (old.add_image(f"os-{it}", it) for it in (san, old.thick[0], old.thin[0]))
    vms = {"thick": LvmVm(old, 1, copies, [thick])}
    vms["thick"].add_volatile()
    first = vms["thick"].spec["DISK"][0]  # as version 5 wrote it
    first["TM_MAD"] = "fs_lvm"
    del first["FORMAT"], first["DISK_TYPE"]

    vms["thin"] = LvmVm(old, 0, copies, [thin])
    vms["thin"].snapshot(0, "_s0", 2)
    vms["thin"].snapshot(0, "_one_backup_0", 3)

    own, cd = old.add_image("own", san, persistent=True), old.add_image("cd", san, type="CDROM")
    vms["lvm"] = LvmVm(old, 1, clones, [base, own, cd])
    vms["lvm"].add_volatile()
    vms["lvm"].snapshot(0, "_one_s0", 2)
    vms["lvm"].snapshot(1, "_s0", 3)

    kept = old.add_image("kept", old.thick[0], persistent=True)
    vms["off"] = LvmVm(old, 1, copies, [kept], "POWEROFF")
    vms["suspended"] = LvmVm(old, 0, copies, [thin], "SUSPENDED")
    vms["stopped"] = LvmVm(old, 1, clones, [base], "STOPPED")
    vms["undeployed"] = LvmVm(old, 1, copies, [thick], "UNDEPLOYED")
    return {name: it.finish() for name, it in vms.items()}


@pytest.fixture(scope="module")
def lab(san: San) -> Iterator[Lab]:
    with lvm_cloud.cleared(san) as lab:
        yield lab


@pytest.fixture(scope="module")
def imported(
    lab: Lab, san: San, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[SimpleNamespace]:
    old = LvmCloud(lab, san)
    vms = create_vms(old)
    old.write_database()
    administrator = Administrator(old, tmp_path_factory.mktemp("administrator"))
    with administrator.inactive_zone() as (zone, cloud):
        zone.configure(lambda _: lvm_cloud.TIMEOUTS)
        leader = zone.local.servers[zone.leader()[0]].endpoint  # A follower waits only 90 s.
        administrator.environment |= {"ONE_XMLRPC": leader, "ONE_XMLRPC_TIMEOUT": "600"}
        guests = {name: Marked(cloud, zone, it.oid, State[it.state]) for name, it in vms.items()}
        yield SimpleNamespace(**locals())


def test_the_check_names_what_to_fix_and_leaves_the_way_back_open(imported, lab) -> None:
    first, second = lab.hosts
    vms, type_ = imported.vms, imported.administrator.type
    before = [it.run("bash", "-ec", STATE, user="root") for it in lab.hosts]

    second.run("rm", "/etc/sudoers.d/oneadmin-lvm", user="root")
    assert f"{second.address} cannot use LVM" in type_(CHECK, fails=True)
    full_hosts.follow(second, STEPS)

    # As after a reboot, and after a migration that OpenNebula did not finish.
    strays = (vms[it].volumes[0] for it in ("thick", "undeployed"))
    first.run("lvchange", "-ay", *strays, user="root")
    second.run("lvchange", "-K", "-ay", vms["thin"].volumes[0], user="root")
    refusal = type_("onezone activate 0 --front-end old", fails=True)
    commands = re.findall(r"^ *(\S+) has .* Run there: (.*)", refusal, re.MULTILINE)
    assert [name for name, _ in commands] == [first.address, second.address], refusal
    for name, command in commands:
        lab.host(name).run("bash", "-ec", command)

    assert "can be activated" in type_(CHECK)
    assert [it.run("bash", "-ec", STATE, user="root") for it in lab.hosts] == before


@pytest.fixture(scope="module")
def guests(imported, lab: Lab, san: San) -> dict[str, Marked]:
    runs = lab.runs()
    assert "Zone 0 is active" in imported.administrator.step("6. Activate")
    assert lab.runs() == runs, "no guest was stopped or paused"
    assert not [it for it in san.volumes() if "_backup" in it]
    assert not [it for host in lab.hosts for it in host.read("/var/lib/one/*/*/*/.host")]
    return imported.guests


@pytest.mark.parametrize(("name", "marker"), [("thick", 1), ("thin", 3), ("lvm", 3)])
def test_a_running_guest_moves_on(guests, san: San, name: str, marker: int) -> None:
    guest = guests[name]
    guest.check(marker)
    check_placement(san, guest)
    guest.migrate(live=True)
    guest.change("diskresize", 0, "8")
    check_placement(san, guest)


@pytest.mark.parametrize(("name", "disk", "marker"), [("thin", 0, 1), ("lvm", 0, 1), ("lvm", 1, 2)])
def test_old_snapshots_can_be_used(guests, san: San, name, disk, marker) -> None:
    guest = guests[name]
    if guest.state is State.RUNNING:
        guest.act("poweroff-hard", State.POWEROFF)
    guest.change("disksnapshotrevert", disk, 0)
    assert san.read(volumes_of(guest)[disk], MARKER_OFFSET, 512)[0] == marker


@pytest.mark.parametrize("name", ["off", "suspended", "stopped", "undeployed"])
def test_a_vm_resumes(guests, imported, san: San, name: str) -> None:
    guest = guests[name]
    check_placement(san, guest)
    guest.act("resume", State.RUNNING)
    guest.check(1)
    check_placement(san, guest)
    volume = imported.vms[name].volumes[0]
    settle(lambda: san.read(volume, 512, 512, guest.host)[0] == 0)
    assert san.read(volume, 512, 512, guest.host)[0] == 1, "a saved guest does not boot again"


def test_nothing_is_left(guests, imported, lab: Lab, san: San) -> None:
    cloud = imported.cloud
    marker = max(guests["off"].mark() for _ in range(2))  # Its disk began with the first.
    for guest in guests.values():
        terminate(san, guest)
    kept = cloud.info("image", cloud.find("image", "kept")).findtext("SOURCE")
    saved = lab.hosts[0].run("od", "-An", "-tu1", f"-j{MARKER_OFFSET}", "-N1", kept)
    assert int(saved) == marker
    for image in cloud.pool("image"):
        cloud.call("image.delete", int(image.findtext("ID")))
    settle(lambda: cloud.pool("image"), SECONDS)
    assert (san.volumes(), *map(san.active, lab.hosts)) == ({}, [], [])
