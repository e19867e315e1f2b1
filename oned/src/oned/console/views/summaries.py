"""Converts an object's XML into its row: the dict that the web console shows in a list.

A row has the object's ID and name, and its main figures. Its ``group``, if any, is a coarse state
or type by which the list can be filtered, such as "running".
"""

import zlib
from enum import IntEnum
from ipaddress import summarize_address_range

from lxml import etree

from oned.console import messages, search
from oned.console.views.base import Json, identity, numbers, texts
from oned.model.calls import wording
from oned.model.tables.entry import Row
from oned.model.vm_states import State
from oned.resources.datastores import model as datastores
from oned.resources.hosts import model as hosts
from oned.resources.images import model as images
from oned.resources.markets.model import AppState, AppType
from oned.resources.networks.drivers import SWITCHES
from oned.resources.networks.ranges import count_addresses
from oned.template import Vector, types

_LABELS_MAX = 50
_VM_GROUPS = {
    State.RUNNING: "running",
    State.UNKNOWN: "failed",
    **dict.fromkeys((State.INIT, State.PENDING, State.HOLD, State.CLONING), "waiting"),
    **dict.fromkeys((State.POWEROFF, State.SUSPENDED, State.STOPPED, State.UNDEPLOYED), "stopped"),
    State.DONE: "stopped",
    **{state: "failed" for state in State if state.is_failure},
}
VM_GROUP_OF_CODES: dict[Row, str] = {it.value: _VM_GROUPS.get(it, "busy") for it in State}
HOST_GROUPS = {
    hosts.MONITORED: "on",
    hosts.ERROR: "error",
    hosts.DISABLED: "disabled",
    hosts.OFFLINE: "offline",
}
DATASTORE_GROUPS = {it.value: it.name.removesuffix("_DS").lower() for it in datastores.Type}
IMAGE_GROUPS: dict[int, str] = {
    images.State.READY: "ready",
    images.State.USED: "used",
    images.State.USED_PERS: "used",
    images.State.DISABLED: "disabled",
    images.State.ERROR: "error",
}
APP_GROUPS: dict[int, str] = {
    it: it.name.lower() for it in (AppState.READY, AppState.DISABLED, AppState.ERROR)
}


def vm_state(vm: etree._Element) -> State:
    return State((int(vm.findtext("STATE", "")), int(vm.findtext("LCM_STATE", ""))))


def addresses(nic: etree._Element) -> list[str]:
    """Return the IP addresses of a NIC, lease or range, without the link-local one."""
    return list(filter(None, map(nic.findtext, ("IP", "IP6", "IP6_GLOBAL", "IP6_ULA"))))


def address(nic: etree._Element) -> str:
    """Return the first IP address of a NIC, lease or range, preferring IPv4; "" if it has none."""
    return next(iter(addresses(nic)), "")


def nics(vm: etree._Element) -> list[etree._Element]:
    """Return a VM's NICs, PCI NICs and aliases. In the short XML of lists, each is a NIC."""
    passed = (
        device
        for device in vm.iterfind("TEMPLATE/PCI")
        if device.findtext("TYPE", "").upper() == "NIC"
    )
    return [*vm.iterfind("TEMPLATE/NIC"), *passed, *vm.iterfind("TEMPLATE/NIC_ALIAS")]


def vm_row(vm: etree._Element) -> Json:
    state = vm_state(vm)
    record = "HISTORY_RECORDS/HISTORY[last()]"
    row = identity(vm) | numbers(
        vm, cpu="TEMPLATE/CPU", vcpu="TEMPLATE/VCPU", memory_mb="TEMPLATE/MEMORY", created="STIME"
    )
    if state.is_on_host:
        row |= texts(vm, host=f"{record}/HOSTNAME") | numbers(vm, host_id=f"{record}/HID")
    stored_messages = texts(vm, error="USER_TEMPLATE/ERROR", reason="USER_TEMPLATE/SCHED_MESSAGE")
    return row | {
        "state": state.name,
        "state_label": wording.state(state.name),
        "group": VM_GROUP_OF_CODES[state.value],
        "addresses": [ip for nic in nics(vm) for ip in addresses(nic)],
        "label_list": search.split_labels(vm.findtext("USER_TEMPLATE/LABELS", ""))[:_LABELS_MAX],
        "is_leaving": vm.findtext("RESCHED") == "1",
        "error_time": messages.time_of(stored_messages["error"]),
        **{name: messages.plain(text) for name, text in stored_messages.items()},
    }


