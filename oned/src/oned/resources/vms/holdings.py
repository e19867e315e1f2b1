"""What a VM holds in its state: quota usage, and on its host capacity and a VNC port."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from decimal import Decimal
from math import ceil

from oned.methods.draft import Draft
from oned.methods.failures import action
from oned.methods.usage import Usage, charge
from oned.placement.choice import Capacity
from oned.resources.hosts.model import Host
from oned.resources.vms.model import Vm
from oned.state import attributes
from oned.template import Vector

_EPHEMERAL_PORTS = 32768
"""From here on Linux gives ports to outgoing connections."""

_PORTS_TRIED = 32


def capacity(vm: Vm) -> Capacity:
    """Every disk is a file in the system datastore."""
    return Capacity(
        cpu=ceil(Decimal(vm.spec.get("CPU")) * 100),
        memory_kb=int(vm.spec.get("MEMORY")) * 1024,
        disk_mb=sum(int(disk["SIZE"]) for disk in vm.spec.vectors("DISK")),
    )


def usage(vm: Vm) -> Usage:
    """What it counts for in the quotas of its user and its group."""
    if not vm.phase.exists:
        return {}
    needs = capacity(vm)
    amounts: dict[str, Decimal | int] = {
        "VMS": 1,
        "CPU": Decimal(needs.cpu) / 100,
        "MEMORY": needs.memory_kb // 1024,
    }
    if vm.phase.counts_as_running:
        amounts |= {f"RUNNING_{name}": amount for name, amount in amounts.items()}
    amounts["SYSTEM_DISK_SIZE"] = needs.disk_mb
    clusters = ("", str(vm.stay.cid)) if vm.phase.is_on_host else ("",)
    references = Counter(
        (section, vector[f"{section}_ID"], metric)
        for device, section, metric in (("DISK", "IMAGE", "RVMS"), ("NIC", "NETWORK", "LEASES"))
        for vector in vm.spec.vectors(device)
        if f"{section}_ID" in vector
    )
    own = {("VM", key, name): amount for key in clusters for name, amount in amounts.items()}
    return {**own, **references}


@contextmanager
def recounted(draft: Draft, vm: Vm, *, check: bool) -> Iterator[None]:
    """Charge or refund the difference that changes of the VM inside this block make."""
    before = usage(vm)
    yield
    after = usage(vm)
    difference = {key: after.get(key, 0) - before.get(key, 0) for key in {**before, **after}}
    charge(draft, vm.uid, vm.gid, {key: it for key, it in difference.items() if it}, check=check)


def arrive(draft: Draft, vm: Vm) -> None:
    """Take capacity and a port on the host of its history record."""
    draft.edit(Host, vm.stay.hid).book(vm.oid, capacity(vm), arrives=True)
    if graphics := vm.spec.vector("GRAPHICS"):
        port = _free_port(draft, vm, graphics.get("PORT", ""))
        draft.add(*attributes.put(_port_row(vm, port), str(vm.oid)))
        vm.spec.set("GRAPHICS", Vector({**graphics, "PORT": port}))


def leave(draft: Draft, vm: Vm) -> None:
    """Give back what ``arrive`` took."""
    draft.edit(Host, vm.stay.hid).book(vm.oid, capacity(vm), arrives=False)
    if graphics := dict(vm.spec.vector("GRAPHICS") or {}):
        draft.add(attributes.delete(_port_row(vm, graphics.pop("PORT"))))
        vm.spec.set("GRAPHICS", Vector(graphics))


def _free_port(draft: Draft, vm: Vm, wanted: str) -> str:
    start = draft.call.config.vnc_ports.start
    count = max(_EPHEMERAL_PORTS - start, 1000)
    ports = [start + (vm.oid + step) % count for step in range(_PORTS_TRIED)]
    is_given = wanted.isdecimal()
    for port in map(str, [int(wanted)] if is_given else ports):
        if attributes.read(draft.call.reader, _port_row(vm, port)) is None:
            return port
    raise action("Requested VNC port already assigned to a VM" if is_given else "No free VNC ports")


def _port_row(vm: Vm, port: str) -> str:
    return f"VNC_PORT_{vm.stay.hid}_{port}"
