"""Writing records and surveying them: the agent on simulated hosts that share a datastore."""

import asyncio
from itertools import count

import msgspec
import pytest

from oned.agent.agent import Agent
from oned.agent.protocol import records, wire
from oned.agent.protocol.records import Header, Page, Stamp
from oned.agent.records import survey
from oned.controller.drivers.ssh import replies
from proof.orders import DATASTORES, Vm
from proof.sim.clock import Clock
from proof.sim.cloud.files import Directory
from proof.sim.cloud.hypervisor import Hypervisor
from proof.sim.cloud.system import SimSystem
from proof.sim.loop import Agenda, Loop

DATASTORE = f"{DATASTORES}/0"


class Bench:
    def __init__(self):
        self.agenda, self.errors, self.serials = Agenda(), [], count()
        self.loop = Loop(self.agenda, Clock(), failed=self.errors.append)
        self.hosts = [Hypervisor(name, self.loop) for name in ("a", "b")]
        self.agents = [Agent(SimSystem(host), {"history": "z", "term": 1}) for host in self.hosts]
        export = Directory(is_shared=True)
        for host, agent in zip(self.hosts, self.agents, strict=True):
            host.files.make_directory(DATASTORES)
            host.files.mount(DATASTORE, export)
            self.complete(agent.accept())
        self.files, self.vm = self.hosts[0].files, Vm(7)
        self.order(self.vm.prepare())

    def complete(self, work):
        task = self.loop.create_task(work)
        while not task.done():
            assert self.agenda.run_one(1000)
        assert not self.errors
        return task.result()

    def order(self, order):
        return self.complete(self.agents[0].run(order, print))

    def deposit(self, applied, history="z.a"):
        sealed = Header(1, self.vm.name, Stamp(0, history, applied)).render() + "AAAA"
        return {
            "directory": self.vm.directory,
            "sealed": sealed,
            "serial": next(self.serials),
            "is_detached": False,
        }

    async def write(self, *deposits, host=0, obsolete=()):
        query = {"deposits": deposits, "obsolete": obsolete, "datastores": []}
        return (await self.agents[host].ask({"query": "write-records", **query}))["details"][
            "errors"
        ]

    def stamp(self):
        content = self.files.read(f"{self.vm.directory}/.record", synced=True)
        return records.header_of(content.decode().strip()).stamp[1:]

    def ask(self, **changes):
        query = {"query": "survey-vms", "root": DATASTORES, "with_domains": True, "after": ""}
        query |= {"local": [], "shared": [], "skipped": [], **changes}
        result = self.complete(self.agents[0].ask(query))
        return replies.parse(wire.encode({"id": 1, "result": result}))["result"]

    def page(self, **changes):
        return msgspec.convert(self.ask(**changes)["details"], Page)


@pytest.fixture
def bench():
    yield (made := Bench())
    made.loop.bury()


@pytest.mark.parametrize(
    ("history", "applied", "replaces"),
    [("z.a", 11, True), ("z.a", 9, False), ("z", 99, False), ("z.a.b", 1, True), ("z.c", 1, True)],
)
def test_only_a_newer_record_replaces_one(bench, history, applied, replaces):
    for deposit in (bench.deposit(10), bench.deposit(applied, history)):
        assert bench.complete(bench.write(deposit)) == {}
    assert bench.stamp() == ((history, applied) if replaces else ("z.a", 10))
    assert bench.files.names(bench.vm.directory) == [".owner", ".record", "disk.0"]


async def after(milliseconds, work):
    await asyncio.sleep(milliseconds / 1000)
    return await work


async def together(*works):
    return await asyncio.gather(*works)


@pytest.mark.parametrize("host", [0, 1])
def test_the_newer_of_two_concurrent_writes_wins(bench, host):
    for step in range(60):
        older = after(step / 4, bench.write(bench.deposit(2 * step)))
        newer = after(7, bench.write(bench.deposit(2 * step + 1), host=host))
        assert bench.complete(together(older, newer))[1] == {}
        assert bench.stamp() == ("z.a", 2 * step + 1)


def test_a_write_never_recreates_a_directory_that_is_being_deleted(bench):
    outcomes = set()
    for step in range(40):
        bench.order(bench.vm.prepare())
        deletion = bench.agents[0].run(bench.vm.order("delete"), print)
        write = after(2 * step, bench.write(bench.deposit(step), host=1))
        outcomes.add(bool(bench.complete(together(deletion, write))[1]))
        assert bench.files.names(DATASTORE) == []
    assert outcomes == {False, True}