def host_row(host: etree._Element) -> Json:
    share = {
        "vms": "RUNNING_VMS",
        "cpu_booked": "CPU_USAGE",
        "cpu": "MAX_CPU",
        "memory_booked_kb": "MEM_USAGE",
        "memory_kb": "MAX_MEM",
        "disk_free_mb": "DATASTORES/FREE_DISK",
        "disk_mb": "DATASTORES/MAX_DISK",
    }
    return (
        identity(host)
        | texts(host, cluster="CLUSTER", error="TEMPLATE/ERROR", fence="TEMPLATE/FENCE_STATE")
        | texts(host, maintenance="TEMPLATE/MAINTENANCE_STATE")
        | numbers(host, **{name: f"HOST_SHARE/{path}" for name, path in share.items()})
        | {"group": HOST_GROUPS.get(int(host.findtext("STATE", "")), "checking")}
    )


_LACKS_STORAGE = etree.XPath(
    "DS_MAD = 'fs' and (TM_MAD = 'local' or TM_MAD = 'ssh') and not(string(TEMPLATE/BRIDGE_LIST))"
)


def datastore_row(store: etree._Element) -> Json:
    state = "disabled" if store.findtext("STATE") == str(datastores.DISABLED) else "ready"
    return (
        identity(store)
        | texts(store, driver="TM_MAD", error="TEMPLATE/ERROR", orphans="TEMPLATE/ORPHANS")
        | numbers(store, total_mb="TOTAL_MB", free_mb="FREE_MB")
        | {
            "group": DATASTORE_GROUPS.get(int(store.findtext("TYPE", "")), "image"),
            "images": len(store.findall("IMAGES/ID")),
            "backend": store.findtext("DS_MAD"),
            "lacks_storage": bool(_LACKS_STORAGE(store)),
            "state": "error" if store.findtext("TEMPLATE/ERROR") else state,
        }
    )


def _name_of(kind: type[IntEnum], code: str | None) -> str:
    """Return the name of the enum member whose value is ``code``, or else the code itself."""
    return next((member.name for member in kind if str(member.value) == code), code or "")


def image_row(image: etree._Element) -> Json:
    return (
        identity(image)
        | texts(image, datastore="DATASTORE", error="TEMPLATE/ERROR")
        | numbers(image, size_mb="SIZE", vms="RUNNING_VMS", persistent="PERSISTENT")
        | numbers(image, created="REGTIME", datastore_id="DATASTORE_ID")
        | numbers(image, vm=f"self::*[TYPE={images.Type.BACKUP:d}]/VMS/ID")
        | {
            "type": _name_of(images.Type, image.findtext("TYPE")),
            "group": IMAGE_GROUPS.get(int(image.findtext("STATE", "")), "busy"),
            "increments": len(image.findall("BACKUP_INCREMENTS/INCREMENT")),
        }
    )


def app_row(app: etree._Element) -> Json:
    return (
        identity(app)
        | texts(app, market="MARKETPLACE", version="VERSION")
        | numbers(app, size_mb="SIZE", created="REGTIME")
        | {
            "type": _name_of(AppType, app.findtext("TYPE")),
            "group": APP_GROUPS.get(int(app.findtext("STATE", "")), "busy"),
        }
    )


def driver(network: etree._Element) -> dict[str, str]:
    """Return a network's VN_MAD and the other attributes that decide whether it is filtered."""
    own = {key: network.findtext(f"TEMPLATE/{key}", "") for key in SWITCHES}
    return {"VN_MAD": network.findtext("VN_MAD", ""), **own}


