"""A VM that was changed while it ran keeps those changes, however it moves afterwards."""

import subprocess
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest

from lab.cloudlab.cloud import NAME, Cloud, settle, vm_template
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from lab.hostlab.lab import Host
from oned.model.vm_states import State

pytestmark = [pytest.mark.integration, pytest.mark.timeout(500)]

ROOM = "VCPU = 2 VCPU_MAX = 8 MEMORY_MAX = 512 MEMORY_RESIZE_MODE = HOTPLUG GRAPHICS = [TYPE = VNC]"
MACHINES = {
    "ssh": "OS = [MACHINE = pc]",
    "shared": "OS = [MACHINE = q35] TOPOLOGY = [SOCKETS = 1, CORES = 2] FEATURES = [IOTHREADS = 2]",
}


def home(guest: Guest) -> Host:
    name = guest.cloud.info("vm", guest.vm).findtext("HISTORY_RECORDS/HISTORY[last()]/HOSTNAME")
    return next(host for host in guest.cloud.lab.hosts if host.address == name)


def other_host(guest: Guest) -> int:
    return guest.cloud.host_id(
        next(it for it in guest.cloud.lab.hosts if it.name != home(guest).name)
    )


def hardware(guest: Guest) -> dict[str, object]:
    """What libvirt says about the running guest."""
    host, name = home(guest), f"one-{guest.vm}"
    domain = ET.fromstring(host.virsh("dumpxml", name))
    return {
        "vcpus": int(domain.find("vcpu").get("current")),
        "memory_mb": int(domain.findtext("memory")) >> 10,
        "disk_mb": int(host.virsh("domblkinfo", name, "vda").split()[1]) >> 20,
        "shares": domain.findtext("cputune/shares"),
        "addresses": {
            device.find("target").get("dev"): device.find("address").attrib
            for tag in ("disk", "interface")
            for device in domain.iterfind(f"devices/{tag}")
        },
    }


@pytest.mark.parametrize("storage", MACHINES)
def test_changes_survive_each_move(
    cloud: Cloud, zone: Servers, tmp_path: Path, storage: str
) -> None:
    file = tmp_path / "tiny.qcow2"
    subprocess.run(["qemu-img", "convert", "-O", "qcow2", guests.tiny(), file], check=True)
    template = f"{vm_template(cloud.import_image('qcow2', file))} {ROOM} {MACHINES[storage]}"
    datastore = cloud.system_datastore(storage, storage)
    guest = Guest.boot(cloud, zone, template, datastore)
    settle(
        lambda: (
            storage == "shared" and cloud.info("datastore", datastore).findtext("TOTAL_MB") == "0"
        )
    )
    guest.change("resize", "CPU = 0.2 VCPU = 4 MEMORY = 144")
    guest.change("updateconf", "CONTEXT=[ROLE=db] VIDEO=[TYPE=virtio] FEATURES=[IOTHREADS=1]", 1)
    guest.change("attach", "DISK = [TYPE = fs, SIZE = 2, FORMAT = qcow2, TARGET = sdb]")
    guest.change("attachnic", f"NIC = [NETWORK = {NAME}, MODEL = virtio]")
    guest.change("disksnapshotcreate", 0, "small")
    guest.change("diskresize", 0, "5")
    changed = hardware(guest)
    assert (changed["vcpus"], changed["memory_mb"], changed["disk_mb"]) == (4, 144, 5)

    with guest.leader_killed("send", Moment.AFTER):
        guest.begin("resched", State.RUNNING)
    assert (home(guest).name, hardware(guest)) == (cloud.lab.hosts[0].name, changed)

    guest.change("snapshotcreate", "")
    guest.change("migrate", other_host(guest), False)
    assert hardware(guest) == changed

    for action, state in (("stop", State.STOPPED), ("undeploy-hard", State.UNDEPLOYED)):
        target = other_host(guest)
        guest.act(action, state)
        guest.state = State.RUNNING
        guest.change("deploy", target, False, datastore)
        assert hardware(guest) == changed

    guest.change("snapshotrevert", 0)
    guest.change("snapshotdelete", 0)
    guest.change("migrate", other_host(guest), True)
    assert hardware(guest) == changed
    guest.change("resize", "VCPU = 6")
    assert hardware(guest)["vcpus"] == 6


def test_a_snapshot_that_could_not_be_loaded_is_not_kept(cloud: Cloud, zone: Servers) -> None:
    disk = "DISK = [TYPE = fs, SIZE = 2, FORMAT = qcow2, TARGET = {}]"
    guest = Guest.boot(cloud, zone, f"CPU = 0.05 MEMORY = 16 {disk.format('vdb')}")
    guest.change("attach", disk.format("vda"))
    if cloud.lab.hosts[1].debian > 12:  # Its libvirt tells QEMU which disk gets the memory.
        guest.change("snapshotrevert", guest.change("snapshotcreate", ""))
        return
    guest.error = "Suspend and resume the VM"
    guest.change("snapshotcreate", "")
    assert cloud.info("vm", guest.vm).find("TEMPLATE/SNAPSHOT") is None

    guest.error = ""
    guest.change("update", "", 0)
    guest.act("suspend", State.SUSPENDED)
    guest.act("resume", State.RUNNING)
    guest.change("snapshotrevert", guest.change("snapshotcreate", ""))
