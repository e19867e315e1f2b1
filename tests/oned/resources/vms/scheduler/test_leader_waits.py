"""The leader's loops wait where acting at once would be wrong. Their decisions run on ``Known``."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import pytest

from oned.config import parse_config
from oned.controller import monitor, rescheduler, scheduler
from oned.controller.tasks import Tasks
from oned.model.calls.failures import Failure
from oned.model.vm_states import State
from oned.resources.hosts.model import Host
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ONEADMIN, new_call
from tests.oned.resources.support.life_cycle import REPORT, Cloud
from tests.oned.resources.support.scheduling_zone import Zone


class Changes:
    def __init__(self, known):
        self.known, self.clock = known, 0.0
        self.services = SimpleNamespace(
            config=known.config,
            observed=known.observed,
            database=SimpleNamespace(reader=known),
            sources=SimpleNamespace(now=lambda: self.clock),
            now=lambda: known.now,
            zone_disabled=False,
            turns=None,
        )

    def read(self, look, *arguments):
        return look(new_call(self.known, ONEADMIN), *arguments)

    async def decide(self, decision, *arguments):
        self.known.decide(decision, *arguments)


async def turn():
    for _ in range(50):
        await asyncio.sleep(0)


@pytest.fixture
async def tasks():
    made = Tasks(lambda: 0)
    yield made
    made.cancel_all()
    await made.ended()


class Leader:
    def __init__(self, known, tasks, text):
        self.zone = Zone(known)
        known.config = replace(known.config, scheduler=parse_config(text).scheduler)
        self.changes, self.offers = Changes(known), self.zone.offers()
        self.scheduler = scheduler.Scheduler(self.changes, self.offers)
        self.rescheduler = rescheduler.Rescheduler(self.changes, self.offers)
        for loop in (self.scheduler.place_new, self.scheduler.close_windows, self.rescheduler.run):
            tasks.start(loop, loop)

    async def after(self, seconds):
        """Tell the loops about all VMs, let time pass, and return each VM's state."""
        for host in Host.load_all(self.zone.known, range(3)):
            self.offers.put_host(host.oid, host)
        for vm in Vm.load_all(self.zone.known, range(9)):
            self.scheduler.follow(vm.oid, vm.state, vm.uid)
        self.rescheduler.marks_changed()
        await turn()
        self.changes.clock += seconds
        await turn()
        self.zone.run()
        return [vm.lifecycle_state for vm in Vm.load_all(self.zone.known, range(9))]


@pytest.fixture
def leader(known, tasks, monkeypatch):
    monkeypatch.setattr(scheduler, "WINDOW_SECONDS", 0)
    monkeypatch.setattr(rescheduler, "PAUSE_SECONDS", (0, 0))
    return lambda text: Leader(known, tasks, text)


async def test_by_default_a_vm_is_placed_at_once_and_deploy_names_hold(leader):
    zone = (lead := leader("PORT = 2633")).zone
    zone.create()
    assert await lead.after(0) == [State.RUNNING]
    with pytest.raises(Failure, match=r"not available for state RUNNING.* --hold"):
        zone.call("vm.deploy", 0, 2, False, -1, "")


async def test_a_script_can_deploy_or_hold_within_the_window(leader):
    zone = (lead := leader("SCHED_MAX_WND_TIME = 10")).zone
    for _ in range(3):
        zone.create()
    assert await lead.after(9) == [State.PENDING] * 3
    zone.call("vm.deploy", 0, 2, False, -1, ""), zone.call("vm.action", "hold", 1)
    assert await lead.after(1) == [State.RUNNING, State.HOLD, State.RUNNING]
    zone.call("vm.action", "release", 1)
    assert [(await lead.after(it))[1] for it in (9, 1)] == [State.PENDING, State.RUNNING]


async def test_enough_vms_close_the_window(leader):
    zone = (lead := leader("SCHED_MAX_WND_TIME = 10\nSCHED_MAX_WND_LENGTH = 2")).zone
    zone.create()
    assert await lead.after(0) == [State.PENDING]
    zone.create()
    assert await lead.after(0) == [State.RUNNING] * 2


async def test_resched_waits_for_the_window(leader):
    zone = (lead := leader("SCHED_MAX_WND_TIME = 10")).zone
    before = zone.place("")
    zone.call("vm.action", "resched", 0)
    await lead.after(9)
    assert zone.hosts() == before
    await lead.after(1)
    assert zone.hosts() != before


@pytest.mark.parametrize(
    ("settle_seconds", "reports_again", "error"),
    [(3600, True, ""), (0, False, ""), (0, True, "The domain is paused")],
)
async def test_a_halt_is_believed_only_from_a_report_after_the_last_order(
    known, tasks, monkeypatch, *, settle_seconds, reports_again, error
):
    cloud = Cloud(known)
    cloud.start()
    watcher = monitor.Monitor(Changes(known), None, tasks, None)
    watcher.follow_host(0, Host.load(known, 0))
    tasks.cancel(("host", 0))
    cloud.act("reboot")
    order = cloud.order()
    cloud.answer("reboot", running=True)
    paused = REPORT | {"domains": {"one-0": cloud.vm().deploy_id}, "halted": {"one-0": "paused"}}
    watcher._keep(0, paused)
    monkeypatch.setattr(monitor, "_GATHER_SECONDS", 0)
    monkeypatch.setattr(monitor, "SETTLE_SECONDS", settle_seconds)
    watcher.order_closed(order)
    if reports_again:
        watcher._keep(0, paused)
    await watcher._compare(0)
    await turn()
    assert cloud.vm().template.get("ERROR").partition("MONITOR: ")[2] == error
