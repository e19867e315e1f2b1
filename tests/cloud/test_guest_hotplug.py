"""A Linux guest sees disks and NICs come and go, while leaders die."""

from base64 import b64encode
from typing import Any

import pytest
from lxml import etree

from lab.cloudlab.cloud import DATASTORES, NAME, RECOVER, Cloud, settle, vm_template
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from oned.cli.programs.onevm.sections import SECTIONS
from oned.model.vm_states import State
from tests.cloud.old_hosts import also_on_old_hosts

pytestmark = [pytest.mark.integration, pytest.mark.timeout(500)]

NIC = f"NIC = [NETWORK = {NAME}]"
START_SCRIPT = b"""#!/bin/sh
cat >/www/cgi-bin/write <<'END'
#!/bin/sh
echo "from the guest" | dd of="/dev/$QUERY_STRING" conv=fsync
printf 'Content-Type: application/json\\r\\n\\r\\n{"status": %s}' $?
END
chmod +x /www/cgi-bin/write
"""


def sees(guest: Guest, *, sizes: set[int], nics: int) -> dict[str, Any]:
    """Wait until the guest has extra disks of these sizes, and the NICs that the API shows."""
    macs = {mac.text for mac in guest.cloud.info("vm", guest.vm).iterfind("TEMPLATE/NIC/MAC")}
    assert len(macs) == nics

    def matches(found: dict[str, Any]) -> bool:
        extra = {disk["size_mb"] for disk in found["disks"].values() if disk["size_mb"] < 10}
        in_context = {mac for key, mac in found["context"].items() if key.endswith("_MAC")}
        return (extra, set(found["nics"]), in_context) == (sizes, macs, macs)

    return guest.shows(matches)


def files(guest: Guest) -> list[str]:
    directory = guest.cloud.lab.hosts[1].path(f"{DATASTORES}/0/{guest.vm}")
    return sorted(file.name for file in directory.glob("disk.*"))


def boot(cloud: Cloud, zone: Servers, machine: str) -> Guest:
    template = f"""
        CPU = 0.1
        MEMORY = {guests.LINUX_MEMORY_MB}
        OS = [MACHINE = {machine}]
        DISK = [IMAGE_ID = {cloud.import_image("linux", guests.linux())}]
        {NIC}
        CONTEXT = [
            NETWORK = YES, PASSWORD = secret,
            START_SCRIPT_BASE64 = "{b64encode(START_SCRIPT).decode()}"]
    """
    guest = Guest.boot(cloud, zone, template)
    guest.page()
    return guest


def volatile(size_mb: int, prefix: str) -> str:
    return f"DISK = [TYPE = fs, SIZE = {size_mb}, DEV_PREFIX = {prefix}]"


def slots(details: dict[str, Any]) -> dict[str | int, str]:
    """The PCI path of each NIC by MAC, and of each disk by size."""
    devices = details["nics"] | {disk["size_mb"]: disk for disk in details["disks"].values()}
    return {key: device["path"].partition("/virtio")[0] for key, device in devices.items()}


def test_each_operation_survives_the_leader(cloud: Cloud, zone: Servers) -> None:
    image = cloud.import_image("data", guests.tiny(), "PERSISTENT = YES")
    guest, disk = boot(cloud, zone, "pc"), f"DISK = [IMAGE_ID = {image}]"

    with guest.leader_killed("plug", Moment.DURING):
        guest.call("attach", disk)
    with guest.leader_killed("plug", Moment.AFTER):
        guest.call("attachnic", NIC)
    assert sees(guest, sizes={1}, nics=2)["context"]["PASSWORD"] == "secret"
    assert guests.page(cloud.address(guest.vm), "/cgi-bin/write?vdb") == {"status": 0}

    with guest.leader_killed("unplug", Moment.AFTER):
        guest.call("detach", 2)
    with guest.leader_killed("unplug", Moment.DURING):
        guest.call("detachnic", 1)
    sees(guest, sizes=set(), nics=1)
    assert guests.page(cloud.address(guest.vm))["boots"] == 1

    guest.act("poweroff-hard", State.POWEROFF)
    with guest.leader_killed("create-disk", Moment.BEFORE):
        guest.call("attach", disk)
    assert files(guest) == ["disk.0", "disk.1", "disk.2"]
    with guest.leader_killed("save-disk", Moment.AFTER):
        guest.call("detach", 2)
    assert files(guest) == ["disk.0", "disk.1"]
    assert cloud.image_file(image).read_bytes().startswith(b"from the guest")
    assert cloud.info("image", image).findtext("RUNNING_VMS") == "0"
    assert cloud.pool("vn")[0].findtext("USED_LEASES") == "1"


