"""The cost of a call does not depend on the size of the cloud."""

from contextlib import closing
from dataclasses import replace

import pytest

from oned.api import listings
from oned.model.accounts.groups import Group
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import usage
from oned.model.tables import rows
from oned.model.tables.entry import Change, Statement, encode
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.images import Image
from oned.resources.networks import Network
from oned.resources.networks.lease_rows import LEASES, LeaseEditor
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN, new_call
from tests.oned.resources.support.inventory import Inventory

text = TemplateArgument.parse

VM = """CPU=1 MEMORY=64 DISK=[IMAGE_ID=0] NIC=[NETWORK_ID=0] GRAPHICS=[TYPE=vnc, PASSWD=clear]
CONTEXT=[PASSWORD=secret] LABELS="a<b" """
ALLOCATE = ("one.vm.allocate", text(VM), True)


class Recording(Inventory):
    """Records queries and entries, and remembers ids like a leader."""

    def __init__(self) -> None:
        self.queries, self.entries, self.ids = [], [], {}
        super().__init__()

    def rows(self, sql, parameters=()):
        self._is_executing = False  # Newer versions of SQLite also report steps while compiling.
        found = super().rows(sql, parameters)
        self.queries.append((Statement(sql, parameters), found))
        return found

    def write(self, statements) -> None:
        self.entries.append(len(encode(Change(tuple(statements)))))
        super().write(statements)

    def last_id(self, table):
        return self.ids.get(table)

    def cost(self, caller, *call) -> tuple[int, int]:
        """Make a call, and return the bytes of its entry and the steps that SQLite executed."""
        steps = []
        self._connection.set_trace_callback(lambda _: setattr(self, "_is_executing", True))
        self._connection.set_progress_handler(lambda: steps.append(self._is_executing), 1)
        self(caller, *call)
        self._connection.set_progress_handler(None, 1)
        self._connection.set_trace_callback(None)
        return self.entries[-1], sum(steps)

    def propose(self, method, *arguments):
        """Decide a call without applying it. Return its change, and the rows it depends on."""
        self.queries.clear()
        METHODS.get(method).handler(call := new_call(self, ONEADMIN), *arguments)
        self.ids |= call.ids
        tracked = [each for each in self.queries if " FROM acl" not in each[0].sql]
        return call.changes, {key for each in tracked for key in rows.read(*each)}

    def listed(self, caller, method, *arguments) -> str:
        return "".join(listings.read(self(caller, method, *arguments), self))

    def vm_answers(self, caller) -> list[str]:
        pools = [
            self.listed(caller, f"one.vmpool.{verb}", *chosen, "")
            for verb in ("info", "infoextended")
            for chosen in ((-2, -1, -1, -1), (-3, 1, -2, -2), (-1, 0, 1, 2))
        ]
        return [*pools, self(caller, "one.vm.info", 0, False)]


def touched(change) -> set:
    return {key for statement in change for key in rows.written(statement)}


@pytest.fixture
def zone():
    with closing(Recording()) as made:
        yield made


@pytest.fixture
def large():
    with closing(Recording()) as made:
        fill(made, 20_000)
        yield made


def fill(zone, count) -> None:
    """Give a zone many references, and a range that is full up to its last addresses."""
    many = range(1000, 1000 + count)
    with zone.draft() as draft:
        usage.charge(
            draft, ALICE.uid, ALICE.gid, {("IMAGE", str(it), "RVMS"): 1 for it in many[:1100]}
        )
        (only,) = draft.edit(Network, 0).ranges
        only.size = count + 4
        editor = LeaseEditor.of(draft, 0, only)
        for index, vm in enumerate(many):
            editor.take(index, vm)
        for model, oid in ((Image, 0), (Datastore, 1), (Cluster, 0), (Group, 1)):
            references = next(iter(draft.edit(model, oid).reference_sets().values()))
            for member in many[:2500]:
                references.add(member)


