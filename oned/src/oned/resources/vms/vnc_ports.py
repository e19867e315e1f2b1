"""The VNC ports of a host: one row of ``system_attributes`` for each port that a VM has."""

from __future__ import annotations

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.tables import attributes, rows
from oned.resources.vms.model import Vm
from oned.template import Vector

_EPHEMERAL_PORTS = 32768
"""From here on Linux gives ports to outgoing connections."""

_SERVICE_PORTS = (9100, 16509, 16514)
"""Those of node_exporter and libvirtd: a VM gets one only by asking for it."""

_REQUESTED = " requested"
"""Follows the VM's id in the row of a port that its template named."""

_BETWEEN = rows.loose(
    attributes.TABLE, "SELECT name FROM system_attributes WHERE name BETWEEN ? AND ?"
)


def port_of(vm: Vm) -> int | None:
    """Return the port that a VM has on its host, or asks for while it has no host."""
    port = (vm.spec.vector("GRAPHICS") or Vector()).get("PORT", "")
    return int(port) if port.isdecimal() else None


def is_free(call: Call, host: int, port: int) -> bool:
    return attributes.read(call.reader, _row(host, port)) is None


def assign(draft: Draft, vm: Vm) -> None:
    """Give a VM with GRAPHICS a port on the host of its history record.

    Raises:
        Failure: the requested port is not available, or none is.
    """
    call = draft.call
    if not vm.spec.vector("GRAPHICS"):
        return
    if (port := port_of(vm)) is not None:
        if _is_reserved(call, port):
            raise action_error(f"Requested VNC port {port} is reserved by VNC_PORTS in oned.conf")
        if not is_free(call, vm.current_history.hid, port):
            raise action_error("Requested VNC port already assigned to a VM")
        _take(draft, vm, port, _REQUESTED)
    elif port := _search(call, vm.current_history.hid, call.config.vnc_ports.start + vm.oid):
        _take(draft, vm, port)
    else:
        raise action_error("No free VNC ports")


def change(draft: Draft, vm: Vm) -> str | None:
    """Move a VM on a host to the next free port; None if it asked for its own, or none is free."""
    if (old := port_of(vm)) is None:
        return None
    holder = attributes.read(draft.call.reader, _row(vm.current_history.hid, old)) or ""
    if holder.endswith(_REQUESTED) or not (
        new := _search(draft.call, vm.current_history.hid, old + 1)
    ):
        return None
    release(draft, vm)
    _take(draft, vm, new)
    return str(new)


def release(draft: Draft, vm: Vm) -> None:
    if graphics := dict(vm.spec.vector("GRAPHICS") or {}):
        draft.add(attributes.delete(_row(vm.current_history.hid, graphics.pop("PORT"))))
        vm.spec.set("GRAPHICS", Vector(graphics))


def _take(draft: Draft, vm: Vm, port: int, note: str = "") -> None:
    draft.add(*attributes.put(_row(vm.current_history.hid, port), f"{vm.oid}{note}"))
    vm.spec.set("GRAPHICS", Vector({**(vm.spec.vector("GRAPHICS") or {}), "PORT": str(port)}))


def _search(call: Call, host: int, first: int) -> int | None:
    """Return the first free port from ``first`` on, wrapping around."""
    start = call.config.vnc_ports.start
    count = max(_EPHEMERAL_PORTS - start, 1000)
    taken: set[object] = set()
    for step in range(count):
        port = start + (first - start + step) % count
        if _row(host, port) in taken or port in _SERVICE_PORTS or _is_reserved(call, port):
            continue
        if is_free(call, host, port):
            return port
        # One query skips the other ports in use. Only ``is_free`` waits for pending changes.
        found = call.reader.rows(*_BETWEEN(_row(host, 0), _row(host, 99999)))
        taken = {name for (name,) in found}
    return None


def _is_reserved(call: Call, port: int) -> bool:
    return any(port in ports for ports in call.config.vnc_ports.reserved)


def _row(host: int, port: int | str) -> str:
    return f"VNC_PORT_{host}_{port}"
