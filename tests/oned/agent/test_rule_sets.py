"""How a simulated host keeps its firewall rules."""

import asyncio
import json
from xml.etree import ElementTree as ET

import pytest

from oned.agent.agent import Agent
from oned.agent.errors import AgentError, Failed, Stale
from oned.agent.network import firewall
from proof.orders import Vm
from proof.sim.cloud.facets import switch_filter
from proof.sim.cloud.files import DiskImage
from proof.sim.cloud.hypervisor import Hypervisor
from proof.sim.cloud.system import SimSystem

TAP = "one-9-0"


class Bench:
    def __init__(self, runner):
        self.run, self.host = runner.run, Hypervisor("node", runner.get_loop())
        self.agent = Agent(SimSystem(self.host), {"history": "zone", "term": 1})
        self.run(self.agent.accept())


@pytest.fixture
def bench():
    with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
        yield Bench(runner)


def enforce(bench, serial, *taps):
    ports = {tap: {"bridge": tap, "groups": [tap], "macs": [], "ips": []} for tap in taps}
    ruleset = {"ports": ports, "groups": {tap: [] for tap in taps}, "networks": {}}
    bench.run(bench.agent.ask({"query": "enforce", "serial": serial, "ruleset": ruleset}))
    return set(bench.host.ruleset["ports"])


def require(bench, *, is_filtered):
    nics = [{"tap": TAP, "is_filtered": is_filtered}]
    bench.run(firewall.require(SimSystem(bench.host), nics))
    return set(bench.host.ruleset["ports"])


def test_a_late_rule_set_changes_nothing(bench):
    assert enforce(bench, 2, TAP) == enforce(bench, 1) == {TAP}
    bench.run(Agent(SimSystem(bench.host), {"history": "zone", "term": 2}).accept())
    with pytest.raises(Stale):
        enforce(bench, 3)


def test_a_nic_waits_for_its_rules(bench):
    with pytest.raises(AgentError, match="Waiting"):
        require(bench, is_filtered=True)
    enforce(bench, 1, TAP)
    bench.host.ruleset = None
    assert require(bench, is_filtered=True) == {TAP}
    assert not require(bench, is_filtered=False)


def test_a_guest_that_the_zone_forgot_keeps_its_rules(bench):
    bench.host.files.put("/var/tmp/image", DiskImage())
    vm = Vm()
    for order in (vm.prepare("/var/tmp/image"), vm.boot()):
        bench.run(bench.agent.run(order, print))
    (domain,) = bench.host.domains.values()
    domain.devices.append(ET.fromstring(f"<interface><target dev='{TAP}'/></interface>"))
    enforce(bench, 1, TAP, "gone")
    assert enforce(bench, 2) == set(bench.host.ruleset["groups"]) == {TAP}


def test_a_bridge_keeps_its_conntrack_zone(bench):
    def zones():
        return json.loads(bench.host.files.read("/var/lib/one/journal/firewall.json"))["zones"]

    enforce(bench, 1, "b")
    first = zones()["b"]
    enforce(bench, 2, "a", "b")
    assert zones()["b"] == first != zones()["a"]


def test_a_filter_that_fails_stops_only_its_own_guests(bench, monkeypatch):
    async def refuse(*_arguments):
        raise Failed("no ovs-ofctl")

    monkeypatch.setattr(switch_filter._Flows, "load", refuse)
    port = {"bridge": "br0", "groups": [], "macs": [], "ips": []}
    ports = {TAP: port, "other": port | {"bridge": "ovs0", "is_on_switch": True}}
    ruleset = {"ports": ports, "groups": {}, "networks": {}}
    result = bench.run(bench.agent.ask({"query": "enforce", "serial": 1, "ruleset": ruleset}))
    assert result == {"outcome": "failed", "message": "no ovs-ofctl"}
    assert require(bench, is_filtered=True) == {TAP}
    with pytest.raises(Failed, match="no ovs-ofctl"):
        bench.run(firewall.require(SimSystem(bench.host), [{"tap": "other", "is_filtered": True}]))


def test_a_host_with_only_open_vswitch_needs_no_nftables(bench):
    port = {"bridge": "ovs0", "groups": [], "macs": [], "ips": [], "is_on_switch": True}
    for serial, ports in enumerate(({TAP: port}, {})):
        ruleset = {"ports": ports, "groups": {}, "networks": {}}
        bench.run(bench.agent.ask({"query": "enforce", "serial": serial, "ruleset": ruleset}))
    assert bench.host.ruleset is None
