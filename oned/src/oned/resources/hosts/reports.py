"""Updates a host from its agent's periodic monitoring report, or from the lack of one."""

import re
from typing import Any

from oned.agent.protocol import Report
from oned.model.access.acl import ObjectType
from oned.model.calls.call import Call
from oned.model.calls.draft import save
from oned.model.pools import xml
from oned.model.pools.objects import MODELS
from oned.model.pools.paths import BodyPath
from oned.model.samples import HostSample, NodeSample
from oned.model.tables import rows
from oned.model.tables.entry import Row
from oned.resources.clusters import Cluster
from oned.resources.hosts import fences, findings
from oned.resources.hosts.inventory import NODES_MAX
from oned.resources.hosts.model import DISABLED, ERROR, MONITORED, OFFLINE, Host

DISK_CHANGE = 0.05
"""Free space is written to the log when it has changed by this part."""

_PAGE_SIZES_MAX = 8
"""The sizes of huge pages in a NUMA node's sample."""

ATTRIBUTES_MAX = 64
_ATTRIBUTE = re.compile(r"(?!IM_MAD|VM_MAD|FENCE_|PCI_|RESERVED_)[A-Z][A-Z0-9_]{0,63}")
"""The names of the attributes that a host may report."""
_MONITORING = BodyPath(Host.KIND, "MONITORING")
_ID = re.compile("[0-9]{1,10}")
_DATASTORES = rows.loose(
    "datastore_pool",
    "SELECT oid, body FROM datastore_pool WHERE oid IN (SELECT value FROM json_each(?))",
)

SOURCES = (Cluster.KIND.table, findings.FINDINGS.name, fences.FENCES.name)
"""The tables that ``record`` reads, besides the host's row."""


def source_rows(call: Call, host: Host) -> list[Row | None]:
    """Return the rows of ``SOURCES`` that ``record`` reads for a host."""
    keys = (
        (Cluster.KIND.rows, host.cluster_id),
        (findings.FINDINGS, host.oid),
        (fences.FENCES, host.oid),
    )
    return [table.read(call.reader, (key,)) for table, key in keys]


def essence(host: Host, report: Report) -> tuple[object, ...]:
    """Return the parts of a report that ``record`` stores, to detect reports with no news.

    The load is left out: it always differs, and is not stored.
    """
    return (
        *(report["total_cpu"], report["total_memory_kb"]),
        report["space"] if _has_other_space(host, report) else None,
        *(tuple(report["attributes"].items()), frozenset(report["domains"] or ())),
        *(tuple(report["directories"]), tuple(report["warnings"]), tuple(report["problems"])),
    )


def record(call: Call, oid: int, report: Report) -> None:
    """Store a report's capacity, attributes, warnings and errors, and update the host's state.

    Writes nothing if the host is offline or unchanged.
    """
    host = call.load(Host, oid)
    before = host.body()
    host.share.update(TOTAL_CPU=report["total_cpu"], TOTAL_MEM=report["total_memory_kb"])
    if _has_other_space(host, report):
        host.set_space(report["space"])
    host.simulate_space()
    host.follow(call.load(Cluster, host.cluster_id))
    for name, value in list(report["attributes"].items())[:ATTRIBUTES_MAX]:
        if _ATTRIBUTE.fullmatch(name):
            _put(host, name, value)
    if host.template.get("HYPERVISOR") == "kvm" and "KVM_MACHINES" not in host.template:
        host.template.set("KVM_MACHINES", "")  # Sunstone's forms crash if one host lacks it.
    findings.show(host, findings.load(call, oid), report["warnings"])
    _list_strays(call, host, report)
    _write(call, host, before, "\n".join(report["problems"]))


def record_error(call: Call, oid: int, reason: str) -> None:
    """Put an unreachable host in state ERROR, with ``reason`` as its ERROR attribute.

    A disabled host keeps its state, and an offline host is not changed.
    """
    host = call.load(Host, oid)
    _write(call, host, host.body(), reason)


