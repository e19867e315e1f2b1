"""A tenant cannot make a VM cheaper by how they create or resize it."""

from contextlib import closing

import pytest

from oned.config import parse_config
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.hosts import reports
from oned.resources.reactions import results
from tests.oned.resources.support.accounting import after, listed
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, Known
from tests.oned.resources.support.life_cycle import REPORT, Cloud

text = TemplateArgument.parse
OFFER = "NAME=offer CPU=0.5 VCPU=2 MEMORY=100 CPU_COST=10 MEMORY_COST=0.01"
FREE = (
    "NAME=free CPU=0.1 MEMORY=100 DISK=[TYPE=fs, SIZE=10, FORMAT=raw]"
    " CPU_COST=0 MEMORY_COST=0 DISK_COST=0"
)


@pytest.fixture
def cloud():
    with closing(Known()) as known:
        cloud = Cloud(known)
        for host in (0, 1):
            known.decide(reports.record, host, REPORT | {"total_cpu": 1600})
        cloud.admin("template.allocate", text(OFFER))
        cloud.admin("template.chmod", 0, *[-1] * 6, 1, -1, -1, False)
        cloud.admin("template.allocate", text("NAME=hidden CPU=1 MEMORY=1 CPU_COST=999"))
        yield cloud


def tenant(cloud, method, *arguments):
    return cloud.known(ALICE, f"one.{method}", *arguments)


def instantiate(cloud, extra="", template=0):
    return tenant(cloud, "template.instantiate", template, "", False, text(extra), False)


def hourly(cloud, oid):
    """Run the VM for an hour, and return its cost of CPU and memory so far."""
    if cloud.vm(oid).record is None:
        cloud.schedule(oid)
    after(cloud, 0)
    after(cloud, 1)
    lines = listed(cloud, "VMID CPU_COST MEMORY_COST", "vmpool.showback", -2, -1, -1, -1, -1)
    return next(line.partition(" ")[2] for line in lines if line.startswith(f"{oid} "))


@pytest.mark.parametrize(
    ("extra", "cost"),
    [("", "5 1"), ("CPU=0.01", "5 1"), ("CPU=0.01 VCPU=8", "20 1"), ("CPU=1", "10 1")],
)
def test_each_vcpu_costs_what_it_does_in_the_offer(cloud, extra, cost):
    assert hourly(cloud, instantiate(cloud, extra)) == cost


def test_an_own_vm_gets_the_highest_prices_that_its_owner_is_offered(cloud):
    given = "CPU=0.01 VCPU=8 MEMORY=100 BILLED_CPU_PER_VCPU=0"
    assert hourly(cloud, cloud.create(given)) == "80 1"
    own = tenant(cloud, "template.allocate", text(f"NAME=own {given}"))
    assert hourly(cloud, instantiate(cloud, template=own)) == "80 1"


def test_the_default_price_wins_over_other_templates(cloud):
    cloud.known.config = parse_config("DEFAULT_COST=[CPU_COST=2] SHOWBACK_CPU_PER_VCPU=0.25")
    assert hourly(cloud, cloud.create("CPU=0.01 VCPU=8 MEMORY=100")) == "4 1"


def test_a_copy_of_an_offer_cannot_be_made_cheaper(cloud):
    copy = tenant(cloud, "template.clone", 0, "copy", False)
    with pytest.raises(Failure, match="CPU_COST"):
        tenant(cloud, "template.update", copy, text("CPU_COST=0"), 1)
    tenant(cloud, "template.update", copy, text("CPU=0.01 VCPU=2 MEMORY=100 MEMORY_COST=0.01"), 0)
    assert hourly(cloud, instantiate(cloud, template=copy)) == "20 1"


def test_updates_and_resizes_do_not_lower_the_price_of_a_vcpu(cloud):
    oid = instantiate(cloud)
    assert hourly(cloud, oid) == "5 1"
    after(cloud, 0, "action", "poweroff", oid)
    tenant(cloud, "vm.resize", oid, text("CPU=0.01 VCPU=8"), True)
    tenant(cloud, "vm.update", oid, text("BILLED_CPU_PER_VCPU=0"), 1)
    assert hourly(cloud, oid) == "25 2"
    cloud.admin("vm.resize", oid, text("CPU=0.1"), True)
    assert hourly(cloud, oid) == "26 3"


def test_what_administrators_define_is_billed_as_it_is(cloud):
    given = "CPU=0.1 VCPU=8 MEMORY=100"
    assert hourly(cloud, cloud.admin("vm.allocate", text(f"{given} CPU_COST=10"), False)) == "1 0"
    free = cloud.admin("template.allocate", text(f"NAME=free {given}"))
    cloud.admin("template.chmod", free, *[-1] * 6, 1, -1, -1, False)
    assert hourly(cloud, instantiate(cloud, template=free)) == "0 0"


def share(cloud, oid, caller=ONEADMIN, *, manage=0):
    cloud.known(caller, "one.template.chmod", oid, *[-1] * 6, 1, manage, -1, False)


def prices(cloud, oid):
    spec = cloud.vm(oid).spec
    return " ".join(spec.get(f"{name}_COST") or "-" for name in ("CPU", "MEMORY", "DISK"))


@pytest.fixture
def free(cloud):
    """A free offer in a zone whose CPUs and disks have default prices."""
    cloud.known.config = parse_config("DEFAULT_COST=[CPU_COST=2, DISK_COST=3]")
    oid = cloud.admin("template.allocate", text(FREE))
    share(cloud, oid)
    return oid


