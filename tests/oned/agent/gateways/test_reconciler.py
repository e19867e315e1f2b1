"""How a simulated host follows its leader's wanted gateways."""

import asyncio

import msgspec
import pytest

from lab.hostlab.gateway_site import forward, gateway
from oned.agent.agent import Agent
from oned.agent.errors import Stale
from oned.agent.facets.bridges import Interface
from oned.agent.protocol.gateways import Surveyed
from oned.controller.drivers.dummy import DummyConnection
from proof.sim.cloud.hypervisor import DATASTORES, Hypervisor
from proof.sim.cloud.system import SimSystem


def wanted(number, generation="a", **changes):
    return {**gateway(number), "generation": generation, **changes}


def query(serial, gateways, sent=None, protected=()):
    return {
        "query": "gateways",
        "serial": serial,
        "wanted": {str(it["id"]): it["generation"] for it in gateways},
        "gateways": gateways if sent is None else sent,
        "protected": [*protected],
    }


class Bench:
    def __init__(self):
        self.host = Hypervisor("node", asyncio.get_running_loop())
        self.serial = 0

    async def connect(self, term=1):
        self.agent = Agent(SimSystem(self.host), {"history": "zone", "term": term})
        await self.agent.accept()

    async def keep(self, *gateways, sent=None):
        self.serial += 1
        result = await self.agent.ask(query(self.serial, gateways, sent))
        return result["details"]["gateways"]

    def links(self):
        links = self.host.interfaces().items()
        return {name: it.master for name, it in links if name not in ("eth0", "eth1", "eth2")}


@pytest.fixture
async def bench():
    bench = Bench()
    await bench.connect()
    return bench


async def test_a_gateway_has_its_bridge_for_as_long_as_it_exists(bench):
    assert await bench.keep(wanted(1)) == {"1": {"generation": "a", "role": "active", "reason": ""}}
    assert bench.links() == {
        "onebr1": "",
        "eth1.1": "onebr1",
        "onegw1i": "onebr1",
        "br0": "",
        "onegw1o": "br0",
    }
    neighbour = wanted(2, inside={**gateway(1)["inside"], "mac": "02:00:00:00:00:02"})
    await bench.keep(wanted(1), neighbour)
    await bench.keep(neighbour, sent=[])
    assert bench.links()["eth1.1"] == bench.links()["onegw2i"] == "onebr1"
    assert await bench.keep() == {}
    assert bench.links() == {"br0": ""}


async def test_a_change_rebuilds_only_a_gateway_whose_ports_change(bench):
    await bench.keep(wanted(1), wanted(2))
    starts = {key: since for key, (since, _) in bench.host.gateways.items()}
    changed = wanted(1, "b", leases=[], peer=7)
    states = await bench.keep(changed, wanted(2), wanted(3), sent=[changed])
    assert {key: it["generation"] for key, it in states.items()} == {"1": "b", "2": "a"}
    await bench.keep(changed, wanted(2, "b", outside=None))
    assert [since == starts[key] for key, (since, _) in bench.host.gateways.items()] == [
        True,
        False,
    ]
    assert "onegw2o" not in bench.links()


async def test_a_survey_lists_gateways_in_pages_and_one_that_is_not_sent_stays(bench):
    await bench.keep(*map(wanted, range(1, 11)))
    await bench.connect(term=2)
    await bench.keep(*(wanted(it, "") for it in range(1, 11)), sent=[])
    pages = []
    for after in (-1, 8, 10):
        result = await bench.agent.ask({"query": "survey-gateways", "after": after})
        pages.append(msgspec.convert(result["details"], Surveyed)["gateways"])
    assert [[it["id"] for it in page] for page in pages] == [[*range(1, 9)], [9, 10], []]
    assert pages[1][0] == wanted(9, leases=[])


async def test_the_mtu_is_what_the_bridge_can_carry(bench):
    bench.host.interfaces()["br0"] = Interface("bridge", "", 1400, is_up=True)
    await bench.keep(wanted(1))
    assert bench.host.gateways["1"][1]["outside"]["mtu"] == 1400