def test_the_directory_of_another_vm_with_the_same_id_is_left_alone(bench):
    bench.vm = Vm(7)
    assert "another VM" in bench.complete(bench.write(bench.deposit(1)))[bench.vm.directory]
    assert bench.files.names(bench.vm.directory) == [".owner", "disk.0"]


@pytest.mark.parametrize("directory", ["7", "records/vm-7-1"])
def test_an_obsolete_directory_with_a_disk_is_kept(bench, directory):
    bench.files.put(f"{(path := f'{DATASTORE}/{directory}')}/disk.1", b"data")
    assert list(bench.complete(bench.write(obsolete=[path]))) == [path]
    assert bench.files.read(f"{path}/disk.1") == b"data"


@pytest.mark.parametrize(
    ("fault", "value", "error"), [("free_mb", 0, "is full"), ("hanging_mount", DATASTORE, "hang")]
)
def test_a_failed_write_names_its_cause_and_fails_no_order(bench, fault, value, error):
    setattr(bench.hosts[0].health, fault, value)
    assert error in bench.complete(bench.write(bench.deposit(1)))[bench.vm.directory]
    assert (
        bench.order({**bench.vm.order("withdraw"), "record": bench.deposit(1)})["outcome"] == "done"
    )


def test_the_survey_shows_the_record_the_files_and_the_domain(bench):
    vm, deposit = bench.vm, bench.deposit(1)
    bench.order({**vm.boot(), "record": deposit})
    for name in ("disk.0.snap/1", "disk.5.part-1", ".incoming-3"):
        bench.files.put(f"{vm.directory}/{name}", b"x")
    page = bench.page()
    (directory,), (domain,) = page["directories"], page["domains"]
    assert (directory["subject"], directory["record"]) == (vm.name, [deposit["sealed"]])
    assert (
        {"disk.0", "disk.0.snap/1"}
        <= {*directory["files"]}
        <= {"disk.0", "disk.0.snap/1", "disk.1"}
    )
    assert directory["is_incoming"]
    assert (domain["name"], domain["uuid"], domain["disks"][0]["source"]) == (
        "one-7",
        vm.name,
        vm.disk,
    )


@pytest.mark.parametrize("content", [b"", b"\xff" * 2_000_000], ids=["empty", "binary"])
def test_a_damaged_record_differs_from_none_and_is_replaced(bench, content):
    assert bench.page()["directories"][0]["record"] == []
    bench.files.put(f"{bench.vm.directory}/.record", content)
    assert bench.page()["directories"][0]["record"] == [records.DAMAGED]
    bench.complete(bench.write(bench.deposit(1)))
    assert bench.stamp() == ("z.a", 1)


def test_pages_fit_into_replies_and_list_each_directory_once(bench):
    paths = [f"{DATASTORES}/1/stored/8-2-99", f"{DATASTORES}/100/records/vm-9-1"]
    paths += [f"{DATASTORE}/{oid}" for oid in range(100, 101 + survey.PAGE_ITEMS)]
    for number, path in enumerate(paths):
        sealed = bench.deposit(1)["sealed"].ljust(records.LENGTH_MAX * (number < 3), "A")
        bench.files.put(f"{path}/.record", sealed.encode())
    pages = [bench.page()]
    while pages[-1]["next"]:
        pages.append(bench.page(after=pages[-1]["next"]))
    listed = [directory["path"] for page in pages for directory in page["directories"]]
    assert listed == sorted([*paths, bench.vm.directory])


def test_a_shared_datastore_is_read_only_by_the_host_that_is_asked_to(bench):
    bench.files.put(f"{DATASTORE}/.shared", b"")
    pages = [bench.page(), bench.page(skipped=[DATASTORE]), bench.page(shared=[DATASTORE])]
    seen = [(page["unlisted"], len(page["directories"])) for page in pages]
    assert seen == [([DATASTORE], 0), ([], 0), ([], 1)]


def test_what_cannot_be_read_does_not_look_empty(bench):
    assert "not mounted" in bench.page(shared=["/mnt/5"])["errors"]["/mnt/5"]
    bench.hosts[0].health.hanging_mount = DATASTORE
    assert "hang" in bench.page()["errors"][DATASTORE]
    bench.hosts[0].health.libvirt_is_down = True
    assert bench.ask()["outcome"] == "failed"
    assert bench.ask(with_domains=False)["outcome"] == "done"
