"""No network cuts its host off: the agent's steps on real links, in new network namespaces."""

import asyncio
import json
from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from lab.hostlab import packages
from lab.hostlab.stations import Station
from oned.agent import network
from oned.agent.errors import Failed
from oned.agent.linux import Linux
from oned.resources.vms.lifecycle import work

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(bool(packages.unsupported()), reason="needs what the host lab needs"),
]

TAP = "one-1-0"
ADDRESS = "address add 192.0.2.1/24 dev"
BRIDGED = ("link add br0 up type bridge", "link set eth0 master br0")
VXLAN = {"VN_MAD": "vxlan", "VLAN_ID": "5"}
SWITCH = {"VN_MAD": "ovswitch", "OVS_BRIDGE_CONF": "datapath_type=netdev"}
USES = {
    "IPv4": ADDRESS + " {}",
    "IPv6": "address add 2001:db8::1/64 dev {} nodad",
    "route": "route add 198.51.100.0/24 dev {} table 7",
    "unnumbered": "route add 2001:db8:1::/64 via fe80::1 dev {}",
    "multipath": "route add default nexthop dev eth2 nexthop dev {}",
    "macvlan": f"link add own link {{}} up type macvlan\n{ADDRESS} own",
    "tunnel": f"link add own up type vxlan id 9 dstport 4789 dev {{}}\n{ADDRESS} own",
}


class Host(Station):
    """A host with three interfaces, of which eth0 leads to a peer at 192.0.2.2."""

    def __init__(self, stack, home):
        super().__init__(stack)
        self.own_files()
        self.peer = Station(stack)
        for name in ("eth0", "eth1", "eth2"):
            self.ip(f"link add {name} up type veth peer name {name} netns {self.peer.pid}")
            self.peer.ip(f"link set {name} up")
        self.peer.ip("address add 192.0.2.2/24 dev eth0")
        self.system = Linux(str(home))
        self.progress = []

    def step(self, step, **items):
        """Run a step of ``oned.agent.network`` for a NIC with these attributes."""

        async def say(*lines):
            self.progress += lines

        attempt = SimpleNamespace(system=self.system, history="", lock=None, check=say, say=say)
        self.call(lambda: asyncio.run(step(attempt, [nic(items)])))

    def refuses(self, text, **items):
        """Assert that the host check and the agent both say ``text``, and that nothing changes."""
        links = self.links()
        with pytest.raises(Failed, match=text) as refusal:
            self.step(network.before, **items)
        self.step(network.clean, **items)
        assert self.links() == links
        need = nic(items) | nic(items)["link"] | {"id": 0, "guest_mtu": 1400, "is_filtered": False}
        findings = self.call(lambda: asyncio.run(network.diagnose(self.system, [need])))
        assert f"Network 0: {refusal.value}" in findings

    def links(self):
        """Return the master and the MTU of each interface."""
        links = json.loads(self.run("ip", "-json", "link"))
        return {link["ifname"]: (link.get("master"), link["mtu"]) for link in links}

    def assert_reaches_peer(self):
        server = self.peer.bind("192.0.2.2")
        server.settimeout(10)
        self.bind("192.0.2.1").sendto(bytes(4000), server.getsockname())
        assert len(server.recv(5000)) == 4000


def nic(items):
    usual = {"VN_MAD": "bridge", "BRIDGE": "br0", "PHYDEV": "eth0", "NETWORK_ID": "0"}
    identity = {"TARGET": TAP, "MAC": "02:00:00:00:00:01"}
    return work.nic(usual | identity | items) | {"is_filtered": False}


@pytest.fixture
def host(tmp_path):
    with ExitStack() as stack:
        yield Host(stack, tmp_path)


@pytest.mark.parametrize("use", USES)
def test_a_used_interface_joins_no_bridge(host, use):
    host.ip(USES[use].format("eth0"))
    host.refuses("would be cut off with eth0 in bridge br0")


