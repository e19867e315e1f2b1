"""Fills in PCI_DEVICES and NUMA_NODES when a host is shown."""

from __future__ import annotations

import re
from functools import lru_cache

from oned.agent.inventory import Device, Node
from oned.model.calls.call import Call
from oned.model.pools import xml
from oned.resources.clusters import Cluster
from oned.resources.dedication_settings import FIELDS, Settings
from oned.resources.hosts import inventory
from oned.resources.hosts.inventory import BOOKINGS, BookingRow, Occupancy
from oned.resources.hosts.model import NO_INVENTORY
from oned.template import Template

_FREE, _ISOLATED = -1, -2
_SETTING = re.compile(f"<(?:{'|'.join(FIELDS)})>")
_CLUSTER = re.compile(r"<CLUSTER_ID>([0-9]+)</CLUSTER_ID><CLUSTER>")


def fill(call: Call, oid: int, body: str) -> str:
    """Complete a host's body. It is parsed only if it has settings, to keep long lists fast."""
    if not (stored := inventory.load(call, oid)) or not (cluster := _CLUSTER.search(body)):
        return body
    head, _, tail = body.partition(NO_INVENTORY)
    own = xml.Body(body).template() if _SETTING.search(tail) else Template()
    settings = Settings.read(own, call.view(Cluster, int(cluster[1])).template)
    return head + _render(stored, settings, *BOOKINGS.find(call.reader, host_id=oid)) + tail


@lru_cache(maxsize=512)
def _render(stored: str, settings: Settings, *bookings: BookingRow) -> str:
    host = Occupancy(stored, settings, bookings)
    shown = {address: (it, _FREE) for address, it in host.devices.items()} | host.holders
    devices = "".join(_device(*shown[address]) for address in sorted(shown))
    nodes = "".join(_node(host, node) for node in host.nodes.values())
    return f"<PCI_DEVICES>{devices}</PCI_DEVICES><NUMA_NODES>{nodes}</NUMA_NODES>"


def _device(device: Device, vm: int) -> str:
    items = inventory.device_items(device)
    items.update(zip(("VENDOR_NAME", "DEVICE_NAME", "CLASS_NAME"), device["names"], strict=True))
    items.update(TYPE=":".join(device["ids"]), VMID=str(vm), IFNAME="-")
    return xml.record("PCI", dict(sorted(items.items())))


def _node(host: Occupancy, node: Node) -> str:
    used = {size: kb for (oid, size), kb in host.used_kb.items() if oid == node["id"]}
    parts = [_core(host, number, core) for number, core in enumerate(node["cores"])]
    parts += [
        xml.record("HUGEPAGE", {"PAGES": count, "SIZE": size, "USAGE": used.get(size, 0) // size})
        for size, count in node["pages"]
        if size
    ]
    # OpenNebula lists the IDs of the nodes, the nearest first.
    nearest = " ".join(
        str(it) for _, it in sorted(zip(node["distances"], host.nodes, strict=False))
    )
    memory = {"DISTANCE": nearest, "TOTAL": node["memory_kb"], "USAGE": sum(used.values())}
    parts.append(xml.record("MEMORY", memory))
    return f"<NODE>{''.join(parts)}<NODE_ID>{node['id']}</NODE_ID></NODE>"


def _core(host: Occupancy, number: int, core: list[int]) -> str:
    users = (
        f"{cpu}:{vm}"
        for cpu in core
        for vm in host.pinned[cpu] or [_ISOLATED if host.settings.is_isolated(cpu) else _FREE]
    )
    items = {
        "CPUS": ",".join(users),
        "DEDICATED": "YES" if host.is_dedicated(core) else "NO",
        "FREE": sum(host.vacancies(core, cpu) for cpu in core),
        "ID": number,
    }
    return xml.record("CORE", items)
