"""An OS/UUID that a VM's owner chooses."""

import pytest
from lxml import etree

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.vm_states import State
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.inventory import CAPACITY
from tests.oned.resources.support.storage_zone import BOB

UUID = "4dea22b3-1d52-48f3-9516-782e98ab3fa0"


def uuid_of(vm):
    return vm.spec.vector("OS")["UUID"]


def configure(zone, vm, uuid):
    zone(ALICE, "one.vm.updateconf", vm.oid, TemplateArgument.parse(f'OS=[UUID="{uuid}"]'), 0)
    return Vm.load(zone, vm.oid)


@pytest.mark.parametrize("text", [UUID, UUID.upper(), UUID.replace("-", "")])
def test_the_domain_gets_the_uuid_and_the_client_its_own_spelling(inventory, text):
    vm = inventory.vm(f"OS=[UUID={text}]")
    boot = inventory.work(vm)
    assert boot["machine"]["uuid"] == etree.fromstring(boot["xml"]).findtext("uuid") == UUID
    shown = etree.fromstring(inventory(ALICE, "one.vm.info", vm.oid, False))
    assert shown.findtext("TEMPLATE/OS/UUID") == text
    assert uuid_of(configure(inventory, vm, text)) == UUID


@pytest.mark.parametrize("text", ['""', "NO"])
def test_the_server_chooses_one_otherwise(inventory, text):
    assert len({uuid_of(inventory.vm(f"OS=[UUID={text}]")) for _ in range(2)}) == 2


def test_a_malformed_one_is_refused(inventory):
    with pytest.raises(Failure, match="UUID must be 32 hexadecimal digits"):
        inventory.vm(f"OS=[UUID={UUID}0]")


def test_another_vms_uuid_is_refused_until_that_vm_ends(inventory):
    first, second = inventory.vm(), inventory.vm()
    text = f"OS=[UUID={uuid_of(first).upper()}]"
    with pytest.raises(Failure, match="in use by another VM"):
        inventory.vm(text, BOB)
    with pytest.raises(Failure, match="in use by another VM"):
        configure(inventory, second, uuid_of(first))
    inventory(ALICE, "one.vm.action", "terminate", first.oid)
    assert uuid_of(inventory.vm(text, BOB)) == uuid_of(first)


def test_the_vms_of_one_call_cannot_share_one(inventory):
    given = TemplateArgument.parse
    text = f"NAME=t VROUTER=YES {CAPACITY} OS=[UUID={UUID}]"
    source = inventory(ONEADMIN, "one.template.allocate", given(text))
    router = inventory(ONEADMIN, "one.vrouter.allocate", given("NAME=r"))
    with pytest.raises(Failure, match="in use by VM 0"):
        inventory(ONEADMIN, "one.vrouter.instantiate", router, 2, source, "", True, given(""))


def test_it_changes_only_without_a_guest(inventory):
    vm = inventory.vm()
    former = uuid_of(vm)
    assert uuid_of(configure(inventory, vm, UUID)) == UUID
    assert uuid_of(configure(inventory, vm, "")) == UUID
    with inventory.draft() as draft:
        edited = draft.edit(Vm, vm.oid)
        edited.state, edited.lcm_state = State.CLONING.value
    with pytest.raises(Failure, match="Power it off"):
        configure(inventory, vm, former)
