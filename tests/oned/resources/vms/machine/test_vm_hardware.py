"""Firmware, devices and tuning in the domain XML, which libvirt's own schema validates."""

import pytest
from lxml import etree

from oned.config import parse_config
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.hosts import Host
from oned.resources.vms.machine import firmware
from oned.resources.vms.model import Vm
from oned.template import Vector
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.domain_schema import schema

VIRTIO = "IMAGE_ID=0, DEV_PREFIX=vd"
OVMF = "/usr/share/OVMF/OVMF_CODE_4M.secboot.fd"


def raw(xml: str) -> str:
    return f'RAW=[TYPE=kvm, DATA="{xml}"]'


BUILT = {
    "OS=[FIRMWARE=uefi]": {
        "os/@firmware": "efi",
        "os//@enabled": "no no",
        "os[loader]/nvram/text()": "/var/lib/one/datastores/0/0/nvram",
        "//@machine": "q35",
    },
    "OS=[FIRMWARE=UEFI, FIRMWARE_SECURE=true]": {
        "os//@enabled | //@secure": "yes yes yes",
        "//smm/@state": "on",
        "//@machine": "q35",
        "os/nvram/text()": "/var/lib/one/datastores/0/0/nvram.secure",
    },
    f"OS=[FIRMWARE={OVMF}]": {"os/loader/text()": OVMF, "//smm/@state": "on"},
    "OS=[FIRMWARE_SECURE=YES] TPM=NO": {"//nvram | //smm | //tpm": ""},
    "TPM=[MODEL=TPM-CRB]": {"//tpm/@model": "tpm-crb"},
    "FEATURES=[HYPERV=yes]": {"//@retries": "8191", "//timer[@present='yes']/@name": "hypervclock"},
    "FEATURES=[HYPERV=yes] HYPERV_OPTIONS=\"<relaxed state='off'/>\"": {"//hyperv//@state": "off"},
    'CPU_MODEL=[FEATURES="AES, -vmx"]': {"cpu/feature/@*": "require aes disable vmx"},
    "VCPU=8 TOPOLOGY=[SOCKETS=2, CORES=2, THREADS=2]": {"//topology/@*": "2 2 2"},
    f"DISK=[{VIRTIO}, READ_BYTES_SEC=1M, READ_BYTES_SEC_MAX=2M, TOTAL_BYTES_SEC=0]": {
        "//iotune/*/text()": "1048576 2097152"
    },
    f"FEATURES=[IOTHREADS=3] DISK=[{VIRTIO}, IOTHREAD=2] DISK=[{VIRTIO}] DISK=[IMAGE_ID=0]": {
        "iothreads/text() | //@iothread": "3 2 2 3"
    },
    "VIDEO=[TYPE=virtio, RESOLUTION=1920X1080, IOMMU=yes]": {"//video//@*": "on virtio 1920 1080"},
    "GRAPHICS=[TYPE=spice] VIDEO=[TYPE=qxl] FEATURES=[GUEST_AGENT=NO]": {
        "//channel/@type": "spicevmc",
        "//controller[@type='virtio-serial']//@slot": "30",
    },
    "OS=[ARCH=arm64] FEATURES=[GIC=3] GRAPHICS=[TYPE=vnc] DISK=[IMAGE_ID=1] CONTEXT=[A=b]": {
        "os/@firmware | os/type/@*": "efi aarch64 virt",
        "//disk/target/@bus | //input/@bus": "scsi scsi usb usb",
        "//gic/@version | pm": "3",
        "cpu/@mode": "host-passthrough",
    },
    "FEATURES=[HYPERV=YES, LOCALTIME=YES]"
    + raw(
        "<features><hyperv><ipi state='off'/></hyperv></features>"
        "<clock offset='utc'><timer name='hpet' present='yes'/></clock>"
    ): {"//ipi/@state": "off", "clock/@offset | //timer[@name='hpet']/@present": "localtime yes"},
    raw("<cpu mode='host-passthrough'/>"): {"cpu/@mode | cpu/model": "host-passthrough"},
    raw("<qemu:commandline><qemu:arg value='-a'/><qemu:arg value='b'/></qemu:commandline>"): {
        "//@value": "-a b"
    },
    raw(
        "<devices><serial type='null'><target port='0'/></serial><watchdog model='i6300esb'/>"
        "<memballoon model='virtio' autodeflate='on'/></devices>"
    ): {"//serial/@type": "null", "//memballoon//@slot | //watchdog//@slot": "4 30"},
}

