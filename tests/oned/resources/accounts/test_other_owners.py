"""AS_UID and AS_GID: VMs and networks that one user creates for another."""

from dataclasses import replace

import pytest

from oned.model.accounts.quotas import GROUPS
from oned.model.calls.failures import Code, Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.images import Image
from oned.resources.networks import Network
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.inventory import CAPACITY
from tests.oned.resources.support.storage_zone import BOB, used

FOR_ALICE = "AS_UID=2 AS_GID=1"
given = TemplateArgument.parse


def template(zone, text="", caller=ONEADMIN, noun="template", *, public=True):
    oid = zone(caller, f"one.{noun}.allocate", given(f"NAME=t {CAPACITY} {text}"))
    if public:
        recursive = [False] * (noun == "template")
        zone(ONEADMIN, f"one.{noun}.chmod", oid, 1, 1, 0, 1, 0, 0, 1, 0, 0, *recursive)
    return oid


def instantiate(zone, oid, extra="", caller=ONEADMIN, *, persistent=False):
    arguments = oid, "vm", True, given(extra), persistent
    return Vm.load(zone, zone(caller, "one.template.instantiate", *arguments))


def owner(found):
    return found.uid, found.uname, found.gid, found.gname


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (FOR_ALICE, (2, "alice", 1, "users")),
        ("AS_UID=2", (2, "alice", 0, "oneadmin")),
        ("AS_GID=1", (0, "oneadmin", 1, "users")),
        ('AS_UID=0 AS_GID=""', (0, "oneadmin", 0, "oneadmin")),
    ],
)
def test_every_way_to_create_a_vm_takes_the_owner(inventory, text, expected):
    source = template(inventory, text)
    for vm in (
        inventory.vm(text, ONEADMIN),
        instantiate(inventory, source),
        instantiate(inventory, source, text),
    ):
        assert owner(vm) == expected
        assert not {"AS_UID", "AS_GID"} & set(vm.template.names())


def test_names_and_quotas_are_the_owners(inventory):
    text = f"{FOR_ALICE} DISK=[IMAGE=linux]"
    inventory(ONEADMIN, "one.user.quota", ALICE.uid, given("VM=[VMS=1]"))
    assert inventory.vm(text, ONEADMIN).spec.vector("DISK")["IMAGE_ID"] == "0"
    assert used(inventory, 1, GROUPS) == used(inventory) != {}
    with pytest.raises(Failure, match=r"user \[2\].*VMS"):
        inventory.vm(text, ONEADMIN)


def test_with_a_group_the_owner_needs_the_rights(inventory):
    private = template(inventory, public=False)
    with pytest.raises(Failure, match=r"USE IMAGE \[0\]"):
        inventory.vm("AS_UID=3 AS_GID=1 DISK=[IMAGE_ID=0]", ONEADMIN)
    with pytest.raises(Failure, match="USE TEMPLATE"):
        instantiate(inventory, private, FOR_ALICE)
    assert instantiate(inventory, private, "AS_UID=3 DISK=[IMAGE_ID=0]").uid == BOB.uid


def test_restricted_attributes_are_judged_by_who_wrote_them(inventory):
    text = f"{FOR_ALICE} CPU_COST=3 OS=[KERNEL=/boot/k]"
    for vm in (inventory.vm(text, ONEADMIN), instantiate(inventory, template(inventory), text)):
        assert (vm.uid, vm.spec.get("CPU_COST")) == (2, "3")


@pytest.mark.parametrize(
    ("caller", "text", "code"),
    [
        (ALICE, "AS_UID=3", Code.AUTHORIZATION),
        (ALICE, "AS_UID=1", Code.AUTHORIZATION),
        (replace(ALICE, gid=100), "AS_GID=1", Code.AUTHORIZATION),
        (ONEADMIN, "AS_UID=77", Code.NO_EXISTS),
        (ONEADMIN, "AS_GID=77", Code.NO_EXISTS),
        (ONEADMIN, "AS_UID=alice", Code.INTERNAL),
    ],
)
def test_an_owner_must_exist_and_be_managed_by_the_caller(inventory, caller, text, code):
    with pytest.raises(Failure) as refused:
        inventory.vm(text, caller)
    assert refused.value.code is code


def test_zero_never_makes_a_tenant_oneadmin(inventory):
    assert owner(inventory.vm("AS_UID=0 AS_GID=0")) == (2, "alice", 1, "users")


def test_a_group_administrator_creates_vms_for_members(inventory):
    inventory(ONEADMIN, "one.group.addadmin", 1, ALICE.uid)
    assert inventory.vm("AS_UID=3").uid == BOB.uid
    with pytest.raises(Failure, match="restricted attribute"):
        inventory.vm("AS_UID=3 CPU_COST=0")


def test_a_tenants_template_cannot_borrow_an_administrators_rights(inventory):
    trap = template(inventory, "AS_UID=3 DISK=[IMAGE_ID=0]", BOB)
    with pytest.raises(Failure, match="AS_UID is in a template that a user wrote"):
        instantiate(inventory, trap)
    assert instantiate(inventory, trap, "AS_UID=0").uid == 0


def test_a_persistent_copy_is_the_owners_too(inventory):
    source = template(inventory, "DISK=[IMAGE=linux]")
    vm = instantiate(inventory, source, FOR_ALICE, persistent=True)
    copy = VmTemplate.load(inventory, int(vm.spec.get("TEMPLATE_ID")))
    image = Image.load(inventory, int(vm.spec.vector("DISK")["IMAGE_ID"]))
    assert owner(copy) == owner(image) == owner(vm) == (2, "alice", 1, "users")
    assert "AS_UID" not in copy.template


def test_the_vms_of_a_router_take_the_owner(inventory):
    router = inventory(ONEADMIN, "one.vrouter.allocate", given("NAME=r NIC=[NETWORK_ID=0]"))
    arguments = router, 2, template(inventory, "VROUTER=YES"), "", True, given(FOR_ALICE)
    inventory(ONEADMIN, "one.vrouter.instantiate", *arguments)
    assert [Vm.load(inventory, oid).uid for oid in (0, 1)] == [2, 2]


def test_a_network_takes_the_owner(inventory):
    source = template(inventory, "VN_MAD=bridge", noun="vntemplate")
    oid = inventory(ONEADMIN, "one.vntemplate.instantiate", source, "lan", given(FOR_ALICE))
    network = Network.load(inventory, oid)
    assert owner(network) == (2, "alice", 1, "users")
    assert "AS_UID" not in network.template
    with pytest.raises(Failure, match="MANAGE USER"):
        inventory(ALICE, "one.vntemplate.instantiate", source, "other", given("AS_UID=3"))