async def test_a_new_mtu_reaches_uplink_bridge_port_and_dhcp_without_a_rebuild(bench):
    await bench.keep(wanted(1))
    since = bench.host.gateways["1"][0]
    for version, mtu in enumerate((1400, 1500), start=5):
        changed = wanted(1, str(mtu))
        changed["inside"]["mtu"] = mtu
        changed["inside"]["link"].update(mtu=mtu, version=version)
        await bench.keep(changed)
        links = bench.host.interfaces()
        assert {links[it].mtu for it in ("eth1.1", "onebr1", "onegw1i")} == {mtu}
        started, applied = bench.host.gateways["1"]
        assert (started, applied["inside"]["mtu"]) == (since, mtu)


async def test_a_late_query_and_an_old_leader_change_nothing(bench):
    await bench.agent.ask(query(5, [wanted(1)]))
    assert await bench.agent.ask(query(4, [])) == {"outcome": "cancelled"}
    former = bench.agent
    await bench.connect(term=2)
    with pytest.raises(Stale):
        await former.ask(query(6, []))
    assert bench.host.gateways
    assert await bench.keep() == {}


async def test_a_reboot_ends_all_and_a_report_shows_what_runs(bench):
    reports = bench.agent.reports(hypervisor="kvm", datastores=DATASTORES, interval_seconds=600)
    assert "gateways" not in await reports.__anext__()
    states = await bench.keep(wanted(1))
    assert (await reports.__anext__())["gateways"] == states
    await reports.aclose()
    bench.host.lose_power()
    bench.host.is_up = True
    await bench.connect()
    assert await bench.keep(wanted(1), sent=[]) == {}
    assert await bench.keep(wanted(1)) == states


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"inside": {**gateway(1)["inside"], "mac": "02:00:00:00:00:01\nx"}}, "not a unicast MAC"),
        ({"inside": {**gateway(1)["inside"], "addresses": ["fd00::1%\n/64"]}}, "not an IP address"),
        ({"forwards": [forward(2, "tcp", (80, 80), 2, 80)]}, "is not the gateway's"),
        ({"forwards": [forward(1, "tcp", (1, 9), 2, 65530)]}, "are not port ranges"),
        ({"forwards": [forward(1, "tcp }", (1, 1), 2, 1)]}, "is not a protocol"),
        ({"forwards": [forward(1, "tcp", (1.0, 1.0), 2, 1)]}, "are not port ranges"),
        ({"rank": True}, "neither 0 nor 1"),
        ({"outside": {**gateway(1)["outside"], "limits": {"inbound": {"peak": 1}}}}, "not a band"),
        ({"forwards": [{**forward(1, "all", (0, 0), 2, 0), "target": "10.1.0.2"}]}, "cannot be"),
    ],
)
async def test_a_bad_gateway_stays_as_it_was_and_stops_no_other(bench, changes, reason):
    await bench.keep(wanted(1))
    states = await bench.keep(wanted(1, "b", **changes), wanted(2))
    assert reason in states["1"]["reason"]
    assert [(it["generation"], it["role"]) for it in states.values()] == [("a", "active")] * 2


async def test_a_missing_uplink_is_the_gateways_failure_until_it_is_removed(bench):
    broken = wanted(1)
    broken["inside"]["link"]["uplink"]["phydev"] = "eth9"
    state = (await bench.keep(broken))["1"]
    assert (state["generation"], state["role"]) == ("", "failed")
    assert "PHYDEV eth9 is missing" in state["reason"]
    assert await bench.keep() == {}


async def test_a_dummy_host_confirms_and_reports_its_gateways():
    host = DummyConnection("node")
    reports = host.reports(hypervisor="dummy", datastores="", interval_seconds=600)
    assert "gateways" not in await reports.__anext__()
    result = await host.ask(query(1, [wanted(1), wanted(2, rank=1, peer=3)]))
    states = (await reports.__anext__())["gateways"]
    assert states == result["details"]["gateways"]
    assert [it["role"] for it in states.values()] == ["active", "standby"]
    await reports.aclose()
