"""Logical volumes are active only where they are needed, and none is left over.

``storage`` checks that each disk has its volume, and the content.
"""

import re
from collections.abc import Iterator

from proof.sim.cloud import lvm
from proof.sim.cloud.evidence import Evidence, Findings
from proof.sim.cloud.lvm import San, StandIn, Volume
from proof.sim.cloud.storage import STORAGE_HOST
from proof.sim.cloud.tables import Tables, Vm

PLACED = "a volume is active only where its VM is"
LEFT_OVER = "no volume is left over"

_OF_VM, _OF_IMAGE = re.compile(r"(?:lv|vm)-one-(\d+)-"), re.compile(r"img-one-(\d+)")


def after_entry(evidence: Evidence) -> Findings:
    if (san := _san(evidence)) is None:
        return
    yield from san.violations
    tables = evidence.tables
    for volume, hosts in _active(evidence).items():
        vms = _users(tables, volume)
        if volume.is_read_only or _is_overruled(evidence):
            continue
        if len(hosts) > 1 and not any(_has_two_ends(evidence, it) for it in vms):
            yield PLACED, f"{volume.name} is active on {hosts}"
        # An order may activate an image, or the disk of a VM without a host.
        allowed = {it.host for vm in vms for it in tables.placements[vm.oid]}
        allowed |= {host for host, _ in tables.orders.values() if _is_free(tables, volume, vms)}
        if set(hosts) - allowed:
            yield PLACED, f"{volume.name} is active on {hosts}, for {list(map(str, vms))}"


def unfinished(evidence: Evidence) -> Findings:
    for group, holders in evidence.tables.group_locks.items():
        if holders:
            yield "every lock is released", f"{group} is held by {holders}"


def at_rest(evidence: Evidence) -> Findings:
    if _san(evidence) is None or _is_overruled(evidence):
        return
    tables = evidence.tables
    found = dict(lvm.volumes(evidence.hosts[STORAGE_HOST].files))
    # The next step of a VM in a failure state finishes what its last one has left.
    failed = [vm for vm in tables.live_vms if vm.has_failed]
    wanted = set(_listed(tables))
    wanted |= {
        name for name, it in found.items() for own in wanted & found.keys() if found[own].pool is it
    }
    for name, volume in found.items():
        if any(vm in failed for vm in _users(tables, volume)):
            continue
        if name not in wanted:
            yield LEFT_OVER, name
        if volume.kind == "pool" and volume.size_mb < sum(
            it.size_mb for it in found.values() if it.pool is volume
        ):
            yield "a thin pool cannot run full", name
    for volume, hosts in _active(evidence).items():
        vms = _users(tables, volume)
        if not any(vm in failed for vm in vms) and set(hosts) - {vm.host for vm in vms}:
            yield PLACED, f"{volume.name} stays active on {hosts}"
    for name, host in evidence.hosts.items():
        for path, device in host.files.walk(lvm.DEVICES):
            if isinstance(device, StandIn) and not (device.volume or failed):
                yield LEFT_OVER, f"{name}:{path}"


def _san(evidence: Evidence) -> San | None:
    found = evidence.hosts[STORAGE_HOST].files.find(lvm.ROOT)
    return found if isinstance(found, San) else None


def _is_overruled(evidence: Evidence) -> bool:
    return any(it.is_overruled for it in evidence.requests.values())


def _active(evidence: Evidence) -> dict[Volume, list[str]]:
    found: dict[Volume, list[str]] = {}
    for name, host in evidence.hosts.items():
        for volume in lvm.devices_of(host.files).sizes:
            found.setdefault(volume, []).append(name)
    return found


def _users(tables: Tables, volume: Volume) -> list[Vm]:
    """The VM that a volume belongs to, or those that have its image."""
    if own := _OF_VM.match(volume.name):
        return [tables.vms[int(own[1])]]
    image = _OF_IMAGE.match(volume.name)
    assert image, volume.name
    return [vm for vm in tables.live_vms if any(it.get("IMAGE_ID") == image[1] for it in vm.disks)]


def _has_two_ends(evidence: Evidence, vm: Vm) -> bool:
    """Whether a live migration is under way, or one of its hosts has yet to release the VM."""
    tables, requests = evidence.tables, evidence.requests[vm.name]
    kind = tables.step_of(vm).kind
    is_ending = kind in ("delete", "recreate") or any(
        it.role == "retired" for it in tables.placements[vm.oid]
    )
    return kind == "live-migrate" or (is_ending and requests.count("live-migrate", "resched") > 0)


def _is_free(tables: Tables, volume: Volume, vms: list[Vm]) -> bool:
    """Whether no host is responsible for a volume: that of an image, or of a stored VM."""
    return bool(_OF_IMAGE.match(volume.name)) or any(map(tables.stored, vms))


def _listed(tables: Tables) -> Iterator[str]:
    """The names of the volumes and snapshots that the tables list."""
    for image in tables.images.values():
        yield (name := image.findtext("SOURCE", ""))
        for each in image.iterfind("SNAPSHOTS/SNAPSHOT/ID"):
            yield lvm.snapshot_name(name, each.text or "")
    for vm in tables.live_vms:
        for disk in vm.disks if vm.host or tables.stored(vm) else ():
            yield (name := disk.get("LV_NAME", ""))
            for each in vm.xml.iterfind(f"SNAPSHOTS[DISK_ID='{disk['DISK_ID']}']/SNAPSHOT/ID"):
                yield lvm.snapshot_name(name, each.text or "")
