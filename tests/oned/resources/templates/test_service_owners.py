"""What a restarted OneFlow creates as serveradmin belongs to the owner of its service."""

import pytest

from oned.model.access.acl import ObjectType
from oned.model.access.callers import Caller
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.inventory import CAPACITY, Inventory

text = TemplateArgument.parse
SERVERADMIN = Caller(1, 0, "serveradmin", "oneadmin", frozenset({0}), umask=0o177)


@pytest.fixture
def zone():
    """Alice has template 0, service 0 and another document."""
    zone = Inventory()
    zone(ALICE, "one.template.allocate", text(f"NAME=web {CAPACITY}"))
    for kind in (100, 101):
        zone(ALICE, "one.document.allocate", text("NAME=shop"), kind)
    return zone


def instantiate(zone, caller, extra, template=0):
    return Vm.load(
        zone, zone(caller, "one.template.instantiate", template, "", True, text(extra), False)
    )


def test_the_owner_gets_the_vm_within_their_quota(zone):
    zone(ONEADMIN, "one.user.quota", ALICE.uid, text("VM=[VMS=1]"))
    vm = instantiate(zone, SERVERADMIN, "SERVICE_ID=0")
    assert (vm.uid, vm.gid) == (ALICE.uid, ALICE.gid)
    with pytest.raises(Failure, match="VMS"):
        instantiate(zone, SERVERADMIN, "SERVICE_ID=0")


def test_a_service_gains_no_rights_from_a_restart(zone):
    private = zone(ONEADMIN, "one.template.allocate", text(f"NAME=private {CAPACITY}"))
    with pytest.raises(Failure, match="USE TEMPLATE"):
        instantiate(zone, SERVERADMIN, "SERVICE_ID=0", private)
    with pytest.raises(Failure, match="restricted"):
        instantiate(zone, SERVERADMIN, "SERVICE_ID=0 RAW=[TYPE=kvm, DATA=x]")


def test_the_owner_gets_a_router_and_its_vms(zone):
    routers = f"{ObjectType.VROUTER | 0x400000000:x}"
    zone(ONEADMIN, "one.acl.addrule", "200000001", routers, "8", "")
    extra = text("NAME=gate SERVICE_ID=0")
    template = zone(ALICE, "one.template.allocate", text(f"NAME=r VROUTER=YES {CAPACITY}"))
    oid = zone(SERVERADMIN, "one.vrouter.allocate", extra)
    zone(SERVERADMIN, "one.vrouter.instantiate", oid, 1, template, "", True, extra)
    router = VirtualRouter.load(zone, oid)
    assert {router.uid, *(Vm.load(zone, vm).uid for vm in router.vms)} == {ALICE.uid}


@pytest.mark.parametrize(
    ("caller", "extra"),
    [
        (ONEADMIN, "SERVICE_ID=0"),
        (SERVERADMIN, ""),
        (SERVERADMIN, "SERVICE_ID=1"),
        (SERVERADMIN, "SERVICE_ID=9"),
        (SERVERADMIN, "SERVICE_ID=shop"),
    ],
)
def test_any_other_call_creates_the_callers_vm(zone, caller, extra):
    assert instantiate(zone, caller, extra).uid == caller.uid
