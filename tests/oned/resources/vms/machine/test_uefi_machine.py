"""New UEFI guests get q35, and those of an earlier hardware version keep pc."""

import pytest
from lxml import etree

from oned.model.calls.template_argument import TemplateArgument
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from tests.oned.resources.support.life_cycle import SMALL, Cloud

UEFI = "OS=[FIRMWARE=UEFI]"


def machine_at_boot(cloud: Cloud) -> str | None:
    cloud.schedule()
    cloud.answer("prepare")
    return etree.fromstring(cloud.order().order["work"]["xml"]).find("os/type").get("machine")


@pytest.mark.parametrize(
    ("text", "default", "machine"),
    [
        (UEFI, "", "q35"),
        ("OS=[FIRMWARE=/usr/share/OVMF/OVMF_CODE.fd]", "", "q35"),
        ("", UEFI, "q35"),
        ("OS=[FIRMWARE=UEFI, MACHINE=pc]", "", "pc"),
        (UEFI, "OS=[MACHINE=pc]", "pc"),
        ("", "", None),
    ],
)
def test_the_machine_of_a_new_vm(known, text, default, machine):
    cloud = Cloud(known)
    cloud.admin("cluster.update", 0, TemplateArgument.parse(default), 1)
    cloud.create(f"{SMALL} {text}")
    assert machine_at_boot(cloud) == machine


def test_a_vm_of_hardware_version_2_keeps_its_machine_through_an_update(known):
    cloud = Cloud(known)
    cloud.create(f"{SMALL} {UEFI}")
    with known.draft() as draft:
        hardware.set_item(draft.edit(Vm, 0), "OS", "HARDWARE_VERSION", "2")
    cloud.admin("vm.updateconf", 0, TemplateArgument.parse(UEFI), 0)
    assert machine_at_boot(cloud) is None
