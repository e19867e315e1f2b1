"""The host's use of VLANs and bonds, which not every kernel that runs the tests can create."""

import json

import pytest

from oned.agent.findings.topology import Topology
from oned.agent.formats import ip_listing
from oned.resources.vms.network import nic_links


def managed_in_vlan_10(parent):
    """Return a host with eth0 in bond0 in br0, a free eth1, and its address in a VLAN device."""
    links = [
        {"ifname": "eth0", "master": "bond0", "linkinfo": {"info_slave_kind": "bond"}},
        {"ifname": "eth1"},
        {"ifname": "bond0", "master": "br0", "linkinfo": {"info_kind": "bond"}},
        {"ifname": "br0", "linkinfo": {"info_kind": "bridge"}},
        {
            "ifname": f"{parent}.10",
            "link": parent,
            "linkinfo": {"info_kind": "vlan", "info_data": {"id": 10}},
            "addr_info": [{"family": "inet", "local": "192.0.2.1"}],
        },
    ]
    return Topology(ip_listing.devices(json.dumps([link | {"mtu": 9000} for link in links]), "[]"))


@pytest.mark.parametrize(
    ("parent", "phydev", "vlan", "is_refused"),
    [
        ("eth1", "eth1", "10", True),
        ("eth1", "eth1", "11", False),
        ("eth1", "eth1", "", False),
        ("eth1", "eth1.10", "", True),
        ("bond0", "eth0", "10", True),
        ("br0", "bond0", "10", True),
        ("br0", "bond0", "11", False),
        ("br0", "eth1", "10", False),
    ],
)
def test_only_the_hosts_own_vlan_is_refused(parent, phydev, vlan, is_refused):
    nic = {"VN_MAD": "802.1Q" if vlan else "fw", "PHYDEV": phydev, "VLAN_ID": vlan}
    refusal = managed_in_vlan_10(parent).refusal("onebr1", [], nic_links.uplink(nic))
    assert bool(refusal) == is_refused


def test_a_vlan_device_keeps_the_interfaces_below_it_and_their_mtu():
    assert managed_in_vlan_10("br0").use_of("eth0").startswith("br0.10 has an address")
    assert managed_in_vlan_10("bond0").safe_mtu("br0", ["bond0"], "bond0", 1500) == 9000
    assert managed_in_vlan_10("eth1").safe_mtu("br0", ["bond0"], "bond0", 1500) == 1500
