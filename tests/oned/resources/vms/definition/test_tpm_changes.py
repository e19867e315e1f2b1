"""updateconf adds a TPM to a VM that is off, and removes one only when told to."""

from contextlib import closing

import pytest

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.hosts import Host
from oned.resources.vms.model import Vm
from oned.template import Vector
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.hotplug_zone import Zone

TPM = "TPM=[MODEL=tpm-crb]"


@pytest.fixture
def zone():
    with closing(Zone()) as zone:
        zone.start("OS=[FIRMWARE=UEFI]")
        zone.act("poweroff")
        yield zone


def update(zone, text):
    """Replace the VM's settings, and return the TPM models of its next boot."""
    zone(ALICE, "one.vm.updateconf", 0, TemplateArgument.parse(text), 0)
    return zone.domain().xpath("//tpm/@model")


def test_an_added_tpm_stays_until_it_is_turned_off(zone):
    assert update(zone, TPM) == ["tpm-crb"]
    assert zone.shown("TEMPLATE/OS/FIRMWARE") == ["UEFI"]
    for text in ("OS=[FIRMWARE=UEFI]", 'TPM=[MODEL=""]', 'TPM="" OS=[FIRMWARE=UEFI]', ""):
        assert update(zone, text) == ["tpm-crb"]
    assert update(zone, "TPM=[MODEL=NO]") == []
    zone.admin("vm.action", "terminate", 0)
    while zone.order().order["work"]["action"] != "delete":
        zone.answer()
    assert "tpm2-00.permall" in zone.order().order["work"]["expected"]["files"]


def test_a_running_vm_keeps_its_tpm_and_takes_the_other_settings(zone):
    update(zone, TPM)
    zone.act("resume")
    assert update(zone, TPM) == ["tpm-crb"]
    with pytest.raises(Failure, match="Power it off first"):
        update(zone, "TPM=[MODEL=NO]")
    assert update(zone, "TPM=[MODEL=NO] OS=[FIRMWARE=UEFI] VIDEO=[TYPE=vga]") == ["tpm-crb"]
    assert zone.shown("TEMPLATE/VIDEO/TYPE") == ["vga"]
    assert "TPM is not changed" in zone.shown(".//TEMPLATE_WARNING")[0]


def test_a_tpm_that_would_not_work_is_refused(zone):
    for text in ("TPM=YES", "TPM=[MODEL=big]", "TPM=[VERSION=2]"):
        with pytest.raises(Failure, match="TPM"):
            update(zone, text)
    with zone.draft() as draft:
        draft.edit(Host, 0).template.set("SWTPM", "NO")
    with pytest.raises(Failure, match="No swtpm"):
        update(zone, TPM)
    with zone.draft() as draft:
        draft.edit(Vm, 0).spec.add("SNAPSHOT", Vector({"SNAPSHOT_ID": "0"}))
    with pytest.raises(Failure, match="system snapshots"):
        update(zone, TPM)
    assert not zone.shown("TEMPLATE/TPM")
