"""Full disks, hanging mounts and slow sources: agent and links on a simulated host and clock."""

import asyncio
from collections import Counter
from itertools import pairwise

import pytest

from oned.agent import timeout_factors
from oned.agent.agent import Agent
from oned.agent.errors import Failed
from oned.agent.system import ASLEEP, CRASHED, IO_ERROR
from oned.controller.drivers.interface import LoginRefused
from oned.controller.links import Links
from oned.controller.slots import Slots
from oned.controller.tasks import Tasks
from oned.model.tables.orders import Target
from proof.orders import DATASTORES, Vm, origin
from proof.sim.clock import Clock
from proof.sim.cloud.facets import switch_filter
from proof.sim.cloud.files import DiskImage
from proof.sim.cloud.hypervisor import Hypervisor
from proof.sim.cloud.system import SimSystem
from proof.sim.loop import Agenda, Loop

TOKEN = {"history": "zone", "term": 1}
IMAGE = "/var/tmp/image"


class Bench:
    """One host with a running VM. It is also the driver of ``links``."""

    def __init__(self) -> None:
        self.agenda, self.errors, self.reports = Agenda(), [], []
        self.loop = Loop(self.agenda, Clock(), failed=self.errors.append)
        self.host, self.vm = Hypervisor("node", self.loop), Vm()
        self.host.files.put(IMAGE, DiskImage())
        self.agent = Agent(SimSystem(self.host), TOKEN)
        self.links, self.refusals = Links({"ssh": self}, TOKEN, Tasks()), None
        self.start(self.agent.accept())
        self.order(self.vm.prepare(IMAGE))
        self.order(self.vm.boot())
        self.start(self._listen())

    async def connect(self, _host, _token):
        if self.refusals is None:
            return self.agent
        self.refusals.append(self.agenda.now)
        raise LoginRefused("refused")

    async def _listen(self):
        stream = self.agent.reports(hypervisor="kvm", datastores=DATASTORES, interval_seconds=60)
        async for report in stream:
            self.reports.append(report)

    def wait(self, seconds):
        end = self.agenda.now + seconds
        while self.agenda.run_one(end):
            assert not self.errors

    def start(self, work, seconds=5):
        task = self.loop.create_task(work)
        self.wait(seconds)
        return task

    def order(self, order, seconds=5):
        return self.start(self.agent.run(order, print), seconds)

    def stat(self, path, uid, seconds=0):
        query = {"query": "stat", "origin": origin(path)}
        return self.start(self.links.ask(Target("ssh", "node"), query, uid), seconds)


@pytest.fixture
def bench():
    yield (made := Bench())
    made.loop.bury()


def test_a_guest_resumes_only_after_a_full_disk_has_space(bench):
    bench.host.health.free_mb = 0
    bench.host.halt(bench.vm.name, IO_ERROR)
    assert IO_ERROR in bench.order(bench.vm.order("reboot"), 100).result()["message"]
    assert IO_ERROR in bench.reports[-1]["halted"][bench.vm.domain]
    bench.host.health.free_mb = 100
    bench.wait(2)
    assert bench.reports[-1]["halted"] == {}
    bench.host.halt(bench.vm.name, "paused (user)")
    bench.wait(100)
    assert bench.host.halted == {bench.vm.name: "paused (user)"}


@pytest.mark.parametrize(("free_mb", "outcome"), [(99, "failed"), (100, "done")])
def test_a_storage_host_takes_a_vm_only_if_it_has_space(bench, free_mb, outcome):
    bench.host.health.free_mb = free_mb
    order = Vm().order("reserve", is_mounted=False, size_mb=100)
    assert bench.order(order).result()["outcome"] == outcome


def test_a_guest_with_a_broken_disk_is_resumed_less_and_less_often(bench):
    resumed = 0
    for _ in range(120):
        bench.host.halt(bench.vm.name, IO_ERROR)
        bench.wait(1)
        resumed += not bench.host.halted
    assert resumed == 5  # after 0, 5, 15, 35 and 75 seconds


