"""Fills in PCI_DEVICES and NUMA_NODES when a host is shown.

A host's inventory is its reported devices and nodes, and a booking is the part that one VM uses.
The host's stored XML has only an empty placeholder for them.
"""

from collections import defaultdict
from collections.abc import Sequence
from functools import lru_cache

from oned.agent.protocol.inventory import Device, Node
from oned.model.calls.call import Call
from oned.model.pools import xml
from oned.model.pools.paths import BodyFields, BodyPath
from oned.resources.clusters import Cluster
from oned.resources.hosts import inventory
from oned.resources.hosts.inventory import BOOKINGS, BookingRow, Occupancy
from oned.resources.hosts.model import NO_INVENTORY, Host
from oned.resources.settings.dedication_settings import FIELDS, Settings
from oned.template import Template

_CACHED_HOSTS = 2048
"""A list reads every host, so a cache that is too small never hits."""
_CACHED_BODY_MAX = 8192
"""The characters of the longest body that is cached."""
_FREE = -1
_ISOLATED = -2
_SETTING = BodyPath(Host.KIND, f"TEMPLATE/{'|'.join(FIELDS)}")
_CLUSTER = BodyFields(Host.KIND, "CLUSTER_ID")
_SHARE = BodyPath(Host.KIND, "HOST_SHARE")
_INVENTORIES = "SELECT host_id, body FROM host_inventories WHERE host_id BETWEEN ? AND ?"
_BOOKINGS = (
    "SELECT host_id, vm, body FROM host_bookings WHERE host_id BETWEEN ? AND ? ORDER BY 1, 2"
)


def fill(call: Call, oid: int, body: str) -> str:
    """Return a host's XML with its PCI devices and NUMA nodes, if it has reported any."""
    if not (stored := inventory.load(call, oid)):
        return body
    return _Filler(call).fill(body, stored, BOOKINGS.find(call.reader, host_id=oid))


def fill_all(call: Call, oids: Sequence[int], bodies: list[str]) -> list[str]:
    """Return the XML of several hosts with their PCI devices and NUMA nodes.

    Inventories and bookings take two queries in all. Use this only in read calls.
    """
    span = (min(oids), max(oids))
    filler = _Filler(call)
    stored = {row[0]: str(row[1]) for row in call.reader.rows(_INVENTORIES, span)}
    bookings = defaultdict[int, list[BookingRow]](list)
    for booking in map(BookingRow._make, call.reader.rows(_BOOKINGS, span)):
        bookings[booking.host_id].append(booking)
    return [
        filler.fill(body, stored[oid], bookings.get(oid, ())) if oid in stored else body
        for oid, body in zip(oids, bodies, strict=True)
    ]


class _Filler:
    """Reads each cluster's settings once, and parses a host only if it has its own."""

    def __init__(self, call: Call) -> None:
        self._call = call
        self._of_clusters: dict[int, Settings] = {}

    def fill(self, body: str, stored: str, bookings: Sequence[BookingRow]) -> str:
        """Return a host's XML with its inventory (``stored``, as JSON) and bookings inserted."""
        scan = _scan_cached if len(body) <= _CACHED_BODY_MAX else _scan
        cluster, has_settings, start = scan(body)
        if start < 0:
            return body
        if has_settings:
            settings = self._settings(xml.Body(body).template(), cluster)
        elif (known := self._of_clusters.get(cluster)) is not None:
            settings = known
        else:
            settings = self._of_clusters[cluster] = self._settings(Template(), cluster)
        rendered = _render(stored, settings, *bookings)
        return f"{body[:start]}{rendered}{body[start + len(NO_INVENTORY) :]}"

    def _settings(self, own: Template, cluster: int) -> Settings:
        """Return the PCI and pinning settings from a host's ``own`` template and its cluster's."""
        return Settings.read(own, self._call.view(Cluster, cluster).template)


def _scan(body: str) -> tuple[int, bool, int]:
    """Return a host's cluster ID, whether it has PCI or pinning settings, and an offset.

    The offset is that of the empty inventory in ``body``, or -1 if there is none.
    """
    (cluster,) = _CLUSTER.read(body)
    marked = _SHARE.substitute(body, NO_INVENTORY, "\0") or ""  # XML cannot contain a NUL.
    return cluster, _SETTING.first(body) is not None, marked.find("\0")


_scan_cached = lru_cache(maxsize=_CACHED_HOSTS)(_scan)


@lru_cache(maxsize=_CACHED_HOSTS)
def _render(stored: str, settings: Settings, *bookings: BookingRow) -> str:
    """Render PCI_DEVICES and NUMA_NODES from an inventory in JSON and the VMs' bookings."""
    host = Occupancy(stored, settings, bookings)
    shown = {address: (it, _FREE) for address, it in host.devices.items()} | host.holders
    devices = "".join(_device(*shown[address]) for address in sorted(shown))
    nodes = "".join(_node(host, node) for node in host.nodes.values())
    return f"<PCI_DEVICES>{devices}</PCI_DEVICES><NUMA_NODES>{nodes}</NUMA_NODES>"


def _device(device: Device, vm: int) -> str:
    """Render a device's ``<PCI>`` element. ``vm`` is the VM that uses it, or -1."""
    items = inventory.device_items(device)
    items.update(zip(("VENDOR_NAME", "DEVICE_NAME", "CLASS_NAME"), device["names"], strict=True))
    items.update(TYPE=":".join(device["ids"]), VMID=str(vm), IFNAME="-")
    return xml.record("PCI", dict(sorted(items.items())))


def _node(host: Occupancy, node: Node) -> str:
    """Render a NUMA node's ``<NODE>`` element, with its cores, huge pages and memory."""
    used = {size: kb for (oid, size), kb in host.used_kb.items() if oid == node["id"]}
    parts = [_core(host, number, core) for number, core in enumerate(node["cores"])]
    parts += [
        xml.record("HUGEPAGE", {"PAGES": count, "SIZE": size, "USAGE": used.get(size, 0) // size})
        for size, count in node["pages"]
        if size
    ]
    # OpenNebula lists the IDs of the nodes, the nearest first.
    nearest = " ".join(
        str(node_id) for _, node_id in sorted(zip(node["distances"], host.nodes, strict=False))
    )
    memory = {"DISTANCE": nearest, "TOTAL": node["memory_kb"], "USAGE": sum(used.values())}
    parts.append(xml.record("MEMORY", memory))
    return f"<NODE>{''.join(parts)}<NODE_ID>{node['id']}</NODE_ID></NODE>"


def _core(host: Occupancy, number: int, core: list[int]) -> str:
    """Render a ``<CORE>`` element, with the VMs that are pinned to each of its CPUs."""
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
