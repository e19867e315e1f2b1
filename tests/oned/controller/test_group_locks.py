"""The lock of a volume group: the leader's loop, its table and two agents, on a simulated clock."""

from contextlib import closing
from types import SimpleNamespace

import pytest

from oned.agent import agent
from oned.agent.execution import group_locks
from oned.agent.execution.action import Action
from oned.agent.protocol.group_locks import WAITING
from oned.base.clock_and_rng import SYSTEM
from oned.controller.drivers.interface import Silent
from oned.controller.group_locks import GroupLocks
from oned.controller.links import Links
from oned.controller.tasks import Tasks
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.observed import Progress
from oned.model.tables import zone_history
from oned.resources.hosts import fences
from oned.resources.reactions.group_locks import holders
from proof.orders import Subject
from proof.sim.clock import Clock
from proof.sim.cloud.hypervisor import Hypervisor
from proof.sim.cloud.system import SimSystem, lock_path
from proof.sim.loop import Agenda, Loop
from tests.oned.resources.support.decisions import ONEADMIN, Known, new_call

GROUP = "vg-one-0"
A, B, C = NAMES = ("kvm-a", "kvm-b", "kvm-c")
SILENT = (
    f"{WAITING}{GROUP}, which kvm-a holds. kvm-a does not answer. If it is down, power it off and"
    " run: onehost fenced kvm-a"
)


class Zone:
    """It is also the leader's ``Changes`` and its driver. ``begun`` has the host of each change."""

    def __init__(self, known):
        self.known, self.agenda, self.errors = known, Agenda(), []
        self.loop = Loop(self.agenda, Clock(), failed=self.errors.append)
        self.services = SimpleNamespace(database=SimpleNamespace(reader=known))
        self.hosts = {name: Hypervisor(name, self.loop) for name in NAMES}
        self.cut, self.begun, self.term, self.tasks = set(), [], 0, Tasks()
        for name in NAMES:
            self.call("host.allocate", name, "kvm", "kvm", -1)
        self.elect()

    def call(self, method, *arguments):
        return self.known(ONEADMIN, f"one.{method}", *arguments)

    def elect(self):
        self.tasks.cancel_all()
        self.term += 1
        self.token = {"history": zone_history.read(self.known), "term": self.term}
        self.locks = GroupLocks(self, Links({"ssh": self}, self.token, self.tasks), self.tasks)
        self.loop.call_soon(self.locks.load)
        self.wait(1)

    def restore(self):
        """Restore a backup from before any lock was granted."""
        self.known.rows("DELETE FROM volume_group_locks")
        self.known.write([zone_history.rebuilt(self.known, 2, SYSTEM.token)])
        self.elect()

    def declare_fenced(self, oid):
        self.call("host.status", oid, 2)
        self.call("host.fenced", oid)
        self.wait(10)

    def read(self, look, *arguments):
        return look(new_call(self.known, ONEADMIN), *arguments)

    async def decide(self, decision, *arguments):
        self.known.decide(decision, *arguments)

    async def connect(self, host, token):
        def reach():
            if host in self.cut:
                raise Silent(f"no route to {host}")

        async def ask(query):
            reach()
            return await served.ask(query)

        reach()
        served = agent.Agent(SimSystem(self.hosts[host]), token)
        await served.accept()
        return SimpleNamespace(run=served.run, ask=ask, close=lambda: None)

    def change(self, host, seconds=1, timeout=3600, group=GROUP):
        """Send an order whose program takes so long. Return its progress and its task."""
        order = Subject().order("change", timeout, group=group, takes=seconds)
        progress, locks = Progress(), self.locks

        def note(line):
            progress.output = line
            locks.follow(order["id"], host, progress)

        async def send():
            connection = await self.connect(host, self.token)
            return locks.explain(await connection.run(order, note))

        task = self.loop.create_task(send())
        self.wait(0.5)
        return progress, task

    async def run_program(self, attempt, work):
        host = attempt.system.host
        async with group_locks.hold(attempt, work["group"]) as lock:
            self.begun.append(host.name)
            await host.run_program(work["takes"], lambda: None, lock_path(lock))
        return {"outcome": "done"}

    def wait(self, seconds):
        end = self.agenda.now + seconds
        while self.agenda.run_one(end):
            assert not self.errors


@pytest.fixture
def zone(monkeypatch):
    with closing(Known()) as known:
        zone = Zone(known)
        monkeypatch.setitem(agent._ACTIONS, "change", Action(zone.run_program))
        yield zone
        zone.loop.kill()


