"""The leader places gateways, and sends each host only what it lacks."""

import asyncio
import re
from collections import Counter
from contextlib import asynccontextmanager, closing
from types import SimpleNamespace

import pytest

from oned.controller import gateways
from oned.controller.drivers.dummy import DummyConnection
from oned.controller.drivers.interface import Unreachable
from oned.controller.tasks import Tasks
from oned.model import comparison
from oned.model.calls.failures import Failure
from oned.model.tables.row_changes import RowChange
from oned.resources.hosts import maintenance, reports
from oned.resources.hosts.gateway_placements import PLACEMENTS
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.networks.model import Network
from oned.resources.problems import guests
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vms.scheduler import emptying
from oned.resources.zone.restores import baseline
from oned.resources.zone.restores import gateways as restored_gateways
from proof.sim.clock import Clock
from proof.sim.loop import Agenda, Loop
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, Known, new_call
from tests.oned.resources.support.gateway_zone import Zone
from tests.oned.resources.support.scheduling_zone import parse


class Machine(DummyConnection):
    """A host that records the gateways which it is sent, and fails to build them if ``broken``."""

    def __init__(self, name, leader):
        super().__init__(name)
        self.stored = {}
        self.leader, self.is_up, self.is_broken, self.kept, self.protected = (
            leader,
            True,
            False,
            {},
            [],
        )

    async def ask(self, query):
        if query["query"] == "survey-gateways":
            page = [it for oid, it in sorted(self.stored.items()) if oid > query["after"]]
            return {"outcome": "done", "details": {"gateways": page[:1]}}
        result = await super().ask(query)
        self.stored |= {it["id"]: it for it in query["gateways"]}
        self.stored = {oid: it for oid, it in self.stored.items() if str(oid) in query["wanted"]}
        self.kept, self.protected = result["details"]["gateways"], query["protected"]
        for status in self.kept.values() if self.is_broken else ():
            status.update(generation="", role="failed", reason="keepalived is missing")
        self.leader.sent.append([it["id"] for it in query["gateways"]])
        self.leader.copies.append(sum("0" in it.kept for it in self.leader.machines))
        return result


class Leader:
    """It is also its own ``Changes`` and ``Links``."""

    def __init__(self, zone):
        self.zone, self.known, self.agenda, self.errors = zone, zone.known, Agenda(), []
        self.loop = Loop(self.agenda, Clock(), failed=self.errors.append)
        self.services = SimpleNamespace(
            database=SimpleNamespace(reader=self.known), observed=self.known.observed
        )
        self.machines = [Machine(name, self) for name in "abc"]
        self.sent, self.copies, self.entries, self.tasks = [], [], 0, Tasks(lambda: 0)
        self.loop.call_soon(self.begin_term)
        self.settle(follows=False)

    def begin_term(self):
        self.tasks.cancel_all()
        self.rows = self._rows()
        self.gateways = gateways.Gateways(self, self, self.tasks)
        for host in Host.load_all(self.known, range(3)):
            self.gateways.follow_host(host.oid, host)
            self.report(host.oid)
        self.tasks.start("placements", self.gateways.run)

    def report(self, oid):
        if self.machines[oid].is_up:
            self.gateways.follow_report(oid, {"gateways": self.machines[oid].kept})

    @asynccontextmanager
    async def to(self, target, **_options):
        machine = self.machines["abc".index(target.host[-1])]
        if not machine.is_up:
            await asyncio.sleep(1)
            raise Unreachable("no answer")
        yield machine

    def read(self, look, *arguments):
        return look(new_call(self.known, ONEADMIN), *arguments)

    async def decide(self, decision, *arguments):
        self.known.decide(decision, *arguments)
        self.entries += 1
        self._follow()
        await asyncio.sleep(0)

    def _rows(self):
        found = {}
        for table in (*sorted(gateways.TABLES), "host_pool", "system_attributes"):
            columns = self.known.rows(f"SELECT name, pk FROM pragma_table_info('{table}')")
            width = sum(bool(is_key) for _, is_key in columns)
            for row in self.known.rows(f"SELECT * FROM {table}"):
                found[table, row[:width]] = {
                    it[0]: value for it, value in zip(columns, row, strict=True)
                }
        return found

    def _follow(self):
        former, self.rows = self.rows, self._rows()
        for table, key in former | self.rows:
            before, after = former.get((table, key)), self.rows.get((table, key))
            if before != after and table == "host_pool":
                self.gateways.follow_host(key[0], after and Host.parse(after["body"]))
            elif before != after and table == "system_attributes":
                self.gateways.follow_attribute(key[0])
            elif before != after:
                self.gateways.follow(RowChange(table, key[0], before, after))

    def settle(self, action=lambda: None, *, follows=True, seconds=5):
        """Pass on the changed rows, run the loops, and return the gateways sent in each query."""
        self.sent, self.copies, self.entries, end = [], [], 0, self.agenda.now + seconds
        if follows:
            self.loop.call_soon(self._follow)
        self.loop.call_soon(action)
        self.loop.call_later(seconds, lambda: None)
        while self.agenda.run_one(end):
            assert not self.errors
        return self.sent

    def roles(self, oid=0):
        return {it.host_id: it.duty for it in PLACEMENTS.find(self.known, router_id=oid)}

    def host(self, role):
        return next(oid for oid, it in self.roles().items() if it == role)

    def lose(self, oid):
        self.machines[oid].is_up = False
        self.known.decide(reports.record_error, oid, "no answer")
        self.settle()

    def recover(self, oid):
        self.machines[oid].is_up = True
        with self.known.draft() as draft:
            (host := draft.edit(Host, oid)).template.remove("ERROR")
            host.state = MONITORED
        self.settle(lambda: self.report(oid))

    def problems(self):
        body = VirtualRouter.load(self.known, 0).body()
        return [(it.problem.name, it.is_expected) for it in self.read(guests.of_gateway, body)]


