"""On q35, the context CD is on a bus that the guest can read, and it stays there."""

from contextlib import closing

import pytest
from lxml import etree

from oned.model.calls.draft import Draft
from oned.model.calls.template_argument import TemplateArgument
from oned.model.tables.levels import Level
from oned.resources.vms.backups import blueprint
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import disks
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


@pytest.mark.parametrize(("level", "bus"), [(Level.FITNESS, "sata"), (Level.SHARED_FAULTS, "scsi")])
def test_a_vm_keeps_its_bus_through_an_upgrade_and_an_update(level, bus):
    with closing(Known(level)) as known:
        cloud = Cloud(known)
        cloud.create(f"{GUEST} {UEFI} CONTEXT=[A=1]")
        while not known.decide(lambda call: call.has(Level.SHARED_FAULTS)):
            known.raise_level()
        cloud.admin("vm.updateconf", 0, TemplateArgument.parse(f"{UEFI} CONTEXT=[B=2]"), 0)
        assert_bus(known, cloud, bus)
