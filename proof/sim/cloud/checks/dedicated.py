"""A domain uses only the CPUs and PCI devices that are booked for it."""

import json
from xml.etree import ElementTree as ET

from proof.sim.cloud.evidence import Evidence, Findings
from proof.sim.cloud.tables import Vm


def after_entry(evidence: Evidence) -> Findings:
    tables = evidence.tables
    booked: dict[tuple[str, object], set[str]] = {}
    for host_id, oid, body in tables.bookings:
        name, booking = tables.hosts[int(host_id or 0)].findtext("NAME", ""), json.loads(str(body))
        booked[name, oid] = {str(cpu) for cell in booking["cells"] for cpu in cell["cpus"]}
        booked[name, oid] |= {it["address"].replace(".", ":") for it in booking["devices"].values()}
        if all(it.host != name or it.is_stored for it in tables.placements[int(oid or 0)]):
            yield "a booking ends with its placement", f"VM {oid!r} has one on {name}"
    for vm in tables.live_vms:
        for each in tables.placements[vm.oid] if _is_pinned(vm) else ():
            if not each.is_stored and (each.host, vm.oid) not in booked:
                yield "each placement has its booking", f"{vm} has none on {each.host}"
    for vm, host, domain in evidence.domains():
        is_written_off = any(it.host == host.name for it in tables.leftovers[vm.oid])
        if _is_pinned(vm) and not is_written_off:
            if extra := _used(domain.xml) - booked.get((host.name, vm.oid), set()):
                yield "a guest uses only what is booked", f"{vm} has {sorted(extra)} of {host.name}"


def _is_pinned(vm: Vm) -> bool:
    return vm.xml.find("TEMPLATE/NUMA_NODE") is not None


def _used(xml: str) -> set[str]:
    root = ET.fromstring(xml)
    sources = root.iterfind("devices/hostdev/source/address")
    devices = {":".join(it.attrib.values()).replace("0x", "") for it in sources}
    return devices | {it.get("cpuset", "") for it in root.iter("vcpupin")}
