"""``one.host.maintenance``, which reports the progress of a host's maintenance."""

from functools import partial

from oned.model.access.permissions import Right
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.registry import Registry, Where, integer
from oned.model.calls.slices import OBJECT, Steps
from oned.model.common import verbs
from oned.model.pools import xml
from oned.resources.hosts import maintenance
from oned.resources.hosts.gateway_placements import Placement
from oned.resources.hosts.maintenance import Stage
from oned.resources.hosts.model import Host
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import emptying


def register(registry: Registry) -> None:
    registry.read(
        "one.host.maintenance",
        _maintenance,
        integer("id"),
        where=Where.LEADER,
        rights=verbs.needed(Right.USE, Host.KIND),
        summary="The progress of a host's maintenance, as XML (not in OpenNebula)",
    )


def _maintenance(call: Call, oid: int) -> str:
    """Handle ``one.host.maintenance``."""
    call.load_authorized(Host, oid, Right.USE)
    return call.sliced(("maintenance", oid), partial(describe, oid))


def _gateway(row: Placement) -> str:
    """Render a gateway that has yet to leave a host, with its standing as for a VM."""
    standing, text = emptying.Standing.BUSY, "waiting for its other host"
    if row.is_stuck:
        standing, text = emptying.Standing.BLOCKED, "no other host of its clusters can take over"
    elif row.is_leaving:
        text = "leaving"
    return xml.record("GATEWAY", {"ID": row.router_id, "STANDING": standing.value, "TEXT": text})


def describe(host_id: int, call: Call) -> Steps[str]:
    """Return a host's maintenance as XML; an empty element if it is in none.

    A VM that the caller may not see has only its ID and standing. The generator yields the cost of
    each step.
    """
    if not (row := maintenance.load(call, host_id)):
        return "<MAINTENANCE/>"
    progresses = yield from emptying.report(call, row)
    records = []
    for oid, (standing, text, _) in progresses.items():
        vm = Vm.load(call.reader, oid)
        is_visible = vm and call.may(needs(Right.USE, vm, Vm.KIND, lock=False))
        fields = {"ID": oid, "NAME": "", "STANDING": standing.value, "TEXT": standing.lower()}
        if vm and is_visible:
            fields |= {"NAME": vm.name, "TEXT": text}
        records.append(xml.record("VM", fields))
        yield OBJECT
    if row.stage != Stage.RETURNING:
        records += map(_gateway, maintenance.gateways(call, call.view(Host, host_id)))
    moved, total = emptying.counts(progresses)
    summary = {"STATE": row.stage, "MOVED": moved, "TOTAL": total}
    return xml.record("MAINTENANCE", summary, "".join(records))