def test_a_large_zone_costs_as_much_as_an_empty_one(zone, large):
    assert LEASES.count(large) == 20_000
    for call in (
        (ALICE, *ALLOCATE),
        (ALICE, *ALLOCATE),
        (ALICE, "one.vm.action", "terminate", 0),
        (ALICE, "one.image.allocate", text("NAME=new PATH=/var/tmp/a"), 1, False),
        (ONEADMIN, "one.host.allocate", "node2", "dummy", "dummy", -1),
        (ONEADMIN, "one.user.allocate", "carol", "password", "core", ()),
        (ONEADMIN, "one.vn.rename", 0, "wan"),
    ):
        for cost, usual in zip(large.cost(*call), zone.cost(*call), strict=True):
            assert cost < 1.2 * usual, call[1]
    assert large.cost(ONEADMIN, "one.vn.rm_ar", 0, 0, True)[0] < 3000


def test_creating_a_vm_scans_no_table(zone):
    zone(ALICE, "one.template.allocate", text(f"NAME=a {VM}"))
    zone.queries.clear()
    zone(ALICE, *ALLOCATE)
    zone(ALICE, "one.template.instantiate", 0, "", False, text(""), False)
    for (sql, parameters), _ in list(zone.queries):
        for *_, step in zone.rows(f"EXPLAIN QUERY PLAN {sql}", parameters):
            assert not step.startswith("SCAN") or step.split()[1] in ("acl", "json_each"), sql


def test_vms_are_shown_without_parsing_or_sorting(zone, monkeypatch):
    zone(ALICE, *ALLOCATE)
    monkeypatch.setattr(Vm, "parse", None)
    zone.queries.clear()
    answers = zone.vm_answers(ALICE)
    assert all("[vnc]" in each for each in (answers[0], answers[3], answers[-1]))
    for (sql, parameters), _ in list(zone.queries):
        plan = str(zone.rows(f"EXPLAIN QUERY PLAN {sql}", parameters))
        assert "TEMP B-TREE" not in plan
        assert "CROSS JOIN" not in sql or "COVERING INDEX vm_pool_" in plan


def test_a_list_hides_what_became_a_secret_after_it_was_stored(zone):
    zone(ALICE, *ALLOCATE)
    assert "clear" in zone.vm_answers(ALICE)[0]
    zone.config = replace(zone.config, encrypted_attributes={"VM": ("GRAPHICS/PASSWD",)})
    assert "clear" not in "".join(zone.vm_answers(ALICE))


def test_allocations_in_flight_do_not_wait_for_each_other(zone):
    zone(ONEADMIN, *ALLOCATE)
    in_flight = []
    for _ in range(3):
        change, read = zone.propose(*ALLOCATE)
        assert read.isdisjoint(touched(in_flight))
        in_flight += change
    zone.write(in_flight)
    assert [row[2:] for row in LEASES.find(zone)] == [(0, 0), (1, 1), (2, 2), (3, 3)]
    with pytest.raises(Failure, match="Cannot get IP/MAC lease"):
        zone(ONEADMIN, *ALLOCATE)


@pytest.mark.parametrize(
    "other",
    [
        ("one.vn.hold", 0, text("LEASES=[IP=10.0.0.11]")),
        ("one.vn.update_ar", 0, text("AR=[AR_ID=0, SIZE=1]")),
        ("one.vm.action", "terminate", 0),
    ],
)
def test_a_call_that_depends_on_an_allocation_waits_for_it(zone, other):
    zone(ONEADMIN, *ALLOCATE)
    change, _ = zone.propose(*ALLOCATE)
    assert zone.propose(*other)[1] & touched(change)


def test_the_last_two_users_of_an_image_do_not_count_on_each_other(zone):
    for _ in range(2):
        zone.vm("DISK=[IMAGE_ID=0]", ONEADMIN)
    change, _ = zone.propose("one.vm.action", "terminate", 0)
    assert zone.propose("one.vm.action", "terminate", 1)[1] & touched(change)
