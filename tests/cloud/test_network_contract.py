"""What every network backend does on a simulated host, and on a real one with its sudo rules."""

from collections.abc import AsyncIterator
from contextlib import closing

import pytest

from lab.hostlab.processes import LabError
from oned.resources.networks.drivers import DRIVERS
from tests.cloud.contract_hosts import RealHost, SimulatedHost, do, send
from tests.cloud.network_contract import (
    Net,
    a_filtered_guest_is_never_on_the_switch_itself,
    a_network_is_set_up_updated_and_removed,
    two_vlans_are_never_joined_and_a_leftover_is_reclaimed,
)

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

BACKENDS = [name for name in DRIVERS if name != "dummy"]


def on(*drivers: str) -> pytest.MarkDecorator:
    """Not all kernels have 802.1Q, so ``test_full_networks`` runs it on full hosts."""
    pairs = [f"{kind}-{driver}" for kind in ("simulated", "real") for driver in drivers]
    return pytest.mark.parametrize(
        "net", [it for it in pairs if it != "real-802.1Q"], indirect=True
    )


@pytest.fixture
async def net(request: pytest.FixtureRequest) -> AsyncIterator[Net]:
    get, (kind, driver) = request.getfixturevalue, request.param.split("-")
    host = RealHost(get("lab"), get("tiny_image")) if kind == "real" else SimulatedHost()
    with closing(host):
        made = Net(host, driver)
        await made.connect()
        yield made


@on(*BACKENDS)
async def test_a_network_is_set_up_updated_and_removed(net: Net) -> None:
    await a_network_is_set_up_updated_and_removed(net)


@pytest.mark.parametrize("net", ["simulated-fw", "simulated-ovswitch"], indirect=True)
async def test_no_order_takes_the_hosts_own_interface(net: Net) -> None:
    running = await net.booted()
    new, coming = [await net.prepared(PHYDEV="eth0", BRIDGE="other") for _ in range(2)]
    links = net.links()
    for order in (
        new.boot(),
        coming.order("receive", source=None),
        running.relink(1, PHYDEV="eth0"),
    ):
        assert "eth0 has an address of the host" in (await send(net.leader, order))["message"]
        assert net.links() == links


@on("vxlan")
async def test_a_bridge_stays_for_a_guest_that_has_no_tap_yet(net: Net) -> None:
    last, coming = await net.booted(), await net.prepared()
    await do(net.leader, coming.order("receive", source=None), last.order("destroy"))
    assert net.ports() == {net.uplink(net.first, net.id)}
    await do(net.leader, coming.order("release"))
    assert net.bridge not in net.links()


@on("vxlan", "802.1Q")
async def test_two_vlans_are_never_joined_and_a_leftover_is_reclaimed(net: Net) -> None:
    await two_vlans_are_never_joined_and_a_leftover_is_reclaimed(net)


@pytest.mark.parametrize("net", ["simulated-vxlan"], indirect=True)
async def test_a_restored_zone_may_return_to_older_settings(net: Net) -> None:
    one = await net.booted(NETWORK_VERSION="5", VLAN_ID=net.other_id)
    await net.connect("zone.restored")
    assert {one.tap, (await net.booted()).tap, net.uplink(net.first, net.id)} == net.ports()


@pytest.mark.parametrize("net", ["real-ovswitch"], indirect=True)
async def test_trunks_and_qinq(net: Net) -> None:
    one, columns = await net.booted(VLAN_TAGGED_ID="7,9-10"), ("trunks", "cvlans", "vlan_mode")
    assert net.port(one.tap, *columns) == [net.id, "[7, 9, 10]", "[]", "native-untagged"]
    await do(net.leader, one.relink(1, VLAN_TAGGED_ID="", CVLANS="3-4"))
    assert net.port(one.tap, *columns) == [net.id, "[]", "[3, 4]", "dot1q-tunnel"]


@pytest.mark.parametrize("net", ["real-vxlan"], indirect=True)
async def test_evpn_and_the_hosts_own_address(net: Net) -> None:
    node = net.host.node
    options = {"VXLAN_TEP": "local_ip", "IP_LINK_CONF": "nolearning=,dstport=4789"}
    one = await net.booted(PHYDEV="eth0", VXLAN_MODE="evpn", **options)
    shown = node.run("ip", "-details", "link", "show", f"eth0.{net.id}")
    assert all(it in shown for it in (f"local {node.address}", "4789", "nolearning", "mtu 1450"))

    address = ("ip", "address", "add", "192.0.2.1/24", "dev", net.bridge)
    with pytest.raises(LabError, match="sudo"):
        node.run("sudo", "-n", *address)
    node.run(*address, user="root")
    refused = await send(net.leader, one.relink(1, VLAN_ID=net.other_id))
    assert "an address of the host" in refused["message"]
    await do(net.leader, one.order("destroy"))
    assert net.ports() == {f"eth0.{net.id}"}


@on("ovswitch", "ovswitch_vxlan")
async def test_a_filtered_guest_is_never_on_the_switch_itself(net: Net) -> None:
    await a_filtered_guest_is_never_on_the_switch_itself(net)


@pytest.mark.parametrize("net", ["real-ovswitch"], indirect=True)
async def test_a_host_without_the_sudo_rule_says_so_and_changes_nothing(net: Net) -> None:
    old, new = await net.booted(), await net.prepared(OVS_FILTERING="YES")
    node, ban = net.host.node, "/etc/sudoers.d/zz-without-ofctl"
    node.run("tee", ban, stdin="oneadmin ALL=(root) !/usr/bin/ovs-ofctl\n", user="root")
    try:
        for result in (
            await net.enforce(old, new),
            await send(net.leader, new.boot()),
            await send(net.leader, old.relink(1, OVS_FILTERING="YES")),
        ):
            assert "NOPASSWD: /usr/bin/ovs-ofctl' | sudo tee" in result["message"]
        assert (net.host.starts(new), net.port(old.tap)) == (0, [net.id])
        await do(net.leader, old.relink(2, OVS_FILTERING="NO"), new.order("release"))
        assert net.ports() == {old.tap, net.first}
    finally:
        node.run("rm", ban, user="root")
