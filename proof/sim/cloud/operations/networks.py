"""VMs on a VXLAN network, and updates of that network."""

from functools import partial

from proof.sim.cloud.declarations import LOCAL, Case

UPDATES = {
    "use-fw": "VN_MAD = fw FILTER_IP_SPOOFING = YES",
    "use-ovs": "VN_MAD = ovswitch BRIDGE = ovs0 VLAN_ID = 5 FILTER_IP_SPOOFING = YES",
    "filter-on": "OVS_FILTERING = YES",
    "filter-off": "OVS_FILTERING = NO",
    "use-vxlan": "VN_MAD = vxlan PHYDEV = eth0 VLAN_ID = 5 BRIDGE = onebr0",
    "change-vlan": "VLAN_ID = 6 INBOUND_AVG_BW = 9",
    "change-vlan-again": "VLAN_ID = 7",
}
"""Words of scripts, each with the text that it appends to the network."""

_local = partial(Case, storages=(LOCAL,))
CASES = {
    "network-boot": _local("use-vxlan create poweroff-hard change-vlan", "resume"),
    "network-clean-up": _local("use-vxlan create", "poweroff-hard"),
    "network-update": Case("use-vxlan create", "change-vlan", ("guest-crashes",)),
    "network-update-twice": _local("use-vxlan create", "change-vlan @relink change-vlan-again"),
    "network-update-suspended": _local("use-vxlan create suspend change-vlan", "resume"),
    "network-update-migrating": _local("use-vxlan create", "live-migrate @send change-vlan"),
}
