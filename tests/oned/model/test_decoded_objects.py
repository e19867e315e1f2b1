"""The cache of decoded objects returns what the parser would, and stays within its bound."""

import tracemalloc
from dataclasses import replace

import pytest

from oned.model.access.permissions import Lock, Permissions
from oned.model.pools import decoded
from oned.model.pools.decoded import CACHE, Decoded
from oned.resources.documents import Document
from oned.resources.hosts.model import Capacity, Host
from oned.resources.images import snapshot_tree
from oned.resources.networks import Network
from oned.resources.networks.ranges import Range
from oned.resources.settings.backup_settings import Backups
from oned.resources.vms.model import HistoryRecord, Vm
from oned.template import Template, xml
from proof.sim.decoded import differences

RECORD = HistoryRecord(
    oid=1, hostname="a b", hid=2, cid=3, stime=4, vm_mad="kvm", tm_mad="ssh", ds_id=5, action=6
)
DOCUMENT, VM = Document(oid=1, name="a", type=7), Vm(oid=1, name="a", stime=7)


@pytest.fixture(autouse=True)
def empty_cache():
    CACHE.clear()


def booked_host():
    host = Host(oid=1, name="a", im_mad="kvm", vm_mad="qemu", cluster_id=2, cluster="c")
    host.book(9, Capacity(100, 200, 300), arrives=True)
    return host


@pytest.mark.parametrize(
    "written",
    [
        replace(DOCUMENT, name="é x", type=-1, permissions=Permissions(0o751)),
        replace(DOCUMENT, template=Template.parse('Z="</TEMPLATE></DOCUMENT>\n" TEMPLATE=[B=1]')),
        replace(DOCUMENT, lock=Lock(1, 2, 3), name="a&<b>"),
        replace(DOCUMENT, unknown_xml="<NEW><TEMPLATE>1</TEMPLATE></NEW>"),
        replace(VM, record=RECORD, egid=4, lock=Lock(1, 2, 3), sched_actions={7, 8}),
        replace(VM, backups=Backups({"MODE": "FULL"}, frozenset({3}))),
        replace(VM, spec=Template.parse("NIC=[A=1] CPU=1"), template=Template.parse("A=2")),
        replace(VM, template=Template.parse('A="</USER_TEMPLATE>" TEMPLATE=[A="<TEMPLATE>"]')),
        replace(VM, spec=Template.parse('USER_TEMPLATE=[A="</TEMPLATE>"]')),
        replace(VM, record=replace(RECORD, hostname="a&b", tm_mad="")),
        booked_host(),
    ],
)
def test_a_written_object_reads_back_with_and_without_the_cache(written):
    body, model = written.body(), type(written)
    assert model.parse(body) == written
    CACHE.clear()
    written.remember(body)
    assert body in CACHE.entries
    assert not [*differences(body)]
    assert model.parse(body) == written


def test_a_carriage_return_reads_back_as_on_every_other_server():
    document = replace(DOCUMENT, name="a\rb")
    document.remember(body := document.body())
    assert Document.parse(body).name == "a\nb"


def change_vm(vm):
    vm.spec.add("NIC", "other")
    vm.template.remove("A")
    vm.record.hid = 9
    vm.sched_actions.add(1)
    vm.snapshots[0] = snapshot_tree.EMPTY


def change_network(network):
    network.ranges[0].attributes["DNS"] = "192.0.2.1"
    network.ranges.append(network.ranges[0])
    network.clusters.add(3)


@pytest.mark.parametrize("is_written", [True, False])
@pytest.mark.parametrize(
    ("build", "change"),
    [
        (
            lambda: Vm(
                oid=1,
                name="a",
                stime=7,
                record=replace(RECORD),
                spec=Template.parse("NIC=[A=1]"),
                template=Template.parse("A=1"),
            ),
            change_vm,
        ),
        (booked_host, lambda host: host.book(10, Capacity(1, 1, 1), arrives=True)),
        (
            lambda: Network(oid=1, name="a", ranges=[Range(id=0, mac=1, ip=1, size=2)]),
            change_network,
        ),
    ],
)
def test_neither_the_writer_nor_a_reader_changes_what_the_next_one_reads(build, change, is_written):
    first = build()
    body, model = first.body(), type(first)
    if is_written:
        first.remember(body)
        change(first)
    for _ in range(2):
        change(model.parse(body))
    assert model.parse(body) == build()


def test_a_write_replaces_the_former_body():
    Document.parse(former := DOCUMENT.body())
    (renamed := replace(DOCUMENT, name="b")).remember(renamed.body(), former)
    assert [*CACHE.entries] == [renamed.body()]
    assert CACHE.size == decoded.size_of(renamed.body())


def test_the_least_recently_used_bodies_leave_and_a_large_one_never_enters():
    bodies = [f"<A>{number:03}</A>" for number in range(40)]
    cache = Decoded(20 * decoded.size_of(bodies[0]))
    for body in bodies:
        cache.put(Document, body, {})
        assert cache.get(Document, bodies[0]) == {}
    cache.put(Document, bodies[0] * 3, {})
    assert cache.entries.keys() == {bodies[0], *bodies[-19:]}
    assert cache.get(Vm, bodies[0]) is None


@pytest.mark.parametrize(
    "text",
    [
        "",
        "A=" + "x" * 20_000,
        f'A="{"x" * 5000}\N{ROCKET}"',
        " ".join(f"A{number}=N" for number in range(300)),
        " ".join(f"A{number}=[B=N]" for number in range(200)),
    ],
    ids=["empty", "a long value", "wide characters", "many values", "many vectors"],
)
def test_an_entry_takes_no_more_memory_than_it_is_charged(text):
    vms = [
        replace(VM, oid=oid, record=RECORD, spec=Template.parse(text.replace("=N", f"=n{oid}")))
        for oid in range(20)
    ]
    Vm.parse(vms.pop().body()).spec.names()
    CACHE.clear()
    tracemalloc.start()
    for vm in vms:
        loaded = Vm.parse(vm.body())
        loaded.spec.set("Z", "1")
        loaded.body()
    xml._read_cached.cache_clear()
    used, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert len(CACHE.entries) == len(vms)
    assert CACHE.size / 10 < used < CACHE.size
