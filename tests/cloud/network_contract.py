"""What every network driver must do, on simulated, real and full hosts."""

import json
from itertools import count
from typing import Any

import pytest

from lab.hostlab import openvswitch
from oned.agent.errors import AgentError
from oned.agent.protocol import Nic, Order, Result
from oned.agent.protocol.links import CLOSED_VLAN, switch_port
from oned.agent.protocol.rulesets import Enforce, Port, Ruleset
from oned.controller.drivers.interface import Unreachable
from oned.resources.networks.drivers import DRIVERS, OPEN_VSWITCH
from oned.resources.vms.lifecycle import work
from oned.resources.vms.network import nic_links
from proof.orders import Vm
from tests.cloud.contract_hosts import Host, RealHost, SimulatedHost, do, send

_numbers, _serials = count(), count()


class Guest(Vm):
    """A VM with one NIC that has these items."""

    def __init__(self, items: dict[str, str]) -> None:
        super().__init__()
        self.tap, mac = f"one-{self.oid}-0", f"02:00:00:00:00:{self.oid % 256:02x}"
        self.items = items | {"TARGET": self.tap, "MAC": mac}

    def nic(self) -> Nic:
        """No leader sends rules here, so it is filtered only if a test says so."""
        return work.nic(self.items) | {"is_filtered": self.items.get("OVS_FILTERING") == "YES"}

    def order(self, action: str, seconds: int = 600, **arguments: Any) -> Order:
        if action == "boot":
            port = "<virtualport type='openvswitch'/>" if nic_links.tags(self.items) else ""
            nic = f"""<interface type='bridge'><source bridge='{self.items["BRIDGE"]}'/>{port}
                <mac address='{self.items["MAC"]}'/><target dev='{self.tap}'/>
                <model type='virtio'/><rom enabled='no'/></interface></devices>"""
            arguments["xml"] = arguments["xml"].replace("</devices>", nic)
        order = super().order(action, seconds, **arguments)
        order["work"]["machine"]["nics"] = [self.nic()]
        return order

    def relink(self, version: int, **changes: str) -> Order:
        former = {self.tap: nic_links.uplink(self.items)}
        self.items |= changes | {nic_links.VERSION: str(version)}
        return self.order("relink", nics=[self.nic()], former=former)


class Net:
    """A network on a host that has two spare interfaces with an MTU of 9000."""

    def __init__(self, host: Host, driver: str) -> None:
        self.host, self.driver, number = host, DRIVERS[driver], next(_numbers)
        self.bridge, self.first, self.second = f"onebr{number}", "eth1", "eth2"
        self.is_switch = self.driver.bridge_type == OPEN_VSWITCH
        if isinstance(host, RealHost):
            self.first, self.second = f"first{number}", f"second{number}"
            for name in (self.first, self.second):
                host.node.run("sudo", "ip", "link", "add", name, "mtu", "9000", "type", "veth")
            if self.is_switch:
                openvswitch.start(host.node)
        self.id, self.other_id = str(100 + number), str(200 + number)
        self.items = {
            "VN_MAD": driver,
            "BRIDGE": self.bridge,
            "BRIDGE_TYPE": self.driver.bridge_type,
            "NETWORK_ID": "0",
            "PHYDEV": self.first,
            "OVS_BRIDGE_CONF": "datapath_type=netdev",
            **dict.fromkeys(self.driver.ids, self.id),
        }

    async def connect(self, history: str = "zone") -> None:
        self.leader = await self.host.connect(history=history)

    async def prepared(self, **changes: str) -> Guest:
        guest = Guest(self.items | changes)
        await do(self.leader, guest.prepare(self.host.image))
        return guest

    async def booted(self, **changes: str) -> Guest:
        guest = await self.prepared(**changes)
        await do(self.leader, guest.boot())
        return guest

    async def enforce(self, *guests: Guest) -> Result:
        port = Port(bridge=self.bridge, groups=[], macs=[], ips=[], is_on_switch=True)
        ruleset = Ruleset(ports={it.tap: port for it in guests}, groups={}, networks={})
        return await self.leader.ask(
            Enforce(query="enforce", serial=next(_serials), ruleset=ruleset)
        )

    def is_filtered(self, tap: str) -> bool:
        if isinstance(self.host, SimulatedHost):
            return self.host._node.switch.port(tap) is not None
        if self.bridge not in self.links() or switch_port(tap) not in self.ports():
            return False
        assert self.port(tap, "trunks") == ["[]", f"[{CLOSED_VLAN}]"]
        return bool(
            self.host.node.run(
                "ovs-ofctl", "dump-flows", "--no-stats", self.bridge, f"in_port={tap}", user="root"
            )
        )

    def uplink(self, phydev: str, number: str) -> str:
        return f"{phydev}.{number}" if self.driver.uplink else phydev

    def links(self) -> dict[str, tuple[str, int]]:
        """The master and the MTU of each interface."""
        if isinstance(self.host, SimulatedHost):
            return {name: (it.master, it.mtu) for name, it in self.host._node.interfaces().items()}
        found = json.loads(self.host.node.run("ip", "-json", "link"))
        return {it["ifname"]: (it.get("master", ""), it["mtu"]) for it in found}

    def ports(self) -> set[str]:
        if self.is_switch and isinstance(self.host, RealHost):
            return set(
                self.host.node.run("ovs-vsctl", "list-ports", self.bridge, user="root").split()
            )
        return {name for name, (master, _) in self.links().items() if master == self.bridge}

    def port(self, tap: str, *columns: str) -> list[str]:
        if isinstance(self.host, SimulatedHost):
            return [str(self.host._node.port_vlans[tap])]
        query = ("ovs-vsctl", "get", "Port", tap, "tag", *columns)
        return self.host.node.run(*query, user="root").splitlines()


