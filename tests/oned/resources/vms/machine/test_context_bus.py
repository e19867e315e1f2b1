"""On q35, the context CD is on a bus that the guest can read, and it stays there."""

import pytest
from lxml import etree

from oned.model.calls.draft import Draft
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.vms.backups import blueprint
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import disks
from oned.template import Vector
from tests.oned.resources.support.decisions import Known
from tests.oned.resources.support.life_cycle import Cloud

UEFI = "OS=[FIRMWARE=UEFI]"
GUEST = "CPU=1 MEMORY=64 DISK=[TYPE=fs, SIZE=1, DEV_PREFIX=vd]"


def assert_bus(known: Known, cloud: Cloud, bus: str) -> None:
    """Check the bus of the context CD in the domain of VM 0, and in a copy of that VM."""
    cloud.schedule()
    cloud.answer("prepare")
    domain = etree.fromstring(cloud.order().order["work"]["xml"])
    assert domain.xpath("//disk[@device='cdrom']/target/@bus") == [bus]
    assert bool(domain.xpath("//controller[@model='virtio-scsi']")) == (bus == "scsi")
    saved = known.decide(
        lambda call: blueprint.build(
            Draft(call), call.load(Vm, 0), {}, has_nics=True, has_ips=False
        )
    )
    cloud.create(saved.to_text())
    copy = Vm.load(known, 1)
    assert disks.bus(copy, disks.with_context(copy)[-1]) == bus


@pytest.mark.parametrize(
    ("text", "context", "default", "bus"),
    [
        ("", "A=1", "", "ide"),
        (UEFI, "A=1", "", "scsi"),
        ("OS=[MACHINE=q35]", "TARGET=sdb", "", "scsi"),
        ("", "A=1", UEFI, "scsi"),
        (UEFI, "TARGET=hda", "", "sata"),
        (UEFI, "DEV_PREFIX=hd", "", "sata"),
        (UEFI, "A=1", "OS=[SD_DISK_BUS=sata]", "sata"),
        (f"{UEFI} DISK=[TYPE=fs, SIZE=1, DEV_PREFIX=hd]", "A=1", "", "sata"),
        (f"{UEFI} FEATURES=[HYPERV=YES]", "A=1", "", "sata"),
        (f"{UEFI} FEATURES=[HYPERV=YES]", "DEV_PREFIX=sd", "", "scsi"),
    ],
)
def test_the_bus_of_a_new_vm(known, text, context, default, bus):
    cloud = Cloud(known)
    cloud.admin("cluster.update", 0, TemplateArgument.parse(default), 1)
    cloud.create(f"{GUEST} {text} CONTEXT=[{context}]")
    assert_bus(known, cloud, bus)


@pytest.mark.parametrize("bus", ["sata", "scsi"])
def test_a_vm_keeps_its_bus_through_an_update(known, bus):
    cloud = Cloud(known)
    cloud.create(f"{GUEST} {UEFI} CONTEXT=[A=1]")
    if bus == "sata":  # A stored VM may have no mark, although a new one would get it.
        with known.draft() as draft:
            vm = draft.edit(Vm, 0)
            system = dict(hardware.section(vm, "OS"))
            del system[hardware.SCSI_CONTEXT]
            vm.spec.set("OS", Vector(system))
            hardware.set_item(vm, "CONTEXT", "TARGET", "hda")
    cloud.admin("vm.updateconf", 0, TemplateArgument.parse(f"{UEFI} CONTEXT=[B=2]"), 0)
    assert_bus(known, cloud, bus)
