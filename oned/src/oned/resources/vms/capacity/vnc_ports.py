"""Reserves the VNC ports of hosts. Each port in use has a row in ``system_attributes``."""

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

UNKNOWN = " unknown"
"""Ends the row of a port that is used by a guest which a restored zone does not manage."""

_BETWEEN = rows.loose(
    attributes.TABLE, "SELECT name FROM system_attributes WHERE name BETWEEN ? AND ?"
)


def port_of(vm: Vm) -> int | None:
    """Return the port that a VM has on its host, or asks for while it has no host."""
    port = (vm.spec.vector("GRAPHICS") or Vector()).get("PORT", "")
    return int(port) if port.isdecimal() else None


def is_free(call: Call, host: int, port: int) -> bool:
    """Return True if no VM holds this port on the host with ID ``host``."""
    return attributes.read(call.reader, row_name(host, port)) is None


def show(vm: Vm, port: int) -> None:
    """Set GRAPHICS/PORT in ``vm.spec``, or remove it for 0. Does nothing without GRAPHICS."""
    if graphics := vm.spec.vector("GRAPHICS"):
        others = {key: value for key, value in graphics.items() if key != "PORT"}
        vm.spec.set("GRAPHICS", Vector(others | {"PORT": str(port)} if port else others))


def assign(draft: Draft, vm: Vm, host: int) -> int:
    """Reserve and return the VM's requested port on a host, or a free one; 0 without GRAPHICS.

    Raises:
        Failure: the requested port is not available, or none is.
    """
    if not vm.spec.vector("GRAPHICS"):
        return 0
    if (port := port_of(vm)) is not None:
        return _take_requested(draft, vm, host, port)
    return _take_any(draft, vm, host, draft.call.config.vnc_ports.start + vm.oid)


def assign_second(draft: Draft, vm: Vm, host: int) -> int:
    """Reserve and return a port on a migration's target ``host``, the VM's current port if
    possible.

    Returns 0 if the VM has no port. Raises ``Failure`` if no port is free, or if the VM's template
    named its port and that one is not available.
    """
    if (port := port_of(vm)) is None:
        return 0
    take = _take_requested if was_requested(draft, vm, port) else _take_any
    return take(draft, vm, host, port)


def assign_next(draft: Draft, vm: Vm) -> int | None:
    """Reserve and return the next free port on the VM's host, without releasing the current one.

    Returns None if the VM has no port, if its template named the port, or if no other is free.
    """
    host = vm.current_history.hid
    old = port_of(vm)
    if old is None or was_requested(draft, vm, old):
        return None
    new = _search(draft, host, old + 1)
    return new and _take(draft, vm, host, new)


def release(draft: Draft, host: int, port: int) -> None:
    """Delete the reservation of a port on a host.

    A row that is marked ``UNKNOWN`` stays. It protects the port of an unmanaged guest that was
    found after the zone's database was restored.
    """
    row = draft.get(attributes.ROWS, row_name(host, port))
    if row and not row.body.endswith(UNKNOWN):
        draft.delete(attributes.ROWS, row.name)


def was_requested(draft: Draft, vm: Vm, port: int) -> bool:
    """Return True if a port on the VM's current host was reserved by explicit request."""
    holder = draft.get(attributes.ROWS, row_name(vm.current_history.hid, port))
    return holder is not None and holder.body.endswith(_REQUESTED)


def _take_requested(draft: Draft, vm: Vm, host: int, port: int) -> int:
    """Reserve and return exactly this port. Raise ``Failure`` if it is in use or excluded."""
    if _is_reserved(draft.call, port):
        raise action_error(
            f"Requested VNC port {port} is reserved by VNC_PORTS in oned.conf",
            attribute="GRAPHICS/PORT",
        )
    if draft.get(attributes.ROWS, row_name(host, port)):
        raise action_error("Requested VNC port already assigned to a VM", attribute="GRAPHICS/PORT")
    return _take(draft, vm, host, port, _REQUESTED)


def _take_any(draft: Draft, vm: Vm, host: int, first: int) -> int:
    """Reserve and return the first free port from ``first`` on. Raise ``Failure`` if none is."""
    if port := _search(draft, host, first):
        return _take(draft, vm, host, port)
    raise action_error("No free VNC ports")


def _take(draft: Draft, vm: Vm, host: int, port: int, note: str = "") -> int:
    """Store the row that reserves a port, with the VM's ID and ``note``. Return the port."""
    draft.put(attributes.ROWS, attributes.Attribute(row_name(host, port), f"{vm.oid}{note}"))
    return port


def _search(draft: Draft, host: int, first: int) -> int | None:
    """Return the first free port from ``first`` on, wrapping around, or None if there is none."""
    call = draft.call
    start = call.config.vnc_ports.start
    count = max(_EPHEMERAL_PORTS - start, 1000)
    taken: set[object] = set()
    for step in range(count):
        port = start + (first - start + step) % count
        if row_name(host, port) in taken or port in _SERVICE_PORTS or _is_reserved(call, port):
            continue
        if not draft.get(attributes.ROWS, row_name(host, port)):
            return port
        # One query skips the other ports in use. Only ``get`` waits for pending changes.
        port_rows = call.reader.rows(*_BETWEEN(row_name(host, 0), row_name(host, 99999)))
        taken = {name for (name,) in port_rows}
    return None


def _is_reserved(call: Call, port: int) -> bool:
    """Return True if VNC_PORTS in oned.conf excludes the port from use by VMs."""
    return any(port in ports for ports in call.config.vnc_ports.reserved)


def row_name(host: int, port: int) -> str:
    """Return the name of the ``system_attributes`` row that reserves a port on a host."""
    return f"VNC_PORT_{host}_{port}"