@pytest.fixture
def idle():
    with closing(Known()) as known:
        yield (made := Leader(Zone(known)))
        made.settle(made.tasks.cancel_all, follows=False)
        made.loop.bury()


@pytest.fixture
def leader(idle):
    idle.zone.network()
    idle.settle()
    return idle


def test_a_new_gateway_runs_on_two_hosts_and_then_costs_nothing(leader):
    assert sorted(leader.roles().values()) == ["ACTIVE", "STANDBY"]
    assert leader.zone.shown("vrouter", 0, "GATEWAY/STATE") == ["RUNNING"]
    assert (leader.problems(), leader.gateways.states()) == ([], {"RUNNING": 1})
    assert {"10.0.0.1/32", "10.0.0.2/31"} <= {*leader.machines[leader.host("ACTIVE")].protected}
    assert not leader.settle(lambda: [leader.report(it) for it in range(3)], seconds=600)
    assert leader.entries == 0


def test_gateways_are_spread_and_a_change_sends_only_its_own(leader):
    zone = leader.zone
    for number in range(11):
        zone.network(name=f"n{number}")
    leader.settle()
    assert Counter(it.host_id for it in PLACEMENTS.find(zone.known)) == {0: 8, 1: 8, 2: 8}
    for change in (
        zone.guest,
        lambda: zone.call("vm.rename", 0, "db"),
        lambda: zone.forward("VM_ID=0 PUBLIC_PORT=80"),
        lambda: zone.set("vn", 1, "DNS=198.51.100.1"),
    ):
        change()
        assert leader.settle() == [[0], [0]]
    zone.guest(network=0)
    assert not leader.settle()
    assert not any(leader.settle(leader.begin_term))


def test_a_rebooted_host_gets_its_gateways_again(leader):
    oid = leader.host("STANDBY")
    leader.machines[oid] = Machine("rebooted", leader)
    assert leader.settle(lambda: leader.report(oid)) == [[0]]


def test_a_lost_host_is_replaced_and_keeps_its_addresses_leased_until_it_returns(leader):
    lost = leader.host("STANDBY")
    leader.lose(lost)
    assert sorted(leader.roles().values()) == ["ACTIVE", "LEAVING", "STANDBY"]
    leader.zone.call("vn.delete", 1)
    leader.settle()
    assert (leader.roles(), leader.zone.public()) == ({lost: "LEAVING"}, ([2], 0))
    leader.recover(lost)
    assert (leader.roles(), leader.zone.public()) == ({}, ([], 0))
    assert not any(it.kept for it in leader.machines)


@pytest.mark.parametrize("method", ["host.delete", "fenced"])
def test_a_host_that_is_gone_for_good_holds_no_address(leader, method):
    leader.lose(lost := leader.host("ACTIVE"))
    leader.zone.call("vrouter.delete", 0)
    leader.zone.declare(lost) if method == "fenced" else leader.zone.call(method, lost)
    leader.settle(seconds=30)
    assert (leader.roles(), leader.zone.public()) == ({}, ([], 0))