async def a_network_is_set_up_updated_and_removed(net: Net) -> None:
    one, old = await net.booted(), net.uplink(net.first, net.id)
    assert net.ports() == {one.tap, old}
    assert not net.is_switch or net.port(one.tap) == [net.id]

    assert "none is missing" in (await send(net.leader, one.relink(1, PHYDEV="none")))["message"]
    too_large = one.relink(2, PHYDEV=net.second, MTU="9001")
    assert "which has 9000" in (await send(net.leader, too_large))["message"]
    assert net.ports() == {one.tap, old}

    await do(net.leader, one.relink(3, MTU="4000", **dict.fromkeys(net.driver.ids, net.other_id)))
    late, new = await net.booted(), net.uplink(net.second, net.other_id)  # with the old settings
    assert net.ports() == {one.tap, late.tap, new}
    assert net.links()[one.tap][1] in (
        (4000,) if net.driver.uplink else (4000, 9000)
    )  # only raised
    assert not net.is_switch or net.port(one.tap) == [net.other_id]

    await do(net.leader, one.order("destroy"))
    assert net.ports() == {late.tap, new}
    await do(net.leader, late.order("destroy"), late.order("release"))
    names = {net.bridge, old, new}
    assert names & net.links().keys() == (set() if net.driver.uplink else names)


async def two_vlans_are_never_joined_and_a_leftover_is_reclaimed(net: Net) -> None:
    one = await net.booted()
    other = await net.prepared(NETWORK_ID="1", VLAN_ID=net.other_id)
    assert "in use with another VLAN" in (await send(net.leader, other.boot()))["message"]
    other.items |= {"BRIDGE": "elsewhere", "VLAN_ID": net.id, "CONF": "keep_empty_bridge=YES"}
    assert "in another bridge" in (await send(net.leader, other.boot()))["message"]
    net.host.crash_guest(one)
    await do(net.leader, other.boot(), other.order("destroy"))
    assert net.bridge not in net.links()
    assert net.links()[net.uplink(net.first, net.id)][0] == "elsewhere"


async def a_filtered_guest_is_never_on_the_switch_itself(net: Net) -> None:
    one = await net.prepared(OVS_FILTERING="YES")
    with pytest.raises((AgentError, Unreachable), match="Waiting for the firewall rules"):
        await send(net.leader, boot := one.boot())
    assert await net.enforce(one) == {"outcome": "done"}
    await do(net.leader, boot)
    assert net.is_filtered(one.tap)
    assert net.port(switch_port(one.tap)) == [net.id]

    await do(net.leader, one.relink(1, VLAN_ID=net.other_id))
    assert net.is_filtered(one.tap)
    assert net.port(switch_port(one.tap)) == [net.other_id]

    await net.enforce()
    assert net.is_filtered(one.tap)  # until an order says otherwise
    await do(net.leader, one.relink(2, OVS_FILTERING="NO"))
    assert not net.is_filtered(one.tap)
    assert net.port(one.tap) == [net.other_id]

    await net.enforce(one)
    await do(net.leader, one.relink(3, OVS_FILTERING="YES"))
    assert net.is_filtered(one.tap)
    await do(net.leader, one.order("destroy"))
    assert (net.bridge in net.links()) == (not net.driver.uplink)
    await net.enforce()
    assert not net.is_filtered(one.tap)
