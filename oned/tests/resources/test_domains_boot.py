"""A real libvirt validates the domains, and QEMU boots the right disk of each."""

from contextlib import closing

import pytest
from inventory import Inventory

from lab.hostlab import guests
from lab.hostlab.lab import temporary
from lab.processes import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

TEMPLATES = {
    "defaults": "DISK=[TYPE=swap, SIZE=1, TARGET=vda] DISK=[IMAGE=linux] DISK=[IMAGE=cd]",
    "q35": """
        OS=[MACHINE=q35, ARCH=x86_64, SD_DISK_BUS=sata] CPU_MODEL=[MODEL=qemu64]
        DISK=[IMAGE=cd, TARGET=hda] DISK=[IMAGE=linux] """
    + "DISK=[TYPE=fs, SIZE=1] " * 5,
    "options": """
        VCPU=2 TOPOLOGY=[CORES=2] CPU_MODEL=[MODEL=host-passthrough] OS=[BOOT="disk1,nic0"]
        FEATURES=[APIC=yes, PAE=yes, LOCALTIME=yes, VIRTIO_BLK_QUEUES=auto, VIRTIO_SCSI_QUEUES=2]
        DISK=[IMAGE=linux, TARGET=sdz, READONLY=YES, DISCARD=ignore]
        DISK=[IMAGE=linux, DEV_PREFIX=vd, CACHE=writethrough, IO=threads, SERIAL=auto]
        NIC=[NETWORK_ID=0, MODEL=e1000] NIC_DEFAULT=[VIRTIO_QUEUES=auto]
        GRAPHICS=[TYPE=VNC, LISTEN=0.0.0.0, PORT=5901, RANDOM_PASSWD=YES, KEYMAP=de]
        VIDEO=[TYPE=vga, VRAM=4096] INPUT=[TYPE=tablet, BUS=usb]""",
    "spellings": """
        OS=[ARCH=X86_64, MACHINE=Q35, BOOT=""] VCPU=2 TOPOLOGY=[NODE_AFFINITY=-1, CORES=""]
        DISK=[TYPE=fs, SIZE=1M, READONLY=true] DISK=[IMAGE=linux, DEV_PREFIX=VD, CACHE=""]
        GRAPHICS=[TYPE=vnc, LISTEN=localhost, PASSWD=longer-than-eight, KEYMAP=EN-GB]
        VIDEO=[VRAM=5M] INPUT=[BUS=ps2] INPUT=[TYPE=keyboard] NIC=[NETWORK_ID=0, MODEL=pcnet]""",
    "32 bits": """
        OS=[ARCH=i686] FEATURES=[ACPI=false] VIDEO=[TYPE=none, VRAM=1M]
        DISK=[IMAGE=cd] DISK=[IMAGE=linux, DEV_PREFIX=hd] NIC=[NETWORK_ID=0, MODEL=ne2k_pci]""",
}


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with temporary(tmp_path_factory.mktemp("lab"), 1) as made:
        yield made


@pytest.mark.parametrize("name", TEMPLATES)
def test_the_second_disk_boots(lab, name):
    with closing(Inventory("raw")) as zone:
        vm = zone.vm(f"{TEMPLATES[name]} NIC=[NETWORK_ID=0] CONTEXT=[NETWORK=YES]")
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