def test_a_deleted_host_that_still_runs_removes_its_gateways(leader):
    leader.zone.call("host.delete", oid := leader.host("ACTIVE"))
    leader.settle()
    assert oid not in leader.roles()
    assert (len(leader.roles()), leader.machines[oid].kept) == (2, {})


def test_a_zone_that_loses_all_hosts_keeps_one_that_has_the_gateway(leader):
    first, second = leader.roles()
    for machine in leader.machines:
        machine.is_up = False
    for oid in (first, second, 3 - first - second):
        leader.lose(oid)
    assert leader.roles()[second] == "UNKNOWN"
    assert leader.problems() == [("gateway_down", False)]
    for oid in (first, 3 - first - second, second):
        leader.recover(oid)
    assert sorted(leader.roles().values()) == ["ACTIVE", "STANDBY"]


def test_a_gateway_leaves_a_host_that_cannot_run_it(idle):
    idle.machines[0].is_broken = idle.machines[1].is_broken = True
    idle.zone.network()
    idle.settle()
    assert idle.roles()[2] in ("ACTIVE", "STANDBY")
    assert idle.zone.shown("vrouter", 0, "//HOST[ROLE='FAILED']/REASON") == [
        "keepalived is missing"
    ]
    for_tenant = idle.zone.call("vrouter.info", 0, False, caller=ALICE)
    assert "keepalived" not in for_tenant
    assert for_tenant.count("ask an administrator") == 1
    idle.machines[0].is_broken = idle.machines[1].is_broken = False
    idle.settle(seconds=70)
    assert sorted(idle.roles().values()) == ["ACTIVE", "STANDBY"]


def test_a_flush_waits_for_gateways_which_always_have_a_host(leader):
    zone, hosts = leader.zone, list(leader.roles())
    for oid in hosts:
        zone.call("host.flush", oid)
    row = leader.read(maintenance.load, hosts[0])
    assert leader.read(emptying.awaits_gateways, row)
    zone.maintain(hosts[0])
    assert zone.shown("host", hosts[0], "//MAINTENANCE_STATE") == ["EMPTYING"]
    leader.settle()
    assert (leader.roles(), min(leader.copies)) == ({3 - sum(hosts): "ACTIVE"}, 1)
    zone.maintain(hosts[0])
    assert zone.shown("host", hosts[0], "//MAINTENANCE_STATE") == ["EMPTIED"]
    assert leader.problems() == [("gateway_standby", False)]
    zone.call("host.flush", last := 3 - sum(hosts))
    leader.settle()
    assert "<STANDING>BLOCKED</STANDING>" in zone.call("host.maintenance", last)
    assert not leader.read(emptying.awaits_gateways, leader.read(maintenance.load, last))
    zone.call("host.status", hosts[0], 0, False)
    leader.settle()
    assert leader.roles() == {hosts[0]: "ACTIVE"}


def test_a_flush_does_not_wait_for_an_offline_host(leader):
    leader.machines[oid := leader.host("STANDBY")].is_up = False
    leader.zone.call("host.status", oid, 2, False)
    leader.zone.call("host.flush", oid)
    assert leader.zone.shown("host", oid, "//MAINTENANCE_STATE") == ["EMPTIED"]


def test_a_standby_beside_a_lost_host_is_a_problem(leader):
    leader.zone.call("host.delete", 3 - sum(leader.roles()))
    leader.lose(leader.host("ACTIVE"))
    assert sorted(leader.roles().values()) == ["STANDBY", "UNKNOWN"]
    assert leader.problems() == [("gateway_standby", False)]


def test_a_disabled_host_keeps_a_gateway_only_if_no_other_takes_it(leader):
    first, second = leader.roles()
    for oid in (first, second):
        leader.zone.call("host.status", oid, 1, False)
        leader.settle()
        assert leader.roles().keys() == {second, 3 - first - second}


def test_only_prepared_hosts_get_gateways(idle):
    idle.zone.set("host", 1, "GATEWAYS=NO")
    for number in range(3):
        idle.zone.network(name=f"n{number}")
    idle.settle()
    assert {it.host_id for it in PLACEMENTS.find(idle.known)} == {0, 2}