def _span(address_range: etree._Element) -> tuple[dict[str, int], int]:
    """Return the first MAC, IP and IP6 of a range's XML, as far as it has them, and its size."""
    firsts = {}
    for key, kind in (("MAC", types.MAC), ("IP", types.IP4), ("IP6", types.IP6)):
        if (first := kind.read(address_range.findtext(key) or "", None)) is not None:
            firsts[key] = int(first)
    return firsts, int(address_range.findtext("SIZE") or 0)


def network_row(network: etree._Element) -> Json:
    ranges = network.findall("AR_POOL/AR")
    return (
        identity(network)
        | texts(network, driver="VN_MAD", bridge="BRIDGE", vlan="VLAN_ID")
        | numbers(network, used="USED_LEASES")
        | {
            "size": float(count_addresses(map(_span, ranges))),
            "first": next(filter(None, map(address, ranges)), ""),
        }
    )


def template_row(template: etree._Element) -> Json:
    return (
        identity(template)
        | texts(template, description="TEMPLATE/DESCRIPTION")
        | numbers(template, created="REGTIME")
        | numbers(template, cpu="TEMPLATE/CPU", vcpu="TEMPLATE/VCPU", memory_mb="TEMPLATE/MEMORY")
    )


def secgroup_row(group: etree._Element) -> Json:
    kinds = [types.bare(it.text or "").lower() for it in group.iterfind("TEMPLATE/RULE/RULE_TYPE")]
    counts = {name: kinds.count(name) for name in ("inbound", "outbound")}
    return identity(group) | texts(group, description="TEMPLATE/DESCRIPTION") | counts


def rule_id(rule: Vector) -> int:
    """Return a 31-bit checksum of a security group's rule, as its ID.

    A position would not do, since it changes when somebody deletes another rule.
    """
    return zlib.crc32(rule.to_xml().encode()) >> 1


def rule_addresses(rule: Vector) -> str:
    """Render a rule's IP and SIZE as an address, a prefix or a range; "" without a valid IP."""
    if (first := types.IP.read(rule.get("IP", ""), None)) is None:
        return ""
    try:
        last = first + (int(types.bare(rule.get("SIZE", ""))) - 1)
        blocks = list(summarize_address_range(first, last))
    except ValueError:  # An imported rule may be invalid.
        return str(first)
    return (
        str(first) if first == last else str(blocks[0]) if len(blocks) == 1 else f"{first}-{last}"
    )


def rule_row(rule: Vector) -> Json:
    """Return the row for one rule of a security group."""
    shown = ("RULE_TYPE", "PROTOCOL", "RANGE", "NETWORK_ID")
    return {name.lower(): types.bare(rule.get(name, "")).upper() for name in shown} | {
        "id": rule_id(rule),
        "addresses": rule_addresses(rule),
        "icmp_type": rule.get("ICMP_TYPE") or rule.get("ICMPV6_TYPE", ""),
    }


def _usage(holder: etree._Element) -> Json:
    """Return the number of VMs and the memory that a user or group uses, from its quotas.

    In a list, the quotas are in the QUOTAS element that follows the user or group.
    """
    vms = "(. | following-sibling::*[1][self::QUOTAS])/VM_QUOTA/VM[not(CLUSTER_IDS)]"
    return numbers(holder, vms=f"{vms}/VMS_USED", memory_mb=f"{vms}/MEMORY_USED")


def user_row(user: etree._Element) -> Json:
    group = "enabled" if user.findtext("ENABLED") == "1" else "disabled"
    named = texts(user, group_name="GNAME", driver="AUTH_DRIVER")
    return identity(user) | named | numbers(user, gid="GID") | _usage(user) | {"group": group}


def group_row(group: etree._Element) -> Json:
    return identity(group) | _usage(group) | {"users": len(group.findall("USERS/ID"))}
