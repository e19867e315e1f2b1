"""Calls whose work needs pauses give the same answers, and their checks stay exact."""

import asyncio

import pyone
import pytest

from oned.model.calls import long_changes, slices
from oned.transactions.slicing import LongWork

RANGE = "AR=[TYPE=IP4, IP=10.0.{}.1, SIZE=4]"


@pytest.fixture
async def tenants(one, as_user):
    """Six users, a network template for them, and four networks on its bridge."""
    template = await one("vntemplate.allocate", "NAME=t VN_MAD=fw BRIDGE=br0")
    await one("vntemplate.chmod", template, 1, 1, 0, 1, 0, 0, 1, 0, 0)
    for number in range(4):
        await one("vn.allocate", f"NAME=n{number} VN_MAD=fw BRIDGE=br0 {RANGE.format(number)}", -1)
    for number in range(6):
        await one("user.allocate", f"u{number}", "password", "core")
    return [as_user(f"u{number}:password") for number in range(6)]


async def test_only_one_of_concurrent_calls_gets_a_range(tenants, monkeypatch):
    monkeypatch.setattr(slices, "SLICE", 1)
    calls = [each("vntemplate.instantiate", 0, "", RANGE.format(9)) for each in tenants]
    outcomes = await asyncio.gather(*calls, return_exceptions=True)
    assert [it for it in outcomes if "would overlap virtual network 4" not in str(it)] == [4]


async def test_a_range_with_random_addresses_is_compared_once(one, tenants, monkeypatch):
    await one("vntemplate.update", 0, "FILTER_IP_SPOOFING=NO", 1)  # An ETHER range has no filter.
    monkeypatch.setattr(slices, "SLICE", 1)
    assert await tenants[0]("vntemplate.instantiate", 0, "", "AR=[TYPE=ETHER, SIZE=1]") == 4


async def test_reads_give_the_same_answers_with_pauses(tenants, monkeypatch):
    async def answers():
        vm, pool = await one("vm.info", 0), await one("secgrouppool.info", -2, -1, -1)
        leases = (await one("vn.info", 0)).AR_POOL.AR[0].LEASES.LEASE
        members = [it.UPDATED_VMS.ID for it in pool.SECURITY_GROUP]
        return vm.TEMPLATE["SECURITY_GROUP_RULE"], [it.VM for it in leases], members

    one, rule = tenants[0], "RULE=[PROTOCOL=ALL, RULE_TYPE=INBOUND, NETWORK_ID=1]"
    for name in "ab":  # so long that the list is streamed
        await one("secgroup.allocate", f"NAME={name} {rule} NOTE={'x' * 99_000}")
    await one("vm.allocate", "CPU=1 MEMORY=1 NIC=[NETWORK_ID=0, SECURITY_GROUPS=100]", True)
    at_once = await answers()
    monkeypatch.setattr(slices, "SLICE", 1)
    assert await answers() == at_once
    assert sorted(at_once[2]) == [[], [], [0]]
    with pytest.raises(pyone.OneNoExistsException):
        await one("secgroup.allocate", f"NAME=c {rule} {rule.replace('=1', '=9')}")


@pytest.mark.parametrize("disturbed", range(long_changes.ATTEMPTS + 1))
async def test_a_long_change_loses_nothing_that_changes_meanwhile(one, monkeypatch, disturbed):
    async def resume(self, unfinished, original=LongWork.resume):
        await original(self, unfinished)
        if len(notes) < disturbed:
            notes.append(f"NOTE_{len(notes)}")
            await one("host.update", 0, f"{notes[-1]}=kept", 1)
            await add_host(notes[-1])

    async def add_host(name):
        await one("host.status", await one("host.allocate", name, "dummy", "dummy", 0), 2)

    notes = []
    await add_host("first")
    monkeypatch.setattr(slices, "SLICE", 1)
    monkeypatch.setattr(LongWork, "resume", resume)
    await one("cluster.rename", 0, "renamed")
    hosts = (await one("hostpool.info")).HOST
    assert [it.CLUSTER for it in hosts] == ["renamed"] * (1 + disturbed)
    assert [name for name in (await one("host.info", 0)).TEMPLATE if "NOTE" in name] == notes


async def test_a_long_change_is_refused_for_what_is_true_at_its_end(one, monkeypatch):
    async def resume(self, unfinished, original=LongWork.resume):
        await original(self, unfinished)
        await one("cluster.allocate", "taken")

    monkeypatch.setattr(slices, "SLICE", 1)
    monkeypatch.setattr(LongWork, "resume", resume)
    with pytest.raises(pyone.OneException, match="collides with cluster 100"):
        await one("cluster.rename", 0, "taken")