@pytest.mark.parametrize(("state", "seconds"), [(CRASHED, 1), (IO_ERROR, 61)])
def test_a_guest_that_cannot_shut_down_is_destroyed_with_a_warning(bench, state, seconds):
    bench.host.health.free_mb = 0
    bench.host.halt(bench.vm.name, state)
    result = bench.order(bench.vm.order("shutdown", 60), seconds).result()
    assert f"was {state} and could not shut down, so it was destroyed" in result["warning"]
    assert bench.host.domains == {}


@pytest.mark.parametrize("state", [None, IO_ERROR, CRASHED])
def test_a_patient_shutdown_destroys_only_a_crashed_guest(bench, state):
    bench.host.health.free_mb = 0
    bench.host.health.shutdown_seconds = 1000
    if state:
        bench.host.halt(bench.vm.name, state)
    result = bench.order(bench.vm.order("shutdown", 60, is_patient=True), 61).result()
    survives = state != CRASHED
    assert result["running"] == bool(bench.host.domains) == survives
    assert ("--hard" in result.get("message", "")) == survives


@pytest.mark.parametrize("state", [ASLEEP, IO_ERROR])
@pytest.mark.parametrize("action", ["shutdown", "reboot", "reset"])
def test_a_guest_that_can_run_is_woken_first(bench, state, action):
    bench.host.halt(bench.vm.name, state)
    result = bench.order(bench.vm.order(action)).result()
    assert (result, bench.host.halted) == ({"outcome": "done", "running": action != "shutdown"}, {})


def test_a_hanging_mount_delays_only_its_datastore(bench):
    mount = bench.host.health.hanging_mount = f"{DATASTORES}/100"
    bench.host.files.put(f"{mount}/image", DiskImage())
    waiting = bench.order(Vm().prepare(f"{mount}/image"), 100)
    report = bench.reports[-1]
    assert (report["problems"], report["directories"]) == ([], [f"0/{bench.vm.oid}"])
    assert report["warnings"][0].startswith(f"{mount} does not answer")
    assert bench.order(Vm().prepare(IMAGE)).result()["outcome"] == "done"
    assert bench.stat(IMAGE, 2, 5).result()["outcome"] == "done"
    assert not waiting.done()
    bench.host.health.hanging_mount = ""
    bench.wait(15)
    assert (waiting.result()["outcome"], bench.reports[-1]["warnings"]) == ("done", [])


@pytest.mark.parametrize(("factor", "is_reported"), [(1, True), (30, False)])
def test_a_slow_mount_is_reported_only_after_its_timeout(bench, monkeypatch, factor, is_reported):
    monkeypatch.setitem(timeout_factors.FACTORS, "mounts", factor)
    mount = bench.host.health.hanging_mount = f"{DATASTORES}/100"
    bench.host.files.put(f"{mount}/image", DiskImage())
    bench.reports.clear()
    bench.wait(70)
    bench.host.health.hanging_mount = ""
    bench.wait(15)
    assert bench.reports
    assert any(it["warnings"] for it in bench.reports) == is_reported


@pytest.mark.parametrize(("refusals", "seconds"), [(0, 1), (2, 3)])
def test_flows_return_soon_after_the_switch_restarts(bench, monkeypatch, refusals, seconds):
    switch, load, left = bench.host.switch, switch_filter._Flows.load, iter(range(refusals))

    async def load_once_started(*arguments):
        if next(left, None) is not None:
            raise Failed("connection refused")
        await load(*arguments)

    switch.reserved["tap"] = "ovs0"
    port = {"bridge": "ovs0", "groups": [], "macs": [], "ips": [], "is_on_switch": True}
    ruleset = {"ports": {"tap": port}, "groups": {}, "networks": {}}
    bench.start(bench.agent.ask({"query": "enforce", "serial": 1, "ruleset": ruleset}))
    monkeypatch.setattr(switch_filter._Flows, "load", load_once_started)
    switch.restart()
    assert switch.port("tap") is None
    bench.wait(seconds)
    assert switch.port("tap") == port


