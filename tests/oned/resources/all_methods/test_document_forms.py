"""Documents have the elements of OpenNebula's, in the order that its schemas require."""

import pytest
from lxml import etree

from oned.model.calls.failures import Code, Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.datastores import Datastore
from oned.resources.vms.methods import display
from oned.resources.vms.model import Vm
from tests.oned.resources.support import storage_zone
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.inventory import CAPACITY
from tests.oned.resources.support.method_effects import APP
from tests.oned.resources.support.observed_zone import zone

__all__ = ["zone"]  # a fixture

NICS = """NIC=[NETWORK_ID=0, NAME=main] NIC_ALIAS=[NETWORK_ID=0, PARENT=main]
    PCI=[TYPE=NIC, NETWORK_ID=0, VENDOR=8086] PCI=[VENDOR=10de]"""
AUTOMATIC = "vm.allocate 'CPU=1 MEMORY=1 NIC=[NETWORK_MODE=auto]' yes"


def listed(known, oid):
    return etree.fromstring(display.SHORT_FORMS.get(known, oid).body).find("TEMPLATE")


def tags(element):
    return [each.tag for each in element]


def test_the_vm_list_has_the_capacity_first_and_every_address_as_a_nic(inventory):
    text = f"{NICS} NIC=[NETWORK_MODE=auto] DISK=[IMAGE_ID=0] GRAPHICS=[TYPE=VNC]"
    short = listed(inventory, inventory.vm(text, ONEADMIN).oid)
    assert tags(short) == ["CPU", "MEMORY", "VCPU", "DISK", *["NIC"] * 4, "GRAPHICS"]
    assert sorted(short.xpath("NIC/IP/text()")) == ["10.0.0.10", "10.0.0.11", "10.0.0.12"]
    assert short.xpath("NIC/NETWORK_MODE/text()") == ["auto"]
    assert display.short_has_any(["NIC_ALIAS/IP"])


def test_a_volatile_disk_names_the_datastore_that_it_is_in(zone):
    def places():
        items = ("DATASTORE_ID", "DATASTORE", "TM_MAD")
        disks = Vm.load(zone.known, 0).spec.vectors("DISK")
        return [tuple(map(it.get, items)) for it in disks if "IMAGE_ID" not in it]

    zone.type("vm.attach 0 'DISK=[TYPE=swap, SIZE=1]'")
    assert places() == [("0", "system", "local")] * 2
    oid = zone.type("datastore.allocate 'NAME=other TYPE=SYSTEM_DS TM_MAD=local'")
    zone.type(f"vm.migrate 0 1 no no {oid} 0")
    assert places() == [(str(oid), Datastore.load(zone.known, oid).name, "local")] * 2


@pytest.mark.parametrize("text", ["", "</TEMPLATE><USER_TEMPLATE>]]<VMID>]"])
def test_rules_have_their_alphabetical_place_and_actions_come_last(inventory, text):
    context = f'CONTEXT=[CONTEXT="{text}", VMID="", TEMPLATE=a]'
    vm = inventory.vm(f"NIC=[NETWORK_ID=0] {context} SCHED_ACTION=[ACTION=hold, TIME=+9]")
    shown = etree.fromstring(inventory(ALICE, "one.vm.info", vm.oid, False))
    *others, last = tags(shown.find("TEMPLATE"))
    assert (others, last) == (sorted(others), "SCHED_ACTION")
    assert "SECURITY_GROUP_RULE" in others
    assert shown.findtext("TEMPLATE/CONTEXT/CONTEXT") == text


def test_the_vm_of_an_accounting_record_has_what_the_schema_requires(zone):
    path = "HISTORY/VM/TEMPLATE/VMID/preceding-sibling::TM_MAD_SYSTEM"
    assert zone.read("vmpool.accounting -2 -1 -1", path) == "local"


@pytest.mark.parametrize(
    "text",
    [
        *("DISK=[IMAGE_ID=41]", "NIC=[NETWORK_ID=41]", "VMGROUP=[VMGROUP_ID=41, ROLE=a]"),
        *("NIC=[NETWORK_ID=0, SECURITY_GROUPS=41]", 'OS=[KERNEL_DS="$FILE[IMAGE_ID=41]"]'),
    ],
)
def test_a_dangling_reference_does_not_read_as_a_missing_template(inventory, text):
    given = TemplateArgument.parse
    oid = inventory(ALICE, "one.template.allocate", given(f"NAME=t {CAPACITY} {text}"))
    with pytest.raises(Failure, match=r"\[41\]") as created:
        inventory.vm(text)
    with pytest.raises(Failure, match=r"\[41\]") as instantiated:
        inventory(ALICE, "one.template.instantiate", oid, "", True, given(""), False)
    assert (created.value.code, instantiated.value.code) == (Code.INTERNAL, Code.ALLOCATE)


@pytest.mark.parametrize(
    "lines",
    [
        "vm.attach 0 DISK=[IMAGE_ID=41]",
        "vm.attachnic 0 NIC=[NETWORK_ID=41]",
        "vm.attachnic 0 NIC=[NETWORK_ID=0,SECURITY_GROUPS=41]",
        "vm.action poweroff 0; vm.attachpci 0 PCI=[TYPE=NIC,VENDOR=8086,NETWORK_ID=41]",
        "vrouter.attachnic 0 NIC=[NETWORK_ID=41]",
        "template.allocate 'NAME=x DISK=[IMAGE_ID=41]'; template.clone 1 y yes",
        "vntemplate.allocate 'NAME=x VN_MAD=bridge CLUSTER_IDS=41'; vntemplate.instantiate 0 a",
        "image.allocate 'NAME=x FROM_APP=41' 1",
        APP.replace("ORIGIN_ID=1", "ORIGIN_ID=41"),
        f"{AUTOMATIC}; vm.deploy 4 1 no 0 NIC=[NIC_ID=0,NETWORK_ID=41]",
    ],
)
def test_nor_as_another_missing_object(zone, lines):
    with pytest.raises(Failure, match=r"\[41\]") as failure:
        zone.type(lines)
    assert failure.value.code is not Code.NO_EXISTS


def test_a_persistent_cd_is_read_only_and_has_one_vm(inventory):
    inventory(ALICE, "one.image.persistent", 1, True)
    disk = inventory.vm("DISK=[IMAGE=cd]").spec.vector("DISK")
    assert (disk["READONLY"], disk["SAVE"]) == ("YES", "NO")
    with pytest.raises(Failure, match="persistent and already in use"):
        inventory.vm("DISK=[IMAGE=cd]")
    storage_zone.release(inventory, 1, 0, damaged=True)
    assert storage_zone.state(inventory, 1) == "READY"
