"""A real gateway whose inside is on Open vSwitch, and whose outside has bandwidth limits."""

import shutil
import socket
import time
from contextlib import ExitStack, suppress

import pytest

from lab.hostlab import packages
from lab.hostlab.gateway_site import INTERNET, Site, gateway, guest_mac, placed, public
from lab.hostlab.stations import Station, arrives, connect
from lab.processes import wait_until

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(bool(packages.unsupported()), reason="needs what the host lab needs"),
]

START_SWITCH = """
mkdir /run/openvswitch; cd /run/openvswitch; export OVS_DBDIR=$PWD OVS_LOGDIR=$PWD
ovsdb-tool create
ovsdb-server --remote=punix:$PWD/db.sock --pidfile --detach
ovs-vsctl --no-wait init
ovs-vswitchd --disable-system --pidfile --detach
"""


@pytest.fixture
def site(tmp_path):
    with ExitStack() as stack:
        yield Site(stack, tmp_path, 1)


def activate(leader, host, wanted):
    wanted = placed(wanted, host, None, 0)
    states = leader.keep([wanted])
    assert states["1"]["generation"] == wanted["generation"], states
    wait_until(lambda: host.roles() == ["active"], "active")


def passed(client, destination, server):
    """Send 600 KB in small steps, and return how many arrive, and how many seconds that took."""
    began, count = time.monotonic(), 0
    server.settimeout(0.01)
    for _ in range(20):
        for _ in range(30):
            client.sendto(bytes(1000), destination)
        with suppress(TimeoutError):
            while server.recv(1000):
                count += 1
    return count, time.monotonic() - began


@pytest.mark.parametrize("direction", ["inbound", "outbound"])
def test_a_bandwidth_limit_of_the_outside_applies_in_its_direction(site, direction):
    host, wanted = site.hosts[0], gateway(1)
    wanted["outside"]["limits"] = {direction: {"average": 10}}
    activate(leader := host.connect(), host, wanted)
    guest, far = site.guest(1, 2).bind("10.0.0.2", 5000), site.router.bind(INTERNET, 7000)
    assert arrives(guest, far, 10)
    counts = {
        "outbound": passed(guest, (INTERNET, 7000), far),
        "inbound": passed(far, (public(1), 5000), guest),
    }
    count, seconds = counts.pop(direction)
    assert 100 < count < 150 + 11 * seconds
    assert counts.popitem()[1][0] > 550
    wanted["outside"]["limits"] = {direction: {"average": 2**32 - 1, "burst": 2**32 - 1}}
    activate(leader, host, wanted)
    assert passed(guest, (INTERNET, 7000), far)[0] > 550


@pytest.mark.skipif(not shutil.which("ovs-vswitchd"), reason="needs Open vSwitch")
def test_a_gateway_on_open_vswitch_serves_only_its_vlan(site):
    host, wanted = site.hosts[0], gateway(1)
    host.run("sh", "-ec", START_SWITCH)
    inside = wanted["inside"]
    inside["link"].update(uplink=None, keeps_bridge=True, bridge_options=["datapath_type=netdev"])
    inside.update(backend="ovswitch", bridge="ovs0", phydev="")
    inside["tags"] = {"vlan": 5, "trunks": "", "inner": "", "outer_type": "802.1q"}
    activate(leader := host.connect(), host, wanted)
    guests = {}
    for vlan in (5, 6):
        guests[vlan] = guest = Station(site.stack)
        guest.plug(host.pid, f"tap{vlan}", guest_mac(1, vlan), f"10.0.0.{vlan}/24")
        guest.compute_checksums()
        guest.ip("route add default via 10.0.0.1")
        host.run("ip", "link", "set", f"tap{vlan}", "up")
        host.run("ovs-vsctl", "add-port", "ovs0", f"tap{vlan}", f"tag={vlan}")
    listener = site.router.bind(INTERNET, 7000, socket.SOCK_STREAM)
    client, server = connect(guests[5].bind("10.0.0.5", 0, socket.SOCK_STREAM), listener)
    with server, client.makefile("rb") as stream:
        server.sendall(bytes(20_000))
        assert (server.getpeername()[0], len(stream.read(20_000))) == (public(1), 20_000)
    assert not arrives(guests[6].bind("10.0.0.6"), site.router.bind(INTERNET), 0.5)
    leader.keep([])
    assert host.run("ovs-vsctl", "list-ports", "ovs0").split() == ["tap5", "tap6"]