@pytest.mark.parametrize("action", ["shutdown", "reboot", "reset"])
def test_a_guest_is_left_alone_while_its_datastore_hangs(bench, action):
    bench.host.health.hanging_mount, events = f"{DATASTORES}/0", list(bench.host.events)
    result = bench.order(bench.vm.order(action, 60), 70).result()
    assert (result["outcome"], result["running"]) == ("unknown", True)
    assert f"{DATASTORES}/0 does not answer" in result["message"]
    assert bench.host.events == events
    assert bench.order(bench.vm.order("destroy")).result()["running"] is False


def test_a_boot_waits_for_the_datastore_of_a_backing_file(bench):
    bench.order(bench.vm.order("destroy"))
    mount = bench.host.health.hanging_mount = f"{DATASTORES}/100"
    bench.host.files.put(f"{mount}/image", DiskImage())
    order, base = bench.vm.boot(), f"<backingStore><source file='{mount}/image'/></backingStore>"
    order["work"]["xml"] = order["work"]["xml"].replace("</disk>", f"{base}</disk>", 1)
    booting = bench.order(order, 30)
    assert bench.host.domains == {}
    bench.host.health.hanging_mount = ""
    bench.wait(10)
    assert booting.result()["running"]


@pytest.mark.parametrize("expires", [True, False])
def test_a_takeover_waits_for_the_locks_of_the_fenced_host(bench, expires):
    bench.host.files.put(f"{DATASTORES}/0/.shared", b"")
    other = Hypervisor("other", bench.loop)
    other.peers = bench.host.peers = {"node": bench.host, "other": other}
    other.files.find(DATASTORES).change({"0": bench.host.files.find(f"{DATASTORES}/0")})
    agent, lines = Agent(SimSystem(other), TOKEN), []
    bench.start(agent.accept())
    order = bench.vm.order("take-over", 3600, disks=None, port=0, former_epoch=1)
    order["work"]["machine"].update(storage="shared", epoch=2)
    taking = bench.start(agent.run(order, lines.append), 300)
    assert (taking.done(), "lock on" in lines[-1]) == (False, True)
    if expires:
        bench.host.stop(bench.host.domains[bench.vm.name])
    bench.wait(5 if expires else 40)
    assert taking.result() == {"outcome": "done", "running": False}


def test_domains_are_reported_even_if_all_datastores_hang(bench):
    bench.host.health.hanging_mount = DATASTORES
    bench.wait(70)
    assert bench.reports[-1]["problems"][0].startswith(f"{DATASTORES} does not answer")
    assert bench.reports[-1]["domains"] == {bench.vm.domain: bench.vm.name}


def test_slow_sources_delay_only_their_user_who_is_told_why(bench):
    bench.host.health.hanging_mount = "/slow"
    slow = [bench.stat("/slow/image", uid=2) for _ in range(100)]
    assert sum(not call.done() for call in slow) == 2 + 32
    quick = [bench.stat(IMAGE, uid=3) for _ in range(10)]
    bench.wait(1)
    assert {call.result()["outcome"] for call in quick} == {"done"}
    bench.wait(58)
    assert all("Download it, and upload" in call.result()["message"] for call in slow[:2])
    assert all("too many calls" in call.result()["message"] for call in slow[2:])


def test_slots_are_bounded_and_go_to_the_user_with_the_fewest(bench):
    slots, started = Slots(per_user=4), []

    async def copy(user):
        async with slots.hold("node", user):
            started.append(user)
            await asyncio.Event().wait()

    copies = [bench.start(copy(user), 0) for user in range(12) for _ in range(5)]
    assert Counter(started) == {0: 4, 1: 4} | dict.fromkeys(range(2, 10), 1)
    for task in copies[:3]:
        task.cancel()
    bench.wait(1)
    assert started[16:] == [10, 11]


def test_refused_logins_do_not_add_up_to_a_penalty_of_openssh(bench):
    bench.refusals = []
    for _ in range(30):
        bench.stat(IMAGE, 2, 1)
    assert min(later - earlier for earlier, later in pairwise(bench.refusals)) > 5
