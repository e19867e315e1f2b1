"""The VMs of lost hosts become UNKNOWN in batches. Log entries are counted on a simulated clock."""

import asyncio
from contextlib import closing

import pytest

from oned.base.errors import Busy
from oned.controller import links, lost_vms, pace
from oned.controller.drivers import dummy
from oned.model.calls.failures import Failure, action_error
from oned.model.calls.template_argument import TemplateArgument
from oned.model.tables.orders import SSH
from oned.model.vm_states import State
from oned.resources.hosts import reports
from oned.resources.reactions import results
from oned.resources.vms import batches
from oned.resources.vms.history import transitions
from oned.resources.vms.model import Vm
from tests.oned.controller.simulated_leader import COMMIT_SECONDS, HOSTS, Leader
from tests.oned.resources.support.decisions import ONEADMIN, Known, new_call
from tests.oned.resources.support.life_cycle import REPORT, Cloud

LOST, EACH = 10, 8
VMS = LOST * EACH


class Zone(Leader):
    """Its first ``LOST`` hosts run ``EACH`` VMs. ``entries`` has the VMs of each log entry."""

    def __init__(self, known):
        super().__init__(known)
        self.entries, self.under_way, self.most_under_way = [], 0, 0
        self.cloud = Cloud.__new__(Cloud)
        self.cloud.known = known
        known.fill(self._furnish)

    def _furnish(self):
        self.add_hosts()
        for host in range(LOST):
            self.known.decide(reports.record, host, REPORT)
            for _ in range(EACH):
                text = TemplateArgument.parse("CPU=0.1 MEMORY=64")
                oid = self.cloud.admin("vm.allocate", text, True)
                self.cloud.admin("vm.deploy", oid, host, False, -1, "")
                self.cloud.answer("prepare", oid=oid, running=False)
                self.cloud.answer("boot", oid=oid, running=True)

    async def decide(self, decision, *arguments):
        decision(call := new_call(self.known, ONEADMIN), *arguments)
        self.known.write(call.changes)
        if vms := [it.oid for it in call.drafted if isinstance(it, Vm)]:
            self.entries.append(vms)
        self.under_way += bool(vms)
        self.most_under_way = max(self.most_under_way, self.under_way)
        await asyncio.sleep(COMMIT_SECONDS)
        self.under_way -= bool(vms)

    def mark(self, hosts):
        queue = lost_vms.LostVms(self, self.tasks)
        return [self.loop.create_task(outcome(queue, host)) for host in hosts]

    def running(self):
        states = [self.cloud.vm(oid).lifecycle_state for oid in range(VMS)]
        assert set(states) <= {State.RUNNING, State.UNKNOWN}
        return [oid for oid, state in enumerate(states) if state is State.RUNNING]

    def enlarge(self, oid):
        text = TemplateArgument.parse(f"LARGE={'x' * (batches.CHARACTERS_MAX // 3)}")
        self.cloud.admin("vm.update", oid, text, 1)


async def outcome(queue, host):
    try:
        await queue.mark(host)
    except Failure as failure:
        return failure.text
    return "marked"


@pytest.fixture
def zone(monkeypatch):
    with closing(Known()) as known:
        made = Zone(known)
        monkeypatch.setitem(made.links._queues, SSH, pace.Pace(0))
        yield made
        made.loop.bury()


def refuse(monkeypatch, oid):
    def log(draft, vm, *rest, original=transitions.log):
        if vm.oid == oid:
            raise action_error("damaged")
        original(draft, vm, *rest)

    monkeypatch.setattr(transitions, "log", log)


def test_the_vms_of_many_hosts_share_few_entries_one_at_a_time(zone):
    zone.down = set(range(HOSTS))
    zone.monitor()
    zone.wait(1)
    assert zone.running() == []
    assert [len(it) for it in zone.entries] == [8, 32, 32, 8]  # The first host waits for none.
    assert zone.most_under_way == 1


def test_hosts_that_cannot_list_their_domains_share_entries_too(zone, monkeypatch):
    async def without_libvirt(*_, **_options):
        yield REPORT | {"domains": None, "problems": ["libvirt does not answer"]}
        await asyncio.sleep(60)

    monkeypatch.setattr(dummy.DummyConnection, "reports", without_libvirt)
    zone.monitor()
    zone.wait(1)
    assert zone.running() == []
    assert len(zone.entries) == 4


def test_a_vm_that_fails_stops_no_other_and_fails_only_its_host(zone, monkeypatch):
    refuse(monkeypatch, EACH + 1)
    tasks = zone.mark(range(LOST))
    zone.wait(1)
    assert zone.running() == [EACH + 1]
    assert [it.result() for it in tasks] == ["marked", "damaged", *["marked"] * (LOST - 2)]
    assert sorted(map(len, zone.entries)) == [1, 2, 4, 8, 16, 16, 32]


def test_a_vm_that_has_failed_is_tried_again(zone, monkeypatch):
    zone.down = set(range(HOSTS))
    with monkeypatch.context() as patch:
        refuse(patch, 3)
        zone.monitor()
        zone.wait(1)
    assert zone.running() == [3]
    zone.wait(links.RECONNECT_SECONDS[1])
    assert zone.running() == []


def test_a_host_that_returns_while_its_vms_queue_keeps_them_running(zone):
    tasks = zone.mark(range(LOST))
    zone.wait(COMMIT_SECONDS / 2)
    zone.loop.call_soon(tasks[5].cancel)
    zone.wait(1)
    assert zone.running() == [*range(5 * EACH, 6 * EACH)]
    assert tasks[-1].result() == "marked"


def test_a_vm_that_changes_while_it_queues_is_left_alone(zone):
    zone.mark(range(LOST))
    zone.wait(COMMIT_SECONDS / 2)
    zone.cloud.admin("vm.action", "poweroff", VMS - 1)
    zone.wait(1)
    assert [oid for entry in zone.entries for oid in entry] == [*range(VMS - 1)]


def test_large_vms_get_smaller_entries(zone):
    for oid in range(EACH):
        zone.enlarge(oid)
    zone.mark(range(LOST))
    zone.wait(1)
    assert zone.running() == []
    assert [len(it) for it in zone.entries] == [2, 2, 2, 2, 8, 16, 32, 16]


def test_the_results_of_large_vms_do_not_share_a_decision(zone):
    for oid in range(4):
        zone.enlarge(oid)
        zone.cloud.admin("vm.action", "poweroff-hard", oid)
    answered = [(zone.cloud.order(oid), {"outcome": "done", "running": False}) for oid in range(4)]
    with pytest.raises(Busy, match="too large"):
        zone.known.decide(results.finish_all, answered)
    zone.known.decide(results.finish_all, answered[:3])
    assert [zone.cloud.order(oid) is None for oid in range(4)] == [True, True, True, False]
