"""The leader tells hosts of new peers, and only the hosts that need them."""

import asyncio
from contextlib import asynccontextmanager, closing
from types import SimpleNamespace

import pytest

from oned.controller.firewalls import Firewalls
from oned.controller.tasks import Tasks
from oned.model.pools import objects
from oned.model.tables.row_changes import RowChange
from oned.resources.networks import Network
from oned.resources.secgroups.model import PORTS
from proof.sim.clock import Clock
from proof.sim.loop import Agenda, Loop
from tests.oned.resources.support.decisions import ONEADMIN, new_call
from tests.oned.resources.support.network_zone import NIC, Networks, parse


class Leader:
    """It is also its own ``Changes``, ``Links`` and connection. ``sent`` has the rule sets."""

    def __init__(self, zone):
        self.zone, self.agenda, self.errors, self.sent, self.rows = zone, Agenda(), [], [], {}
        self.loop = Loop(self.agenda, Clock(), failed=self.errors.append)
        self.services = SimpleNamespace(
            database=SimpleNamespace(reader=zone), observed=zone.observed
        )
        self.firewalls = Firewalls(self, self, Tasks(lambda: 0))

    @asynccontextmanager
    async def to(self, _target, **_options):
        yield self

    async def ask(self, query):
        self.sent.append(query["ruleset"])
        return {"outcome": "done"}

    def read(self, look, *arguments):
        return look(new_call(self.zone, ONEADMIN), *arguments)

    async def decide(self, decision, *arguments):
        self.zone.decide(decision, *arguments)
        await asyncio.sleep(0)

    def settle(self):
        """Pass on the changed ports, and return each tap's number of peers as it was last sent."""
        rows = {row[:2]: row._asdict() for row in PORTS.find(self.zone)}
        for key in rows | self.rows:
            change = RowChange(PORTS.name, str(key), self.rows.get(key), rows.get(key))
            self.loop.call_soon(self.firewalls.follow, change)
        self.rows, self.sent, end = rows, [], self.agenda.now + 3
        self.loop.call_later(3, lambda: None)
        while self.agenda.run_one(end):
            assert not self.errors
        return {
            tap: len(ruleset["peers"][port["peers"]])
            for ruleset in self.sent
            for tap, port in ruleset["ports"].items()
        }


@pytest.fixture
def leader():
    with closing(Networks()) as zone:
        zone.add("VN_MAD=bridge")
        zone.admin("host.allocate", "second", "dummy", "dummy", -1)
        yield (made := Leader(zone))
        made.loop.bury()


def test_other_hosts_get_a_rule_set_only_if_their_peers_change(leader):
    zone = leader.zone

    def start(host, gid):
        oid = zone.vm(NIC, ONEADMIN).oid
        zone.admin("vm.chown", oid, -1, gid)
        zone.admin("vm.deploy", oid, host, False, -1, "")
        return leader.settle()

    assert start(0, 1) == {"one-0-0": 1}
    assert start(1, 1) == {"one-0-0": 2, "one-1-0": 2}
    assert start(1, 0) == {"one-1-0": 2, "one-2-0": 1}
    zone.admin("vm.chown", 1, -1, 0)
    assert leader.settle() == {"one-0-0": 1, "one-1-0": 2, "one-2-0": 2}


def test_hosts_learn_of_a_gateway_but_not_of_other_changes_of_its_network(leader):
    zone = leader.zone
    oid = zone.network(
        "NAME=n VN_MAD=bridge AR=[TYPE=IP4_6, IP=10.0.0.1, SIZE=9, ULA_PREFIX=fd00::]"
    )
    zone.admin(
        "vm.deploy", zone.vm(f"NIC=[NETWORK_ID={oid}, IP=10.0.0.5]", ONEADMIN).oid, 0, False, -1, ""
    )
    leader.settle()

    def sent_after(method, *arguments):
        kind = Network.KIND
        before = {"body": objects.read_body(zone, kind, oid)[1]}
        zone.admin(method, *arguments)
        change = RowChange(kind.table, oid, before, {"body": objects.read_body(zone, kind, oid)[1]})
        leader.loop.call_soon(leader.firewalls.follow, change)
        leader.settle()
        return [it["ports"]["one-0-0"].get("gateway") for it in leader.sent]

    expected = {
        "mac": "02:00:0a:00:00:01",
        "ips": ["10.0.0.1", "fd00::aff:fe00:1", "fe80::aff:fe00:1"],
    }
    gateway = parse(f"NAME=g TYPE=GATEWAY NIC=[NETWORK_ID={oid}, IP=10.0.0.1]")
    assert sent_after("vrouter.allocate", gateway) == [expected]
    assert sent_after("vn.update", oid, parse("DESCRIPTION=new"), 1) == []
    assert sent_after("vrouter.delete", 0) == [None]
