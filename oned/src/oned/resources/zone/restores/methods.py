"""Implements ``one.zone.differences`` and ``one.zone.giveup``.

A restored zone compares its database with each source: a host, or a shared or backup datastore.
These methods show the result, and end the wait for a source.
"""

from collections.abc import Iterable, Iterator
from functools import partial

from msgspec.structs import replace

from oned.model import comparison
from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, unauthorized
from oned.model.calls.registry import Registry, integer, string
from oned.model.calls.slices import OBJECT, Steps
from oned.model.common import verbs
from oned.model.comparison import Status
from oned.model.pools import xml
from oned.model.zones import Zone
from oned.resources.backups import chains
from oned.resources.datastores import Datastore
from oned.resources.vm_sets.vrouters import gateway_differences
from oned.resources.zone.restores import differences, gateways


def register(registry: Registry) -> None:
    rights = verbs.needed(Right.ADMIN, Zone.KIND)
    registry.read(
        "one.zone.differences",
        _list,
        integer("id"),
        rights=rights,
        summary="List what a restored zone waits for, and the VMs that differ (not in OpenNebula)",
    )
    registry.write(
        "one.zone.giveup",
        _give_up,
        *(integer("id"), string("name")),
        rights=rights,
        summary="Stop a restored zone's wait for a host or datastore (not in OpenNebula)",
    )


def authorize(call: Call, oid: int) -> None:
    """Raise ``Failure`` unless the caller is an administrator, and ``oid`` is this zone."""
    call.load_authorized(Zone, oid, Right.ADMIN)
    if not call.caller.is_admin:
        raise unauthorized(call.caller.uid, "Only the group oneadmin may review a restore")
    if oid != call.zone_id:
        raise action_error(f"Use the endpoints of zone {oid} for that. This is zone {call.zone_id}")


def _list(call: Call, oid: int) -> str:
    """Handle ``one.zone.differences``: authorize the caller, and return the report as XML."""
    authorize(call, oid)
    return call.sliced("differences", _render)


def _render(call: Call) -> Steps[str]:
    """Return XML with the comparison's state, the open sources, and all that differs.

    The generator yields the cost of each step, so that the server can pause.
    """
    surveys = [survey for survey in chains.awaited(call.reader) if not survey.is_given_up]
    state = "WAITING" if surveys or comparison.is_open(call.reader) else "COMPARED"
    if not comparison.is_at_rest(call.reader) or not all(survey.error for survey in surveys):
        state = "COMPARING"
    parts = [f"<STATE>{state}</STATE>", *_sources(call)]
    for oid in differences.ids(call.reader):
        if vm := differences.load(call.reader, oid):
            fields = [("ID", oid), ("NAME", vm.name), ("KIND", vm.kind)]
            fields += [("RUNNING_ON", name) for name in vm.running_on]
            parts.append(build_element("VM", fields, vm.reasons))
        yield OBJECT
    for oid in gateways.ids(call.reader):
        if row := gateway_differences.ROWS.get(call.reader, oid):
            fields = [("ID", oid), *(("RUNNING_ON", name) for name in row.hosts)]
            parts.append(build_element("GATEWAY", fields, gateways.reasons(call, row)))
        yield OBJECT
    for chain in chains.differences(call.reader):
        fields = [("VM_ID", chain.vm), ("NAME", chain.vm_name), ("DATASTORE_ID", chain.datastore)]
        parts.append(build_element("BACKUPS", fields, chain.reasons))
    return f"<DIFFERENCES>{''.join(parts)}</DIFFERENCES>"


def _sources(call: Call) -> Iterator[str]:
    """Yield a SOURCE element for each source that has not been compared yet."""
    labelled = partial(zip, ("NAME", "KIND", "STATUS", "ERROR"), strict=True)
    for source in comparison.sources(call.reader):
        kind = "shared datastore" if source.is_shared else "host"
        yield build_element("SOURCE", labelled((source.name, kind, source.status, source.error)))
    for name, survey in _backup_datastores(call).items():
        status = Status.GIVEN_UP if survey.is_given_up else Status.AWAITED
        yield build_element("SOURCE", labelled((name, "backup datastore", status, survey.error)))


def _backup_datastores(call: Call) -> dict[str, chains.Awaited]:
    """Return the backup datastores that have not been compared yet, by name."""
    surveys = chains.awaited(call.reader)
    return {call.view(Datastore, survey.datastore).name: survey for survey in surveys}


def build_element(
    tag: str, fields: Iterable[tuple[str, object]], reasons: Iterable[str] = ()
) -> str:
    """Return an XML element with a child for each field and reason. Names may repeat."""
    children = (*fields, *(("REASON", reason) for reason in reasons))
    inner = "".join(
        f"<{name}>{xml.escape(xml.printable(str(value)))}</{name}>" for name, value in children
    )
    return f"<{tag}>{inner}</{tag}>"


def _give_up(call: Call, oid: int, name: str) -> int:
    """Stop waiting for the source with this name or host ID, and return the zone's ID.

    It is still compared if it answers. Raises ``Failure`` if no such source is open.
    """
    authorize(call, oid)
    hosts = comparison.sources(call.reader)
    backups = _backup_datastores(call)
    by_id = {str(host.host_id): host.name for host in hosts if host.host_id >= 0}
    source = comparison.source(call.reader, name)
    if source is None and name not in backups and name in by_id:
        source = comparison.source(call.reader, by_id[name])
    if source is None and name not in backups:
        raise action_error(
            f"The zone does not wait for {xml.printable(name[:128])!r}. 'onezone reclaim' lists"
            " what it waits for"
        )
    with Draft(call) as draft:
        if source:
            comparison.put_source(draft, replace(source, status=Status.GIVEN_UP))
        if name in backups:
            chains.give_up(draft, backups[name].datastore)
    return oid
