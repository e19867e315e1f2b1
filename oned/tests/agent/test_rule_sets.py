"""How a simulated host keeps its firewall rules."""

import json
from xml.etree import ElementTree as ET

import pytest
import test_simulated_trouble

from oned.agent import firewall
from oned.agent.agent import Agent
from oned.agent.errors import AgentError, Stale
from proof.sim.cloud.system import SimSystem

TAP = "one-9-0"

bench = test_simulated_trouble.bench


def enforce(bench, serial, *taps):
    ports = {tap: {"bridge": tap, "groups": [tap], "macs": [], "ips": []} for tap in taps}
    ruleset = {"ports": ports, "groups": {tap: [] for tap in taps}, "networks": {}}
    bench.start(
        bench.agent.ask({"query": "enforce", "serial": serial, "ruleset": ruleset})
    ).result()
    return set(bench.host.ruleset["ports"])


def require(bench, *, is_filtered):
    nics = [{"tap": TAP, "is_filtered": is_filtered}]
    bench.start(firewall.require(SimSystem(bench.host), nics)).result()
    return set(bench.host.ruleset["ports"])


def test_a_late_rule_set_changes_nothing(bench):
    assert enforce(bench, 2, TAP) == enforce(bench, 1) == {TAP}
    bench.start(Agent(SimSystem(bench.host), {"history": "zone", "term": 2}).accept())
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
