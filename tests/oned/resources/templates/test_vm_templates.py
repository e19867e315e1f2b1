"""VM templates: instantiation, and the verbs that reach their images."""

from dataclasses import replace

import pytest
from pyone import bindings

from oned.config.settings import DocumentQuotaSettings
from oned.model.calls.failures import Code, Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.images import Image, State
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.inventory import CAPACITY

FOR_ALL = (-1, -1, -1, -1, -1, -1, 1, -1, -1)


def create(zone, text="", caller=ALICE) -> int:
    return zone(
        caller, "one.template.allocate", TemplateArgument.parse(f"{text} NAME=web {CAPACITY}")
    )


def instantiate(zone, oid, extra="", *, name="", persistent=False) -> Vm:
    arguments = (oid, name, True, TemplateArgument.parse(extra), persistent)
    return Vm.load(zone, zone(ALICE, "one.template.instantiate", *arguments))


def info(zone, oid, *, extended=False):
    return bindings.parseString(zone(ALICE, "one.template.info", oid, extended, False).encode())


def test_extra_attributes_replace_those_of_the_template_for_one_vm(inventory):
    oid = create(inventory)
    vm = instantiate(inventory, oid, "MEMORY=64 TEMPLATE_ID=9")
    assert (vm.name, vm.spec.get("MEMORY"), vm.spec.get("TEMPLATE_ID")) == ("web-0", "64", "0")
    assert instantiate(inventory, oid, name="db").name == "db"
    assert dict(info(inventory, oid).TEMPLATE) == {"CPU": "1", "MEMORY": "128"}
    with pytest.raises(Failure, match="CPU attribute") as refused:
        instantiate(inventory, oid, "CPU=0")
    assert refused.value.code is Code.ALLOCATE


def test_users_get_restricted_attributes_only_from_oneadmins_templates(inventory):
    oid = create(inventory, "CPU_COST=5", ONEADMIN)
    inventory(ONEADMIN, "one.template.chmod", oid, *FOR_ALL, False)
    for extra in ("", "CPU_COST=5"):
        assert instantiate(inventory, oid, extra).spec.get("CPU_COST") == "5"
    own = create(inventory)
    for attempt in (
        lambda: instantiate(inventory, oid, "CPU_COST=0"),
        lambda: instantiate(inventory, oid, "CPU_COST=[]"),
        lambda: create(inventory, "CPU_COST=0"),
        lambda: inventory(
            ALICE, "one.template.update", own, TemplateArgument.parse("CPU_COST=0"), 1
        ),
    ):
        with pytest.raises(Failure, match="restricted attribute CPU_COST"):
            attempt()


def test_an_encrypted_password_may_be_a_variable_and_may_be_sent_back(inventory):
    oid = create(inventory, 'CONTEXT=[PASSWORD="$INPUT_A"]')
    shown = f'CONTEXT=[PASSWORD="{info(inventory, oid).TEMPLATE["CONTEXT"]["PASSWORD"]}"]'
    inventory(ALICE, "one.template.update", oid, TemplateArgument.parse(shown), 1)
    vm = instantiate(inventory, oid, f"INPUT_A=sesame {shown}")
    assert inventory.cipher.open(vm.spec.vector("CONTEXT")["PASSWORD"]) == "sesame"
    other = create(inventory, "NAME=other")
    for attempt in (
        lambda: create(inventory, shown),
        lambda: instantiate(inventory, other, shown),
        lambda: inventory(ALICE, "one.template.update", other, TemplateArgument.parse(shown), 1),
    ):
        with pytest.raises(Failure, match="in clear text"):
            attempt()


def test_a_persistent_vm_gets_its_own_template_and_images(inventory):
    oid = create(inventory, "DISK=[TYPE=swap, SIZE=1] DISK=[IMAGE=linux]")
    vm = instantiate(inventory, oid, name="db", persistent=True)
    copy = info(inventory, int(vm.spec.get("TEMPLATE_ID")))
    image = Image.load(inventory, int(copy.TEMPLATE["DISK"][1]["IMAGE_ID"]))
    assert (copy.NAME, image.name, image.state) == ("db", "db-disk-1", State.LOCKED_USED_PERS)
    assert image.vms == {vm.oid}


def test_recursive_verbs_reach_the_images(inventory):
    oid = create(inventory, "DISK=[IMAGE=linux] DISK=[IMAGE=cd]")
    clone = inventory(ALICE, "one.template.clone", oid, "copy", True)
    used, unused = (int(disk["IMAGE_ID"]) for disk in info(inventory, clone).TEMPLATE["DISK"])
    inventory.imported(used)
    inventory.imported(unused)
    inventory(ALICE, "one.template.chmod", clone, *FOR_ALL, True)
    assert [Image.load(inventory, it).permissions.mode for it in (0, used)] == [0o600, 0o604]
    inventory.vm(f"DISK=[IMAGE_ID={used}]")
    inventory(ALICE, "one.template.delete", clone, True)
    states = [Image.load(inventory, it).state for it in (0, used, unused)]
    assert states == [State.READY, State.USED, State.DELETE]


def test_a_template_gives_no_access_to_the_images_that_it_names(inventory):
    private = inventory.image("NAME=private", ONEADMIN)
    inventory.imported(private)
    oid = create(inventory, f"DISK=[IMAGE=linux] DISK=[IMAGE_ID={private}]")
    disks = info(inventory, oid, extended=True).TEMPLATE["DISK"]
    assert [disk.get("SIZE") for disk in disks] == ["256", None]
    for attempt in (
        lambda: instantiate(inventory, oid),
        lambda: inventory(ALICE, "one.template.clone", oid, "copy", True),
        lambda: inventory(ALICE, "one.template.chmod", oid, *FOR_ALL, True),
    ):
        with pytest.raises(Failure, match=rf"Not authorized .* IMAGE \[{private}\]"):
            attempt()
    inventory(ALICE, "one.template.delete", oid, True)
    assert Image.load(inventory, private).state == State.READY


def test_users_cannot_fill_the_database(inventory):
    inventory.config = replace(inventory.config, document_quota=DocumentQuotaSettings(documents=1))
    oid = create(inventory)
    with pytest.raises(Failure, match="limit of 1 reached for TEMPLATES quota"):
        inventory(ALICE, "one.template.clone", oid, "second", False)
    with pytest.raises(Failure, match="256 KiB at most"):
        inventory(ALICE, "one.template.update", oid, TemplateArgument.parse(f"A={'a' * 2**18}"), 1)