REFUSED = {
    "OS=[FIRMWARE=/etc/shadow]": "FIRMWARE must be BIOS, UEFI or",
    "OS=[FIRMWARE=/usr/share/edk2/../OVMF_CODE.fd]": "FIRMWARE must be BIOS, UEFI or",
    "OS=[FIRMWARE=UEFI, FIRMWARE_SECURE=YES, MACHINE=pc]": "needs OS/MACHINE = q35",
    "OS=[FIRMWARE=UEFI, FIRMWARE_FORMAT=qcow2]": "FIRMWARE_FORMAT other than raw",
    "OS=[FIRMWARE=UEFI] FEATURES=[ACPI=NO]": "UEFI needs FEATURES/ACPI",
    "OS=[ARCH=aarch64, MACHINE=q35]": "must be virt",
    "OS=[ARCH=aarch64, FIRMWARE=BIOS]": "has no BIOS",
    "OS=[ARCH=aarch64] FEATURES=[HYPERV=YES]": "only for x86",
    "OS=[ARCH=aarch64] CPU_MODEL=[MODEL=Haswell]": "needs OS/ARCH = x86_64",
    "FEATURES=[GIC=3]": "needs OS/ARCH = aarch64",
    "TPM=[VERSION=2]": "TPM needs a MODEL",
    "TPM=YES": "TPM must be a vector",
    "VIDEO=[TYPE=cirrus, RESOLUTION=800x600]": "RESOLUTION needs TYPE",
    'HYPERV_OPTIONS="</hyperv><devices/><hyperv>"': "well-formed",
    'HYPERV_OPTIONS="<vapic><disk/></vapic>"': "no <disk> in <hyperv>",
    f"DISK=[{VIRTIO}, IOTHREAD=1]": "needs as many FEATURES/IOTHREADS",
    f"DISK=[{VIRTIO}, TOTAL_IOPS_SEC=9, READ_IOPS_SEC=9]": "cannot be combined",
    f"DISK=[{VIRTIO}, TOTAL_IOPS_SEC_MAX=9]": "needs TOTAL_IOPS_SEC",
    f"DISK=[{VIRTIO}, TOTAL_IOPS_SEC=9, TOTAL_IOPS_SEC_MAX=8]": "at least TOTAL_IOPS_SEC",
    f"DISK=[{VIRTIO}, SIZE_IOPS_SEC=4K]": "SIZE_IOPS_SEC needs",
    raw("text"): "XML elements",
    raw("<!DOCTYPE a><a/>"): "well-formed",
    raw("<uuid>1</uuid>"): "which the server sets",
    raw("<devices><seriel/></devices>"): "no <seriel> in <devices>",
    raw("<pm/>" * 513): "at most 512 elements",
    'RAW=[TYPE=lxc, DATA="<pm/>"]': "TYPE must be one of kvm",
}


def find(zone, vm, path) -> str:
    domain = etree.fromstring(zone.work(vm, vm_mad="kvm")["xml"])
    schema().assertValid(domain)
    return " ".join(domain.xpath(path))


def update(zone, noun, text, caller=ONEADMIN):
    zone(caller, f"one.{noun}.update", 0, TemplateArgument.parse(text), 1)


def deployed(zone, text="") -> Vm:
    oid = zone.vm(text, ONEADMIN).oid
    zone(ONEADMIN, "one.vm.deploy", oid, 0, False, -1, "")
    return Vm.load(zone, oid)


@pytest.mark.parametrize("text", BUILT, ids=lambda text: text[:50])
def test_the_domain_has_what_the_template_asks_for(inventory, text):
    vm = inventory.vm(text, ONEADMIN)
    assert {path: find(inventory, vm, path) for path in BUILT[text]} == BUILT[text]


def test_a_machine_that_cannot_start_is_refused(inventory):
    for text, reason in REFUSED.items():
        with pytest.raises(Failure, match=reason):
            inventory.vm(text, ONEADMIN)


def test_a_list_of_restrictions_written_for_0_2_also_covers_raw_xml(inventory):
    inventory.config = parse_config("VM_RESTRICTED_ATTR = EMULATOR")
    with pytest.raises(Failure, match="restricted attribute RAW/DATA"):
        inventory.vm(raw("<pm/>"))


