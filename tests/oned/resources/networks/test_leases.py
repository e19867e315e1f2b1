"""Leases agree with a naive model: in the body, as rows, and during the migration."""

from contextlib import closing

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from lxml import etree

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.networks import Network, leases
from oned.resources.networks.lease_rows import CURSORS, GAPS, LEASES
from oned.resources.networks.ranges import Range
from tests.oned.resources.support.decisions import ONEADMIN, Known

SMALL = st.integers(0, 5)
SHAPES = st.lists(st.tuples(SMALL, st.none() | SMALL, st.integers(1, 6)), min_size=1, max_size=3)
STEP = st.tuples(st.sampled_from(["next", "next", "ip", "release"]), SMALL)


class Naive:
    """Tries every address in turn. ``used`` has the VM by range and index."""

    def __init__(self, shapes) -> None:
        self.ranges = [
            Range(id=at, mac=it[0], ip=it[1], size=it[2]) for at, it in enumerate(shapes)
        ]
        self.used = {}

    def take(self, vm, nic):
        taken = {it for at, index in self.used for it in self.ranges[at].address(index).values()}
        for each in self.ranges:
            for step in range(each.size):
                address = each.address(index := (each.next_index + step) % each.size)
                if nic.items() <= address.items() and taken.isdisjoint(address.values()):
                    self.used[each.id, index] = vm
                    if not nic:
                        each.next_index = (index + 1) % each.size
                    return each.id, index
        return None


def apply(draft, model, step, vm) -> None:
    if step == "release":
        for at, index in model.used:  # other VMs keep theirs
            nic = {"NETWORK_ID": "0", "AR_ID": str(at), **model.ranges[at].address(index)}
            leases.release(draft, vm, nic)
        model.used = {place: owner for place, owner in model.used.items() if owner != vm}
        return
    nic = {"IP": f"0.0.0.{vm}"} if step == "ip" else {}
    if expected := model.take(vm, nic):
        lease = leases.take(draft, draft.edit(Network, 0), vm, nic)
        assert (lease.range.id, lease.offset) == expected
    else:
        with pytest.raises(Failure, match="Cannot get IP/MAC lease"):
            leases.take(draft, draft.edit(Network, 0), vm, nic)


@settings(deadline=None, max_examples=60)
@given(SHAPES, st.lists(st.lists(STEP, min_size=1, max_size=3), min_size=12, max_size=16))
def test_overlapping_ranges_give_every_free_address_in_turn(shapes, entries):
    model = Naive(shapes)
    with closing(Known()) as zone:
        with zone.draft() as draft:
            draft.insert(Network(name="a", ranges=Naive(shapes).ranges))
        for steps in entries:
            with zone.draft() as draft:
                for step in steps:
                    apply(draft, model, *step)
            shown = etree.fromstring(zone(ONEADMIN, "one.vn.info", 0, False))
            assert shown.xpath("//VM/text()") == [str(vm) for _, vm in sorted(model.used.items())]
            assert shown.xpath("//NEXT_INDEX/text()") == [str(it.next_index) for it in model.ranges]
            rows = {row[1:3] for row in LEASES.find(zone)}
            assert {gap[1:] for gap in GAPS.find(zone)} == {(at, it + 1) for at, it in rows} - rows


def test_a_range_that_is_removed_leaves_nothing_to_its_successor(inventory):
    old = inventory.vm("NIC=[NETWORK_ID=0]")
    inventory(ONEADMIN, "one.vn.rm_ar", 0, 0, True)
    assert [table.count(inventory) for table in (LEASES, GAPS, CURSORS)] == [0, 0, 0]
    again = TemplateArgument.parse("AR=[TYPE=IP4, IP=10.0.0.10, SIZE=4]")
    inventory(ONEADMIN, "one.vn.add_ar", 0, again)
    new = inventory.vm("NIC=[NETWORK_ID=0]")
    inventory(ONEADMIN, "one.vm.action", "terminate", old.oid)
    assert LEASES.find(inventory) == [(0, 0, 0, new.oid)]


def test_holds_and_searches_are_limited(inventory, monkeypatch):
    monkeypatch.setattr(leases, "LEASES_MAX", 1)
    monkeypatch.setattr(leases, "PROBES_MAX", 1)
    inventory(ONEADMIN, "one.vn.hold", 0, TemplateArgument.parse("LEASES=[IP=10.0.0.10]"))
    with pytest.raises(Failure, match="1 leases at most"):
        inventory(ONEADMIN, "one.vn.hold", 0, TemplateArgument.parse("LEASES=[IP=10.0.0.11]"))
    with pytest.raises(Failure, match="Ask for a specific IP"):
        inventory.vm("NIC=[NETWORK_ID=0]")
