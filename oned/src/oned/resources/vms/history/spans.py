"""Stores usage as figures, so that a bill is computed without parsing any object.

A *usage span* is a period in which an object had one owner and the same *billed items*, such as 2
CPUs or one address of a network. The span of a VM's history record is its stay on a host. A
*holding* is the span of what an object occupies whether or not it is on a host: see
``oned.resources.usage.accounting``.
"""

from collections.abc import Iterable, Mapping
from decimal import Decimal
from enum import IntEnum, StrEnum
from typing import NamedTuple

from oned.model.tables.levels import Level
from oned.model.tables.table import Table
from oned.resources.vms.model import HistoryRecord, Vm, cached_by_spec
from oned.template import types

OPEN_SCALE = 40
NEVER = 2**OPEN_SCALE

CPU_PER_VCPU = "BILLED_CPU_PER_VCPU"
"""In a VM's TEMPLATE: the least CPU that is billed for each VCPU. Only the server sets it."""

_NUMBER = types.Number(most=2**63)


class Billed(IntEnum):
    """The kinds of objects that get bills."""

    VM = 0
    IMAGE = 1
    BACKUP = 2
    RESERVATION = 3
    VROUTER = 4


class Meter(StrEnum):
    """What an item counts: CPUs, addresses, or else MB."""

    CPU = "cpu"
    MEMORY = "memory"
    DISK = "disk"
    SNAPSHOT = "snapshot"
    STOPPED_DISK = "stopped-disk"
    STOPPED_SNAPSHOT = "stopped-snapshot"
    IMAGE = "image"
    BACKUP = "backup"
    ADDRESS = "address"


class Item(NamedTuple):
    """An amount that may have a price.

    Attributes:
        detail: the network's ID for addresses; otherwise the VM's own price, or "".
    """

    meter: Meter
    amount: Decimal | int
    detail: str = ""


class Span(NamedTuple):
    """The owner and items of an object during a period.

    Attributes:
        kind: a ``Billed``.
        part: a stay's sequence number; for a holding, ``NEVER`` plus its end.
        hid: a stay's host, or -1.
        scale: it lasts less than ``2 ** scale`` seconds. That bounds how long before a period it
            can begin and still overlap it, so an index can find it.
        etime: 0 while it lasts.
        rstime: when the guest began to run, or 0.
        retime: when the guest stopped, or 0.
        items: see ``encode``.
    """

    kind: int
    oid: int
    part: int
    uid: int
    gid: int
    hid: int
    scale: int
    stime: int
    etime: int
    rstime: int
    retime: int
    items: str
    name: str
    uname: str
    gname: str


SPANS = Table(
    "usage_spans",
    Span,
    key=3,
    indexes=tuple((*by, "scale", "stime") for by in ((), ("uid",), ("gid",), ("hid",))),
    level=Level.SAFE_DEFAULTS,
    shared=False,
    is_history=True,
)


def scale(start: int, end: int) -> int:
    """Return the number of bits in a period's length; ``OPEN_SCALE`` if ``end`` is 0."""
    return max(end - start, 0).bit_length() if end else OPEN_SCALE


def ended(holding: Span, time: int) -> Span:
    """Return the row that an open holding becomes when it ends at ``time``."""
    return holding._replace(part=NEVER + time, scale=scale(holding.stime, time), etime=time)


def encode(items: Iterable[Item]) -> str:
    """Return the items with an amount as text, such as "cpu:0.5:3 memory:128:"."""
    return " ".join([f"{meter}:{amount}:{detail}" for meter, amount, detail in items if amount])


def decode(text: str) -> list[Item]:
    """Return the items in a text from ``encode``."""
    fields = (word.split(":") for word in text.split())
    return [Item(Meter(meter), Decimal(amount), detail) for meter, amount, detail in fields]


def stay(vm: Vm, record: HistoryRecord) -> Span:
    """Return the span of a history record. ``vm`` is the VM as it was during the record."""
    return Span(
        *(Billed.VM.value, vm.oid, record.seq, vm.uid, vm.gid, record.hid),
        *(scale(record.stime, record.etime), record.stime, record.etime),
        rstime=record.rstime,
        retime=record.retime,
        items=_items_on_host(vm),
        name=vm.name,
        uname=vm.uname,
        gname=vm.gname,
    )


@cached_by_spec
def _items_on_host(vm: Vm) -> str:
    """Return the encoded CPU, memory, disks and disk snapshots of a VM."""
    disks = vm.spec.vectors("DISK")
    disk_price = own_price(vm, "DISK_COST")
    least_cpu = number(vm.spec.get(CPU_PER_VCPU)) * (number(vm.spec.get("VCPU")) or 1)
    return encode(
        (
            Item(Meter.CPU, max(number(vm.spec.get("CPU")), least_cpu), own_price(vm, "CPU_COST")),
            Item(Meter.MEMORY, number(vm.spec.get("MEMORY")), own_price(vm, "MEMORY_COST")),
            Item(Meter.DISK, total(disks, "SIZE"), disk_price),
            Item(Meter.SNAPSHOT, total(disks, "DISK_SNAPSHOT_TOTAL_SIZE"), disk_price),
        )
    )


def own_price(vm: Vm, name: str) -> str:
    """Return the price ``name`` in a VM's TEMPLATE, or "" if it is missing or invalid."""
    price = _NUMBER.read(vm.spec.get(name), None)
    return "" if price is None else str(price)


def number(text: str) -> Decimal:
    """Parse a decimal number. One that is missing, or was stored unchecked, counts as 0."""
    return _NUMBER.read(text, Decimal())


def total(vectors: Iterable[Mapping[str, str]], name: str) -> int:
    """Return the sum of the item ``name`` in those vectors where it is a whole number."""
    return sum(int(size) for vector in vectors if (size := vector.get(name, "")).isdecimal())