def test_raw_xml_and_limits_are_for_oneadmin(inventory):
    for text in (raw("<pm/>"), f"DISK=[{VIRTIO}, TOTAL_IOPS_SEC=0]"):
        with pytest.raises(Failure, match="restricted"):
            inventory.vm(text)
    given = TemplateArgument.parse(raw("<pm/>"))
    with pytest.raises(Failure, match="restricted"):
        inventory(ALICE, "one.vm.updateconf", inventory.vm().oid, given, 1)
    inventory(ONEADMIN, "one.acl.addrule", "100000002", "200400000000", "3", "400000000")
    update(inventory, "cluster", "DISK=[CACHE=none]", ALICE)
    for text in ('RAW="<pm/>"', "EMULATOR=/bin/sh", 'SPICE_OPTIONS="<sound/>"'):
        with pytest.raises(Failure, match="Only the group oneadmin"):
            update(inventory, "cluster", text, ALICE)


def test_the_host_validates_raw_xml_unless_told_not_to(inventory):
    assert inventory.work(inventory.vm(raw("<pm/>"), ONEADMIN))["validate"]
    order = inventory.work(inventory.vm('RAW=[DATA="<new/>", VALIDATE=NO]', ONEADMIN))
    assert "validate" not in order
    assert "<new/>" in order["xml"]


def test_defaults_come_from_host_then_cluster_then_zone(inventory):
    update(inventory, "zone", "OS=[MACHINE=pc] NIC=[MODEL=e1000] TPM=[MODEL=tpm-tis]")
    update(inventory, "cluster", "OS=[MACHINE=q35, FIRMWARE=BIOS]")
    update(inventory, "host", "OS=[FIRMWARE=uefi]")
    path = "//@firmware | //@machine | //interface/model/@type | //tpm/@model"
    assert (
        find(inventory, deployed(inventory, "NIC=[NETWORK_ID=0]"), path) == "efi q35 e1000 tpm-tis"
    )
    own = deployed(inventory, "OS=[FIRMWARE=BIOS] TPM=[MODEL=NO] NIC=[NETWORK_ID=0, MODEL=virtio]")
    assert find(inventory, own, path) == "q35 virtio"
    assert find(inventory, deployed(inventory, "OS=[ARCH=aarch64]"), path) == "efi virt tpm-tis"


def test_new_defaults_change_the_tuning_of_a_vm_but_not_its_hardware(inventory):
    vm = deployed(inventory, f"DISK=[{VIRTIO}] DISK=[{VIRTIO}, READ_IOPS_SEC=5, CACHE=unsafe]")
    update(inventory, "zone", "OS=[FIRMWARE=UEFI] DISK=[TOTAL_IOPS_SEC=9, IO=native]")
    assert find(inventory, vm, "//nvram | //@cache | //@io | //iotune/*/text()") == (
        "none native 9 unsafe threads 5"
    )


def test_defaults_that_conflict_with_a_template_refuse_its_deployment(inventory):
    update(inventory, "cluster", "OS=[FIRMWARE=UEFI, FIRMWARE_SECURE=YES]")
    with pytest.raises(Failure, match=r"defaults of host \[0\]: Secure Boot needs"):
        deployed(inventory, "OS=[MACHINE=pc]")


def test_users_cannot_forge_defaults(inventory):
    vm = inventory.vm('OS=[HARDWARE_DEFAULTS="OS.FIRMWARE=UEFI"]')
    assert not firmware.state_files(vm)
    stored_by_0_2 = {"HARDWARE_DEFAULTS": "OS.FIRMWARE=/etc/shadow&RAW.DATA=<genid/>"}
    vm.spec.set("OS", Vector({**vm.spec.vector("OS"), **stored_by_0_2}))
    assert not find(inventory, vm, "//loader | //genid")


def test_a_kvm_host_takes_only_guests_of_its_architecture(inventory):
    update(inventory, "host", "ARCH=aarch64 VM_MAD=kvm")
    assert Host.load(inventory, 0).vm_mad == "kvm"
    assert find(inventory, deployed(inventory), "os/type/@*") == "aarch64 virt"
    with pytest.raises(Failure, match="is an x86 guest"):
        deployed(inventory, "OS=[ARCH=x86_64]")
