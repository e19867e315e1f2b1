"""Records what objects occupy besides a host: storage and addresses.

Each kind of object says which items it has now. A write of the object that changes these, or its
owner, ends its holding and begins another, in the same log entry.
"""

from collections import Counter
from collections.abc import Callable, Iterable
from typing import Any

from oned.model.calls.draft import DELETED, WRITTEN, Draft
from oned.model.pools.objects import PoolObject
from oned.resources.images.model import Image
from oned.resources.networks.model import Network
from oned.resources.vm_sets.vrouters import interfaces
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vms.history import ledger, spans
from oned.resources.vms.history.spans import NEVER, OPEN_SCALE, SPANS, Billed, Item, Meter, Span
from oned.resources.vms.model import Vm, cached_by_spec
from oned.resources.vms.storage import stored_files

type _Held = tuple[Billed, str] | None
"""An object's kind and its encoded items; None if such an object never has any."""


def _of_vm(vm: Vm) -> _Held:
    """Return a VM's addresses and system snapshots, and its disks while it is on no host."""
    if not vm.lifecycle_state.exists:
        return Billed.VM, ""
    return Billed.VM, _items_of_vm(vm, "stored" if stored_files.is_stored(vm) else "")


@cached_by_spec
def _items_of_vm(vm: Vm, is_stored: str) -> str:
    """Return the encoded items of a VM that exists. A history record bills the others."""
    nics = [nic for name in ("NIC", "NIC_ALIAS", "PCI") for nic in vm.spec.vectors(name)]
    items = _addresses(nic for nic in nics if not interfaces.takes_no_lease(nic))
    snapshots_mb = spans.total(vm.spec.vectors("SNAPSHOT"), "SYSTEM_DISK_SIZE")
    if is_stored:
        disks = vm.spec.vectors("DISK")
        snapshots_mb += spans.total(disks, "DISK_SNAPSHOT_TOTAL_SIZE")
        items.append(Item(Meter.STOPPED_DISK, spans.total(disks, "SIZE")))
        items.append(Item(Meter.STOPPED_SNAPSHOT, snapshots_mb))
    elif snapshots_mb:
        items.append(Item(Meter.SNAPSHOT, snapshots_mb, spans.own_price(vm, "DISK_COST")))
    return spans.encode(items)


def _of_image(image: Image) -> _Held:
    """Return the size of an image or backup with its snapshots, if it has a file."""
    kind, meter = (Billed.BACKUP, Meter.BACKUP) if image.is_backup else (Billed.IMAGE, Meter.IMAGE)
    size_mb = image.size + image.snapshots.total_mb if image.source else 0
    return kind, spans.encode([Item(meter, size_mb)])


def _of_network(network: Network) -> _Held:
    """Return the addresses that a reservation has leased from its parent network."""
    if not network.is_reservation:
        return None
    size = sum(each.size for each in network.ranges)
    return Billed.RESERVATION, spans.encode([Item(Meter.ADDRESS, size, str(network.parent_id))])


def _of_router(router: VirtualRouter) -> _Held:
    """Return a virtual router's floating addresses."""
    floating = (nic for nic in router.nics if "VROUTER_AR_ID" in nic)
    return Billed.VROUTER, spans.encode(_addresses(floating))


def _addresses(nics: Iterable[Any]) -> list[Item]:
    """Return an item for each network in which these NICs have leases."""
    counts = Counter(oid for nic in nics if (oid := nic.get("NETWORK_ID", "")).isdecimal())
    return [Item(Meter.ADDRESS, count, oid) for oid, count in sorted(counts.items())]


HOLDERS: dict[type[PoolObject], Callable[[Any], _Held]] = {
    Vm: _of_vm,
    Image: _of_image,
    Network: _of_network,
    VirtualRouter: _of_router,
}


def track(draft: Draft, found: PoolObject, *, is_deleted: bool = False) -> None:
    """Begin, update or end the holding of an object, so that it matches the object."""
    call = draft.call
    if not call.has(SPANS.level) or not (held := HOLDERS[type(found)](found)):
        return
    kind, items = held[0].value, "" if is_deleted else held[1]
    key = kind, found.oid, NEVER
    stored = draft.get(SPANS, *key)
    if items and not stored and isinstance(found, Vm) and ledger.is_cut_off(draft, found):
        return
    start = call.now
    if stored and (stored.uid, stored.gid, stored.items) == (found.uid, found.gid, items):
        start = stored.stime
    elif stored and stored.stime < start:
        draft.put(SPANS, spans.ended(stored, start))
    if items:
        period = OPEN_SCALE, start, 0, 0, 0
        names = found.name, found.uname, found.gname
        if (row := Span(*key, found.uid, found.gid, -1, *period, items, *names)) != stored:
            draft.put(SPANS, row)
    elif stored:
        draft.delete(SPANS, *key)


def _end(draft: Draft, found: PoolObject) -> None:
    track(draft, found, is_deleted=True)


for _model in HOLDERS:
    WRITTEN.of(_model)(track)
    DELETED.of(_model)(_end)
