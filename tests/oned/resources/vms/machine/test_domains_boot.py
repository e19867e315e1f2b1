"""A real libvirt validates the domains, and QEMU boots the right disk of each."""

from contextlib import closing
from xml.etree import ElementTree as ET

import pytest

from lab.hostlab import guests
from lab.hostlab.lab import temporary
from lab.processes import wait_until
from oned.resources.vms import bus_addresses
from oned.template import Vector
from tests.oned.resources.support.decisions import ONEADMIN
from tests.oned.resources.support.inventory import Inventory

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

TEMPLATES = {
    "defaults": "DISK=[TYPE=swap, SIZE=1, TARGET=vda] DISK=[IMAGE_ID=0] DISK=[IMAGE_ID=1]",
    "q35": """
        OS=[MACHINE=q35, ARCH=x86_64, SD_DISK_BUS=sata] CPU_MODEL=[MODEL=qemu64]
        DISK=[IMAGE_ID=1, TARGET=hda] DISK=[IMAGE_ID=0] """
    + "DISK=[TYPE=fs, SIZE=1] " * 5,
    "many ports": "OS=[MACHINE=q35] DISK=[IMAGE_ID=1] DISK=[IMAGE_ID=0, DEV_PREFIX=vd] "
    + "DISK=[TYPE=fs, SIZE=1, DEV_PREFIX=vd] " * 14
    + "NIC=[NETWORK_ID=0, MODEL=e1000] " * 3,
    "options": """
        VCPU=2 TOPOLOGY=[CORES=2] CPU_MODEL=[MODEL=host-passthrough] OS=[BOOT="disk1,nic0"]
        FEATURES=[APIC=yes, PAE=yes, LOCALTIME=yes, VIRTIO_BLK_QUEUES=auto, VIRTIO_SCSI_QUEUES=2]
        DISK=[IMAGE_ID=0, TARGET=sdz, READONLY=YES, DISCARD=ignore]
        DISK=[IMAGE_ID=0, DEV_PREFIX=vd, CACHE=writethrough, IO=threads, SERIAL=auto]
        NIC=[NETWORK_ID=0, MODEL=e1000] NIC_DEFAULT=[VIRTIO_QUEUES=auto]
        GRAPHICS=[TYPE=VNC, LISTEN=0.0.0.0, PORT=5901, RANDOM_PASSWD=YES, KEYMAP=de]
        VIDEO=[TYPE=vga, VRAM=4096] INPUT=[TYPE=tablet, BUS=usb]""",
    "spellings": """
        OS=[ARCH=X86_64, MACHINE=Q35, BOOT=""] VCPU=2 TOPOLOGY=[NODE_AFFINITY=-1, CORES=""]
        DISK=[TYPE=fs, SIZE=1M, READONLY=true] DISK=[IMAGE_ID=0, DEV_PREFIX=VD, CACHE=""]
        GRAPHICS=[TYPE=vnc, LISTEN=localhost, PASSWD=longer-than-eight, KEYMAP=EN-GB]
        VIDEO=[VRAM=5M] INPUT=[BUS=ps2] INPUT=[TYPE=keyboard] NIC=[NETWORK_ID=0, MODEL=pcnet]""",
    "tuning": """
        FEATURES=[IOTHREADS=2, GUEST_AGENT=NO] CPU_MODEL=[FEATURES="aes,-sse4.2"] OS=[MACHINE=q35]
        DISK=[TYPE=fs, SIZE=1, READ_IOPS_SEC=50, SIZE_IOPS_SEC=4K]
        DISK=[IMAGE_ID=0, DEV_PREFIX=vd, TOTAL_BYTES_SEC=1M, TOTAL_BYTES_SEC_MAX=2M]
        GRAPHICS=[TYPE=SPICE] VIDEO=[TYPE=qxl, RESOLUTION=1280x720]
        RAW=[DATA="<genid/><devices><watchdog model='i6300esb'/></devices>"]""",
    "hyper-v": """
        FEATURES=[HYPERV=YES] VIDEO=[TYPE=virtio, IOMMU=YES, ATS=YES] OS=[MACHINE=q35]
        DISK=[IMAGE_ID=1] DISK=[IMAGE_ID=0]""",
    "32 bits": """
        OS=[ARCH=i686] FEATURES=[ACPI=false] VIDEO=[TYPE=none, VRAM=1M]
        DISK=[IMAGE_ID=1] DISK=[IMAGE_ID=0, DEV_PREFIX=hd] NIC=[NETWORK_ID=0, MODEL=ne2k_pci]""",
}


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with temporary(tmp_path_factory.mktemp("lab"), 1) as made:
        yield made