def cloned(cloud, free):
    return tenant(cloud, "template.clone", free, "mine", False)


def kept_by_persistent(cloud, free):
    oid = tenant(cloud, "template.instantiate", free, "mine", False, text(""), True)
    assert prices(cloud, oid) == "0 0 0"
    return int(cloud.vm(oid).spec.get("TEMPLATE_ID"))


def saved(cloud, free):
    return tenant(cloud, "vm.save", instantiate(cloud, template=free), "mine")


def given_away(cloud, free):
    cloud.admin("template.chown", free, ALICE.uid, -1)  # Its group stays oneadmin.
    return free


@pytest.mark.parametrize("copy", [cloned, kept_by_persistent, saved, given_away])
def test_a_tenants_template_costs_the_list_prices(cloud, free, copy):
    mine = copy(cloud, free)
    oid = instantiate(cloud, template=mine)
    assert prices(cloud, oid) == "- 0.01 -"
    assert "CPU_COST is 2 instead of 0" in cloud.vm(oid).template.to_xml()
    assert hourly(cloud, oid) == "2 1"
    by_admin = cloud.admin("template.instantiate", mine, "", False, text("DISK_COST=0"), False)
    assert prices(cloud, by_admin) == "- 0.01 0"


def test_a_copy_keeps_a_higher_price_and_raises_no_other_vms(cloud, free):
    dear = cloud.admin("template.allocate", text("NAME=dear CPU=1 MEMORY=1 MEMORY_COST=7"))
    share(cloud, dear)
    assert prices(cloud, cloud.create()) == "- 7 -"
    mine = cloned(cloud, dear)
    cloud.admin("template.delete", dear, False)
    assert prices(cloud, instantiate(cloud, template=mine)) == "- 7 -"
    assert prices(cloud, cloud.create()) == "- 0.01 -"


def test_an_offer_that_a_tenant_resizes_waits_for_an_administrator(cloud, free):
    share(cloud, free, manage=1)
    tenant(cloud, "template.update", free, text("LABELS=mine"), 1)
    assert prices(cloud, instantiate(cloud, template=free)) == "0 0 0"
    tenant(cloud, "template.update", free, text("MEMORY=400"), 1)
    share(cloud, free)
    cloud.admin("template.rename", free, "gratis")
    assert prices(cloud, instantiate(cloud, template=free)) == "- 0.01 -"
    cloud.admin("template.update", free, text("MEMORY=200"), 1)
    assert prices(cloud, instantiate(cloud, template=free)) == "0 0 0"


@pytest.mark.parametrize(
    ("extra", "expected"),
    [
        ("CPU=0.1 VCPU=1 MEMORY=64 DISK=[TYPE=fs, SIZE=10, FORMAT=raw]", "0 0 0"),
        ("CPU=4", "- 0 0"),
        ("VCPU=4", "- 0 0"),
        ("MEMORY=400", "0 0.01 0"),
        ("DISK=[TYPE=fs, SIZE=11, FORMAT=raw]", "0 0 -"),
    ],
)
def test_an_offer_is_free_only_at_its_size(cloud, free, extra, expected):
    assert prices(cloud, instantiate(cloud, extra, free)) == expected


def test_a_free_vm_costs_the_list_prices_once_a_tenant_enlarges_it(cloud, free):
    oid = instantiate(cloud, template=free)
    assert hourly(cloud, oid) == "0 0"
    after(cloud, 0, "action", "poweroff", oid)
    cloud.admin("vm.resize", oid, text("CPU=0.2 MEMORY=200"), True)
    tenant(cloud, "vm.resize", oid, text("MEMORY=100"), True)
    assert hourly(cloud, oid) == "0 0"
    tenant(cloud, "vm.resize", oid, text("VCPU=2 MEMORY=200"), True)
    assert hourly(cloud, oid) == "4 2"


@pytest.mark.parametrize(
    "call",
    [("vm.diskresize", 0, "20"), ("vm.attach", text("DISK=[TYPE=fs, SIZE=1, FORMAT=raw]"))],
)
@pytest.mark.parametrize(("outcome", "expected"), [("done", "0 0 -"), ("failed", "0 0 0")])
def test_free_disks_get_the_list_price_only_if_they_grow(cloud, free, call, outcome, expected):
    hourly(cloud, oid := instantiate(cloud, template=free))
    tenant(cloud, call[0], oid, *call[1:])
    cloud.known.decide(results.finish, cloud.order(oid), {"outcome": outcome, "message": "full"})
    while row := cloud.order(oid):
        cloud.known.decide(results.finish, row, {"outcome": "done", "size_mb": 10})
    assert prices(cloud, oid) == expected


def test_a_special_price_holds_for_any_size(cloud, free):
    special = cloud.admin("template.allocate", text("NAME=special CPU=1 MEMORY=64 CPU_COST=1"))
    cloud.admin("template.chown", special, -1, ALICE.gid)
    cloud.admin("template.chmod", special, *[-1] * 3, 1, 1, *[-1] * 4, False)
    oid = instantiate(cloud, "CPU=2 VCPU=2", special)
    tenant(cloud, "vm.resize", oid, text("CPU=3"), True)
    assert hourly(cloud, oid) == "3 0"