def sample(oid: int, time: int, report: Report) -> HostSample:
    """Extract the host's load from a report."""
    cpu = report["used_cpu"]
    memory = report["used_memory_kb"]
    usage = report.get("usage")
    free = report["total_cpu"] - cpu, report["total_memory_kb"] - memory
    traffic = (usage["received"], usage["sent"]) if usage else (0, 0)
    nodes = tuple(
        NodeSample(
            node["id"],
            node["free_kb"],
            node["used_kb"],
            tuple(node["free_pages"][:_PAGE_SIZES_MAX]),
        )
        for node in (usage.get("nodes", [])[:NODES_MAX] if usage else ())
    )
    return HostSample(oid, time, *free, cpu, memory, *traffic, nodes)


def with_sample(call: Call, oid: int, body: str) -> str:
    """Return a host's XML with its current monitoring sample, or else its last report's load."""
    observed = call.reader.observed
    latest = observed.samples.hosts.get(oid)
    if latest is None and oid in observed.hosts:
        latest = sample(oid, *observed.hosts[oid])
    return _MONITORING.replace(body, latest.to_xml()) if latest else body


def _has_other_space(host: Host, report: Report) -> bool:
    """Return True if the reported and stored free space differ by more than ``DISK_CHANGE``."""
    free_mb = report["space"]["free_mb"]
    return abs(free_mb - host.share["FREE_DISK"]) > DISK_CHANGE * free_mb


def _orphans(call: Call, directories: list[str], vm_ids: set[str]) -> list[str]:
    """Return the ``<datastore>/<VM>`` directories whose VM is not in ``vm_ids``, sorted.

    Directories of backup datastores are left out.
    """
    strays = [name for name in directories if name.partition("/")[2] not in vm_ids]
    stores = {name.partition("/")[0] for name in strays}
    ids = {int(store) for store in stores if _ID.fullmatch(store)}
    bodies = call.reader.rows(*_DATASTORES(str(sorted(ids)))) if ids else ()
    model: Any = MODELS[ObjectType.DATASTORE]  # Datastores depend on hosts.
    of_backups = {str(oid) for oid, body in bodies if model.parse(body).is_backup}
    return sorted(name for name in strays if name.partition("/")[0] not in of_backups)


def _list_strays(call: Call, host: Host, report: Report) -> None:
    """Set ZOMBIES, WILDS and ORPHANS, and their totals, in the host's template.

    They name the domains and directories that belong to no VM of this host, except directories of
    backup datastores. This deletes none of them.
    """
    ids = {str(oid) for oid in host.vms}
    domains = sorted(set(report["domains"] or ()) - {f"one-{oid}" for oid in ids})
    strays = {
        "ZOMBIES": [name for name in domains if name.startswith("one-")],
        "WILDS": [name for name in domains if not name.startswith("one-")],
        "ORPHANS": _orphans(call, report["directories"], ids),
    }
    for name, names in strays.items():
        _put(host, name, ", ".join(names))
        _put(host, f"TOTAL_{name}", str(len(names) or ""))


def _write(call: Call, host: Host, before: str, error: str) -> None:
    """Set the host's ERROR attribute, and save the host if its XML differs from ``before``.

    The state becomes ERROR if ``error`` is not empty or the host is being fenced, and otherwise
    MONITORED. A disabled host keeps its state. Does nothing for an offline host.
    """
    if host.state == OFFLINE:
        return
    _put(host, "ERROR", error)
    if host.state != DISABLED:
        host.state = ERROR if error else MONITORED
    fences.show(host, fences.load(call.reader, host.oid))
    if host.body() != before:
        save(call, host)


def _put(host: Host, name: str, value: str) -> None:
    """Set an attribute in the host's template, or remove it if ``value`` is empty."""
    if value:
        host.template.set(name, xml.printable(value))
    else:
        host.template.remove(name)