def test_a_bridge_that_leads_to_no_other_host_has_its_gateway_on_one(idle):
    text = "NAME=n VN_MAD=bridge GATEWAY_TO=0 AR=[TYPE=IP4, IP=10.0.0.1, SIZE=9]"
    idle.zone.call("vn.allocate", parse(text), -1)
    idle.settle()
    assert list(idle.roles().values()) == ["ACTIVE"]


def test_one_host_is_enough(idle):
    for oid in (1, 2):
        idle.zone.call("host.delete", oid)
    idle.zone.network()
    idle.settle()
    assert (idle.roles(), idle.problems()) == ({0: "ACTIVE"}, [("gateway_standby", True)])


def vlan(zone, network):
    return Network.load(zone.known, network).vlan_id


def explicit(zone, number, more=""):
    text = f"NAME=again VN_MAD=vxlan PHYDEV=eth1 VLAN_ID={number} {more}"
    return zone.call("vn.allocate", parse(text), -1)


@pytest.mark.parametrize("first", ["", "vrouter.delete"])
def test_nobody_else_gets_the_vlan_of_a_gateway_that_a_lost_host_may_run(leader, first):
    zone, number = leader.zone, vlan(leader.zone, 1)
    zone.call("group.vlan", 1, parse(f'RULE=[ID="{number}-9", SCOPE=VLAN_ID]'))
    leader.lose(lost := leader.host("ACTIVE"))
    if first:
        zone.call(first, 0)
        leader.settle()
    zone.call("vn.delete", 1)
    leader.settle()
    with pytest.raises(Failure, match=f"onehost fenced {lost}"):
        explicit(zone, number)
    assert vlan(zone, zone.network("", name="next")) != number
    leader.settle(leader.begin_term)
    leader.recover(lost)
    assert vlan(zone, explicit(zone, number)) == number


def test_a_network_keeps_the_former_vlan_of_its_gateway(leader):
    zone, number = leader.zone, vlan(leader.zone, 1)
    leader.lose(leader.host("ACTIVE"))
    zone.set("vn", 1, "VLAN_ID=77")
    zone.call("vn.delete", 1)
    leader.settle()
    with pytest.raises(Failure, match="may still use"):
        explicit(zone, number)


def test_a_gateway_follows_the_bandwidth_limits_of_its_public_network(leader):
    leader.zone.set("vn", 0, "OUTBOUND_AVG_BW=500")
    assert leader.settle() == [[0], [0]]
    outside = leader.machines[leader.host("ACTIVE")].stored[0]["outside"]
    assert outside["limits"] == {"outbound": {"average": 500}}


@pytest.fixture
def restored(idle):
    """Return a function that gives ``idle``'s hosts to a new zone, in which ``replay`` has run."""
    made = []

    def restore(replay=lambda zone: None):
        idle.settle()
        idle.settle(idle.tasks.cancel_all, follows=False)
        made.append(leader := Leader(Zone(known)))
        replay(leader.zone)
        leader.settle()
        with known.draft() as draft:
            baseline.begin(draft, None, {})
        leader.machines = idle.machines
        for machine in leader.machines:
            machine.leader = leader
        leader.settle(leader.begin_term, follows=False)
        return leader

    with closing(Known()) as known:
        yield restore
        for leader in made:
            leader.settle(leader.tasks.cancel_all, follows=False)
            leader.loop.bury()


def running(leader):
    return [dict(it.stored) for it in leader.machines]


def reclaim(leader, mode="", oid=0, *, check_only=False):
    answer = leader.zone.call("zone.reclaimgateway", 0, oid, check_only, mode)
    return " ".join(re.findall("<(?:RESULT|OBSTACLE)>([^<]*)", answer))


def publish(zone):
    zone.network()
    zone.guest()
    zone.forward("VM_ID=0 PUBLIC_PORT=8000:8010 PORT=80")
    zone.forward("VM_ID=0 PROTOCOL=ALL")