@pytest.mark.parametrize("name", TEMPLATES)
def test_the_second_disk_boots(lab, name):
    with closing(Inventory("raw")) as zone:
        vm = zone.vm(f"{TEMPLATES[name]} NIC=[NETWORK_ID=0] CONTEXT=[NETWORK=YES]", ONEADMIN)
        boot = zone.work(vm)
    (host,), image, directory = lab.hosts, lab.share(guests.tiny()), boot["machine"]["directory"]
    host.run("mkdir", "-p", directory)
    for number in range(len(vm.spec.vectors("DISK")) + 1):
        host.run("cp", image, f"{directory}/disk.{number}")
    host.path("/var/tmp/domain.xml").write_text(boot["xml"])
    host.virsh("create", "--validate", "/var/tmp/domain.xml")
    try:
        wait_until(lambda: guests.tiny_boots(host.path(f"{directory}/disk.1")) == 1, "booted")
    finally:
        host.virsh("destroy", boot["machine"]["domain"])


@pytest.mark.parametrize("machine", ["pc", "q35"])
@pytest.mark.parametrize(
    "devices",
    [
        "DISK=[IMAGE_ID=0, TARGET=vdb] DISK=[IMAGE_ID=0, TARGET=vda] GRAPHICS=[TYPE=vnc]",
        "DISK=[IMAGE_ID=0, TARGET=sdc] DISK=[IMAGE_ID=0, TARGET=vda] INPUT=[BUS=virtio]",
        "FEATURES=[GUEST_AGENT=NO] VIDEO=[TYPE=none] NIC=[NETWORK_ID=0, MODEL=e1000e]",
        "VIDEO=[TYPE=virtio] NIC=[NETWORK_ID=0, MODEL=e1000] DISK=[IMAGE_ID=0, TARGET=vda]",
        "OS=[SD_DISK_BUS=sata] DISK=[IMAGE_ID=0, TARGET=sdb] DISK=[IMAGE_ID=0, TARGET=vda]",
    ],
)
def test_storing_the_addresses_of_a_legacy_vm_moves_no_device(lab, machine, devices):
    with closing(Inventory()) as zone:
        vm = zone.vm(f"{devices} NIC=[NETWORK_ID=0] CONTEXT=[NETWORK=YES]")
        system = {**vm.spec.vector("OS"), "MACHINE": machine}
        del system["HARDWARE_VERSION"]
        vm.spec.set("OS", Vector(system))
        before = zone.work(vm)["xml"]
        bus_addresses.store(vm, bus_addresses.current(vm))
        after = zone.work(vm)["xml"]
    assert 'type="pci"' not in before
    assert ('type="pci"' in after) == (machine == "pc" or "e1000]" not in devices)
    assert placed(lab.hosts[0], before) <= placed(lab.hosts[0], after)


def placed(host, xml) -> set[str]:
    """The devices of a domain, after libvirt has given each an address."""
    host.path("/var/tmp/domain.xml").write_text(xml)
    found = host.virsh("--quiet", "define /var/tmp/domain.xml; dumpxml one-0; undefine one-0")
    devices = ET.fromstring(found).iterfind("devices/*")
    return {" ".join(ET.tostring(device, "unicode").split()) for device in devices}
