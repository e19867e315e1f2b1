"""The attributes of VMs and networks that OpenNebula restricts to the group oneadmin."""

BANDWIDTH_LIMITS = tuple(
    f"{direction}_{limit}"
    for direction in ("INBOUND", "OUTBOUND")
    for limit in ("AVG_BW", "PEAK_BW", "PEAK_KB")
)
FILTERS = ("FILTER", "FILTER_IP_SPOOFING", "FILTER_MAC_SPOOFING")
IO_LIMITS = (
    *(
        f"{direction}_{unit}_SEC{burst}"
        for direction in ("TOTAL", "READ", "WRITE")
        for unit in ("BYTES", "IOPS")
        for burst in ("", "_MAX", "_MAX_LENGTH")
    ),
    "SIZE_IOPS_SEC",
)

_ALIAS = ("MAC", "VLAN_ID", "BRIDGE", "OPENNEBULA_MANAGED", *BANDWIDTH_LIMITS)
_LINK = ("VN_MAD", "PHYDEV", "BRIDGE", "FILTER")
"""OpenNebula also lists the spoofing filters. A tenant may change those of an exclusive link."""


def _items(vector: str, *keys: str) -> list[str]:
    """Return the path ``VECTOR/KEY`` for each key."""
    return [f"{vector}/{key}" for key in keys]


VM = (
    *("CPU_COST", "MEMORY_COST", "DISK_COST", "DEPLOY_ID", "EMULATOR", "PCI", "USER_PRIORITY"),
    *("CONTEXT/FILES", "RAW/DATA"),
    *_items("DISK", "OPENNEBULA_MANAGED", "ORIGINAL_SIZE", "SIZE_PREV", *IO_LIMITS),
    *_items("NIC", *_ALIAS, *FILTERS, "EXTERNAL", "VLAN_TAGGED_ID"),
    *_items("NIC_ALIAS", *_ALIAS),
    *_items("NIC_DEFAULT", "MAC", "VLAN_ID", "BRIDGE", "FILTER", "EXTERNAL"),
    *_items("TOPOLOGY", "PIN_POLICY", "HUGEPAGE_SIZE"),
    *_items("USER_INPUTS", "CPU", "MEMORY", "VCPU"),
)
VNET = (
    *_LINK,
    *("CONF", "BRIDGE_CONF", "OVS_BRIDGE_CONF", "IP_LINK_CONF"),
    *("QINQ_TYPE", "CLUSTER_IDS", "EXTERNAL"),
    *_items("AR", *_LINK),
)

IMPLIED = {
    "SAFE_DIRS": "SAFE_ADDRESSES",
    "EMULATOR": "RAW/DATA",
    "VN_MAD": "OVS_FILTERING",
    "BRIDGE": "BRIDGE_FILTERING",
    "PHYDEV": "ADDRESS_COST",
    **{f"{it}/SECURITY_GROUPS": f"{it}/INHERITED_SECURITY_GROUPS" for it in ("NIC", "NIC_DEFAULT")},
}
"""Restricting the key also restricts the value, which OpenNebula's lists do not name."""