def test_a_restore_keeps_a_later_gateway_and_reclaim_brings_it_back(idle, restored):
    publish(idle.zone)
    number = vlan(idle.zone, 1)
    leader = restored()
    zone, before = leader.zone, running(leader)
    assert sum(map(len, before)) == 2
    assert "the database lacks it" in zone.call("zone.differences", 0)
    assert zone.public() == ([2, 3], 0)
    assert vlan(zone, zone.network("", name="other")) != number
    assert f"BRIDGE=onebr1, the VLAN or VXLAN ID {number}" in reclaim(leader)
    again = "BRIDGE=onebr1 AR=[TYPE=IP4, IP=10.0.0.1, SIZE=254]"
    with pytest.raises(Failure, match="Gateway 0 still serves"):
        explicit(zone, number, f"{again} GATEWAY_TO=public")
    zone.call("vn.chown", network := explicit(zone, number, again), ALICE.uid, ALICE.gid)
    zone.known.decide(restored_gateways.hold_again, [0])
    assert "blocked reclaim the VM with the address 10.0.0.2" in reclaim(leader)
    zone.guest(network=network)
    assert reclaim(leader, check_only=True) == "ready"
    leader.settle()
    assert running(leader) == before
    assert (reclaim(leader), reclaim(leader)) == ("done", "none")
    leader.settle()
    assert (zone.public(), zone.shown("vrouter", 0, "UNAME")) == (([2, 3], 2), ["alice"])
    assert leader.roles() == idle.roles()
    for old, new in zip(before, running(leader), strict=True):
        for key in ("forwards", "outside", "rank"):
            assert [it[key] for it in old.values()] == [it[key] for it in new.values()]


def test_a_dismissed_gateway_keeps_its_addresses_until_its_hosts_have_removed_it(idle, restored):
    publish(idle.zone)
    leader = restored()
    leader.lose(lost := idle.host("ACTIVE"))
    assert reclaim(leader, "dismiss") == "done"
    leader.settle()
    assert (leader.roles(), leader.zone.public()) == ({lost: "LEAVING"}, ([2, 3], 0))
    leader.recover(lost)
    assert (leader.roles(), leader.zone.public()) == ({}, ([], 0))
    assert not any(running(leader))


@pytest.mark.parametrize(
    ("mode", "ports", "leased"), [("", ["8000:8010", None], [2, 3]), ("dismiss", ["22"], [2])]
)
def test_later_forwards_stay_until_a_person_decides(idle, restored, mode, ports, leased):
    publish(idle.zone)
    leader = restored(lambda it: (it.network(), it.guest(), it.forward("VM_ID=0 PUBLIC_PORT=22")))
    zone = leader.zone
    assert (leader.sent.count([0]), zone.public()) == (0, ([2, 3], 1))
    assert leader.problems() == [("gateway_standby", False)]
    for change in (
        lambda: zone.forward("VM_ID=0 PUBLIC_PORT=23"),
        lambda: zone.call("vrouter.delforward", 0, int(zone.forwards()[0])),
        lambda: zone.call("vrouter.delete", 0),
    ):
        with pytest.raises(Failure, match="onezone reclaim"):
            change()
    assert reclaim(leader, mode) == "done"
    leader.settle()
    assert (zone.forwards("PUBLIC_PORT"), zone.public()[0]) == (ports, leased)
    assert len(leader.machines[leader.host("ACTIVE")].stored[0]["forwards"]) == len(ports)
    assert leader.problems() == []


def test_an_unchanged_gateway_does_not_differ(idle, restored):
    publish(idle.zone)
    leader = restored(publish)
    leader.zone.forward("VM_ID=0 PUBLIC_PORT=22")
    assert leader.settle() == [[0], [0]]
    leader.settle(leader.begin_term)
    assert "GATEWAY" not in leader.zone.call("zone.differences", 0)


def test_a_gateway_that_a_restore_revives_leaves_a_later_one_its_address(idle, restored):
    idle.zone.call("vn.delete", idle.zone.network())
    text = "NAME=g TYPE=GATEWAY NIC=[NETWORK_ID={}] NIC=[NETWORK_ID=0, IP=192.0.2.2]"
    network = idle.zone.network("AR=[TYPE=IP4, IP=10.0.0.1, SIZE=9]")
    idle.zone.call("vrouter.allocate", parse(text.format(network)))
    leader = restored(lambda it: it.network())
    outsides = {oid: bool(it["outside"]) for own in running(leader) for oid, it in own.items()}
    assert outsides == {0: False, 1: True}


def test_a_restored_zone_sends_nothing_before_it_has_compared_the_host(idle):
    with idle.known.draft() as draft:
        for name in "abc":
            comparison.put_source(draft, comparison.Source(f"kvm-{name}"))
    idle.settle(lambda: None)
    idle.machines[0].kept = {"7": {"generation": "later", "role": "active", "reason": ""}}
    assert not idle.settle(lambda: idle.report(0))
