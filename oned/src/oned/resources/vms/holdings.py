"""What a VM holds in its state: quota usage, and on its host capacity and a VNC port."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from decimal import Decimal
from math import ceil

from oned.model.calls.draft import Draft
from oned.model.common.usage import Usage, charge
from oned.resources.hosts.model import Capacity, Host
from oned.resources.vms import vnc_ports
from oned.resources.vms.model import Vm


def capacity(vm: Vm) -> Capacity:
    """Every disk is a file in the system datastore."""
    return Capacity(
        cpu=ceil(Decimal(vm.spec.get("CPU")) * 100),
        memory_kb=int(vm.spec.get("MEMORY")) * 1024,
        disk_mb=sum(int(disk["SIZE"]) for disk in vm.spec.vectors("DISK")),
    )


def usage(vm: Vm) -> Usage:
    """What it counts for in the quotas of its user and its group."""
    if not vm.lifecycle_state.exists:
        return {}
    needs = capacity(vm)
    amounts: dict[str, Decimal | int] = {
        "VMS": 1,
        "CPU": Decimal(needs.cpu) / 100,
        "MEMORY": needs.memory_kb // 1024,
    }
    if vm.lifecycle_state.counts_as_running:
        amounts |= {f"RUNNING_{name}": amount for name, amount in amounts.items()}
    amounts["SYSTEM_DISK_SIZE"] = needs.disk_mb
    clusters = ("", str(vm.current_history.cid)) if vm.lifecycle_state.is_on_host else ("",)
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
    draft.edit(Host, vm.current_history.hid).book(vm.oid, capacity(vm), arrives=True)
    vnc_ports.assign(draft, vm)


def leave(draft: Draft, vm: Vm) -> None:
    """Give back what ``arrive`` took."""
    draft.edit(Host, vm.current_history.hid).book(vm.oid, capacity(vm), arrives=False)
    vnc_ports.release(draft, vm)


def change_port(draft: Draft, vm: Vm) -> str | None:
    """Give up a port that something else uses on the host: see ``vnc_ports.change``."""
    return vnc_ports.change(draft, vm)
