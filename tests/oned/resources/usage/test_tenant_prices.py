"""A tenant cannot make a VM cheaper by how they create or resize it."""

from contextlib import closing

import pytest

from oned.config import parse_config
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.hosts import reports
from tests.oned.resources.support.accounting import after, listed
from tests.oned.resources.support.decisions import ALICE, Known
from tests.oned.resources.support.life_cycle import REPORT, Cloud

text = TemplateArgument.parse
OFFER = "NAME=offer CPU=0.5 VCPU=2 MEMORY=100 CPU_COST=10 MEMORY_COST=0.01"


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