def test_hosts_take_turns_in_the_order_of_their_requests_and_say_whom_they_wait_for(zone):
    zone.change(A, seconds=10)
    waiting = [zone.change(it, seconds=10)[0] for it in (C, B, A)]
    assert zone.begun == [A]
    assert {it.output for it in waiting} == {f"{WAITING}{GROUP}, which kvm-a holds"}
    zone.wait(60)
    assert (zone.begun, zone.read(holders, GROUP)) == ([A, C, B, A], [])


def test_a_long_queue_leaves_the_host_to_the_holder(zone, monkeypatch):
    zone.change(A, seconds=60)
    for _ in range(10):
        zone.change(A)
    zone.wait(20)
    tries, try_lock = [], SimSystem.try_lock
    monkeypatch.setattr(SimSystem, "try_lock", lambda *it: tries.append(it) or try_lock(*it))
    zone.wait(10)
    assert 0 < len(tries) <= 120, "each order and the leader look once a second"
    zone.wait(50)
    assert zone.begun == [A] * 11


def test_groups_do_not_wait_for_each_other(zone):
    zone.change(A, seconds=10)
    zone.change(B, group="vg-one-1")
    assert zone.begun == [A, B]


def test_a_silent_holder_keeps_the_lock_until_it_answers(zone):
    zone.change(A)
    zone.cut.add(A)
    progress, task = zone.change(B, timeout=100)
    zone.wait(90)
    assert progress.output == SILENT
    zone.wait(3600)
    assert task.result() == {"outcome": "unknown", "message": SILENT}
    zone.elect()
    zone.change(C)
    assert zone.begun == [A]
    zone.cut.clear()
    zone.wait(10)
    assert zone.begun == [A, C]


def test_a_reboot_frees_the_lock(zone):
    zone.change(A, seconds=1000)
    zone.change(B)
    zone.hosts[A].lose_power()
    zone.hosts[A].is_up = True
    zone.wait(2)
    assert zone.begun == [A, B]


def test_only_a_host_that_is_off_counts_as_fenced(zone):
    zone.change(A, seconds=1000)
    zone.cut.add(A)
    zone.change(B)
    blocklisted = fences.Fence(0, A, 0, blocklist=fences.Job("blocklist", fences.BLOCK, True))
    for fence in (fences.Fence(0, A, 0), blocklisted):
        with zone.known.draft() as draft:
            fences.save(draft, fence)
        zone.wait(30)
    assert zone.begun == [A]
    zone.declare_fenced(0)
    assert zone.begun == [A, B]


def test_a_waiter_that_falls_silent_blocks_nobody(zone):
    zone.change(A, seconds=5)
    zone.change(B)
    zone.change(C)
    zone.cut.add(B)
    zone.wait(10)
    assert zone.begun == [A, C]


@pytest.mark.parametrize("call", [("host.delete", 0), ("host.rename", 0, "other")])
def test_a_holder_keeps_its_name_until_it_is_fenced(zone, call):
    zone.change(A, seconds=1000)
    zone.cut.add(A)
    with pytest.raises(Failure, match=r"changing volume group vg-one-0.*onehost fenced 0"):
        zone.call(*call)
    zone.declare_fenced(0)
    zone.call("host.delete", 0)


def test_a_storage_host_is_registered_to_be_declared_fenced(zone):
    zone.hosts["san"] = Hypervisor("san", zone.loop)
    zone.change("san", seconds=1000)
    zone.cut.add("san")
    zone.change(B)
    zone.declare_fenced(oid := zone.call("host.allocate", "san", "kvm", "kvm", -1))
    zone.call("host.delete", oid)
    assert zone.begun == ["san", B]


def test_a_restored_zone_waits_for_a_holder_that_it_has_forgotten(zone):
    zone.change(A, seconds=100)
    zone.restore()
    progress, _ = zone.change(B)
    zone.wait(60)
    assert progress.output == f"{WAITING}{GROUP}, which kvm-a may hold since a restore"
    assert zone.begun == [A]
    zone.wait(70)
    assert zone.begun == [A, B]


def test_a_restored_zone_asks_the_hosts_and_storage_hosts_of_the_datastore(zone):
    zone.call("host.allocate", "simulated", "dummy", "dummy", -1)
    zone.call("host.allocate", "elsewhere", "kvm", "kvm", zone.call("cluster.allocate", "other"))
    zone.call("datastore.update", 1, TemplateArgument.parse("BRIDGE_LIST=san"), 1)
    assert zone.read(holders, "vg-one-1") == []
    zone.restore()
    assert [it.host for it in zone.read(holders, "vg-one-1")] == [*NAMES, "san"]