@pytest.mark.parametrize("use", USES)
def test_a_used_bridge_keeps_its_uplink_and_mtu(host, use):
    host.step(network.before, **VXLAN)
    host.ip(USES[use].format("br0"), f"tuntap add {TAP} mode tap")
    host.ip(f"link set {TAP} mtu 1450 master br0")
    links = host.links()
    host.refuses("depends on eth0.5", **VXLAN, PHYDEV="eth1", NETWORK_VERSION="1")
    with pytest.raises(Failed, match="stays in br0"):
        host.step(network.before, **VXLAN, IP_LINK_CONF="ttl=3", NETWORK_VERSION="2")
    for step in (network.before, network.after):
        host.step(step, **VXLAN, MTU="1200", NETWORK_VERSION="3")
    assert host.links() == links
    assert "The host needs an MTU of 1450 on br0, not 1200" in host.progress
    host.ip(f"link delete {TAP}")
    host.step(network.clean, **VXLAN)
    assert host.links()["eth0.5"] == ("br0", 1450)


def test_link_local_addresses_and_automatic_routes_are_no_use(host):
    host.ip(
        "address add 169.254.7.7/16 dev eth0",
        "route add 169.254.0.0/16 dev eth0 metric 1002",
        "route add default dev eth0 metric 1002",
        "route add ::/0 via fe80::1 dev eth0 proto ra",
    )
    host.step(network.before)
    assert host.links()["eth0"] == ("br0", 1500)


def test_a_tunnel_on_the_management_link_comes_and_goes(host):
    host.ip(f"{ADDRESS} eth0")
    links = host.links()
    host.step(network.before, **VXLAN, MTU="1300")
    assert host.links() == links | {"br0": (None, 1300), "eth0.5": ("br0", 1300)}
    host.assert_reaches_peer()
    host.step(network.clean, **VXLAN)
    assert host.links() == links


def test_the_management_bridge_is_shared_but_not_changed(host):
    host.ip(*BRIDGED, f"{ADDRESS} br0")
    links = host.links()
    host.refuses("depends on eth0", **VXLAN, PHYDEV="eth1")
    host.step(network.before)
    host.refuses("it belongs to br0", BRIDGE="br1")
    host.refuses("br0 has an address", BRIDGE="br1", PHYDEV="br0")
    host.refuses("depends on eth0", PHYDEV="eth1", NETWORK_VERSION="1")
    host.step(network.before, PHYDEV="", MTU="9000", NETWORK_VERSION="2")
    assert host.links() == links
    host.assert_reaches_peer()


def test_a_bridge_that_is_only_the_guests_gateway_gets_its_uplink(host):
    host.ip("link add br0 up type bridge", f"{ADDRESS} br0")
    host.step(network.before, **VXLAN, MTU="1400")
    assert (host.links()["br0"], host.links()["eth0.5"]) == ((None, 1400), ("br0", 1400))


def test_an_interface_mistaken_for_a_bridge_is_not_deleted(host):
    with pytest.raises(Failed, match="not a Linux bridge"):
        host.step(network.before, **VXLAN, BRIDGE="eth1")
    host.step(network.clean, **VXLAN, BRIDGE="eth1")
    assert "eth1" in host.links()


def test_open_vswitch_with_the_address_on_an_internal_port(host):
    database = "/run/openvswitch/conf.db"
    host.run("mkdir", "/run/openvswitch")
    host.run("ovsdb-tool", "create", database)
    host.start("ovsdb-server", database, "--remote=punix:/run/openvswitch/db.sock")
    host.run("ovs-vsctl", "--retry", "--timeout=30", "--no-wait", "init")
    host.start("ovs-vswitchd", "--disable-system")
    host.ip("address add 2001:db8::1/64 dev eth2")
    host.refuses("eth2 has an address", **SWITCH, PHYDEV="eth2")
    host.step(network.before, **SWITCH)
    internal = ("--", "set", "Interface", "own", "type=internal")
    host.run("ovs-vsctl", "add-port", "br0", "own", "tag=10", *internal)
    host.ip(f"{ADDRESS} own")
    host.step(network.before, **SWITCH)
    host.refuses("eth0.10 would take away", VN_MAD="802.1Q", VLAN_ID="10", BRIDGE="br1")
    host.refuses("own has an address", **SWITCH, PHYDEV="eth1", NETWORK_VERSION="1")
    host.step(network.before, **SWITCH, PHYDEV="", NETWORK_VERSION="2")
    assert host.run("ovs-vsctl", "list-ports", "br0").split() == ["eth0", "own"]