@pytest.mark.parametrize("machine", ["pc", "q35"])
def test_devices_keep_their_addresses(cloud: Cloud, zone: Servers, machine: str) -> None:
    guest = boot(cloud, zone, machine)
    for size, prefix in enumerate(("vd", "sd", "vd", "sd"), 2):
        guest.change("attach", volatile(size, prefix))
    guest.change("attachnic", NIC)
    guest.change("attachnic", NIC)
    sees(guest, sizes={2, 3, 4, 5}, nics=3)
    for method, number in (("detach", 2), ("detach", 3), ("detachnic", 1)):
        guest.change(method, number)
    before = slots(sees(guest, sizes={4, 5}, nics=2))

    guest.act("poweroff-hard", State.POWEROFF)
    guest.change("attach", volatile(6, "vd"))
    guest.change("attachnic", NIC)
    guest.act("resume", State.RUNNING)
    assert before.items() < slots(sees(guest, sizes={4, 5, 6}, nics=3)).items()


def test_a_guest_that_ignores_the_request_keeps_its_disk(cloud: Cloud, zone: Servers) -> None:
    host, image = cloud.lab.hosts[1], cloud.import_image("tiny", guests.tiny())
    template = f"CPU = 0.1 MEMORY = {guests.TINY_MEMORY_MB} DISK = [IMAGE_ID = {image}]"
    guest = Guest(cloud, zone, cloud.deploy(template, host))
    host.run("touch", f"{DATASTORES}/0/{guest.vm}/disk.1")  # as a failed deletion leaves it
    guest.change("attach", volatile(2, "vd"))
    assert host.path(f"{DATASTORES}/0/{guest.vm}/disk.1").stat().st_size == 2 << 20

    cloud.call("vm.detach", guest.vm, 1)
    settle(lambda: "release vdb" not in cloud.call("vm.operations", guest.vm))
    section = next(each for each in SECTIONS if each.each == "OPERATION")
    (operation,) = etree.fromstring(cloud.call(section.method.removeprefix("one."), guest.vm))
    shown = {name: value(operation) for name, value in section.facts}
    assert (shown["OPERATION"], shown["STEP"]) == ("disk-detach", "unplug")
    assert shown["PROGRESS"] == "Waiting for the guest to release vdb"
    cloud.call("vm.recover", guest.vm, RECOVER["success"])
    cloud.wait_for_vm(guest.vm, State.RUNNING)
    assert len(cloud.info("vm", guest.vm).findall("TEMPLATE/DISK")) == 2
    assert "disk.1" in files(guest)
    assert "vdb" in host.virsh("domblklist", f"one-{guest.vm}")


@pytest.mark.parametrize("tm_mad", ["ssh", "shared"])
@also_on_old_hosts
def test_attached_devices_migrate(cloud: Cloud, zone: Servers, tm_mad: str) -> None:
    (target, source), datastore = cloud.lab.hosts, cloud.system_datastore(tm_mad, tm_mad)
    if tm_mad == "shared":
        settle(lambda: cloud.info("datastore", datastore).findtext("TOTAL_MB") == "0")
    template = vm_template(cloud.import_image("tiny", guests.tiny()))
    guest = Guest(cloud, zone, cloud.deploy(template, source, datastore))
    guest.change("attach", volatile(2, "sd"))
    guest.change("attachnic", NIC)
    cloud.call("vm.migrate", guest.vm, cloud.host_id(target), True)
    cloud.wait_for_vm(guest.vm, State.RUNNING)
    assert "sda" in target.virsh("domblklist", f"one-{guest.vm}")
    guest.change("detach", 2)
    assert "sda" not in target.virsh("domblklist", f"one-{guest.vm}")
    assert not target.path(f"{DATASTORES}/{datastore}/{guest.vm}/disk.2").exists()
