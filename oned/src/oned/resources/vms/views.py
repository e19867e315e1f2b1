"""The methods that read VMs: one, lists, its open order and its log."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from functools import partial

from oned.model.access.permissions import Right
from oned.model.calls import access
from oned.model.calls.access import Condition
from oned.model.calls.call import Call
from oned.model.calls.failures import not_supported, wrong_parameter
from oned.model.calls.registry import Parameter, Registry, Type, Where, boolean, integer, string
from oned.model.common import lists, verbs
from oned.model.common.lists import Listing
from oned.model.observed import Progress
from oned.model.pools import xml
from oned.model.tables import orders, series
from oned.model.vm_states import State
from oned.resources.vms import written
from oned.resources.vms.allocation import RESOURCE
from oned.resources.vms.model import Vm
from oned.template import Attribute, Template, Vector
from oned.template.xml import element

_ANY, _NOT_DONE, _LAST_STATE = -2, -1, 11
_RECORDS = "<HISTORY_RECORDS>"

_SHORT_HEAD = (
    *("ID", "UID", "GID", "UNAME", "GNAME", "NAME", "LAST_POLL", "STATE", "LCM_STATE"),
    *("RESCHED", "STIME", "ETIME", "DEPLOY_ID", "LOCK"),
)
_SHORT_SPEC = {
    **dict.fromkeys(("CPU", "MEMORY", "VCPU"), ()),
    "DISK": (
        *("DISK_ID", "DATASTORE", "DATASTORE_ID", "IMAGE", "IMAGE_ID", "SIZE", "TYPE", "CLONE"),
        *("CLONE_TARGET", "LN_TARGET", "DISK_SNAPSHOT_TOTAL_SIZE"),
    ),
    "NIC": ("IP", "EXTERNAL_IP", "MAC", "NETWORK", "NETWORK_ID", "NIC_ID", "SECURITY_GROUPS"),
    "GRAPHICS": (),
}
"""In the order of OpenNebula's schema, which is not alphabetical here."""
_SHORT_TEMPLATE = dict.fromkeys(
    ("LABELS", "ERROR", "SCHED_MESSAGE", "SCHED_REQUIREMENTS", "SCHED_DS_REQUIREMENTS"), ()
)
_SHORT_RECORD = ("oid", "seq", "hostname", "hid", "cid", "ds_id", "vm_mad", "tm_mad", "action")


def register(registry: Registry) -> None:
    """Declare them."""
    verbs.register_info(registry, replace(RESOURCE, show=_with_history))
    for name, extended in (("info", False), ("infoextended", True)):
        registry.read(
            f"one.vmpool.{name}",
            partial(_pool, extended=extended),
            *(integer("filter"), integer("start"), integer("end"), integer("state")),
            Parameter("query", Type.STRING, default=""),
            summary=f"Virtual machines in a state, as {'full' if extended else 'short'} XML",
        )
    registry.read(
        "one.vmpool.infoset",
        _set,
        *(string("ids"), boolean("extended")),
        summary="Virtual machines by their IDs, separated by commas, as XML",
    )
    registry.read(
        "one.vm.orders",
        _orders,
        integer("id"),
        where=Where.LEADER,
        rights=verbs.needed(Right.USE, Vm.KIND),
        summary="What a virtual machine waits for from its host, as XML (not in OpenNebula)",
    )
    registry.read(
        "one.vm.log",
        _log,
        integer("id"),
        rights=verbs.needed(Right.USE, Vm.KIND),
        summary="All that happened to a virtual machine, as XML (not in OpenNebula)",
    )


def _with_history(call: Call, oid: int, body: str) -> str:
    body = written.shown(body)
    return (_RECORDS + series.HISTORY.read(call.reader, oid)).join(body.rsplit(_RECORDS, 1))


def _pool(  # noqa: PLR0917
    call: Call, flag: int, start: int, end: int, state: int, query: str, *, extended: bool
) -> Listing:
    if not _ANY <= state <= _LAST_STATE:
        raise wrong_parameter(f"Incorrect state filter {state}")
    if query:
        raise not_supported("JSON query search")
    special = {_ANY: Condition(), _NOT_DONE: Condition("state != ?", State.DONE.value[:1])}
    where = special.get(state, Condition("state = ?", (state,)))
    chosen = lists.choose(call, Vm.KIND, filter_flag=flag, start=start, end=end, where=where)
    return _listing(call, chosen, extended=extended)


def _set(call: Call, ids: str, extended: bool) -> Listing:
    words = [word.strip() for word in ids.split(",", 20_000)]
    wanted = frozenset(int(word[:11]) for word in words if word.isdecimal())
    chosen = lists.choose(call, Vm.KIND, where=Condition(f"oid IN ({access.numbers(wanted)})"))
    return _listing(call, chosen, extended=extended)


def _listing(call: Call, chosen: lists.Chosen, *, extended: bool) -> Listing:
    resource = replace(RESOURCE, show=_full if extended else _short)
    return Listing(chosen, partial(verbs.show_pool, call, resource), has_parts=True)


def _full(_call: Call, _oid: int, body: str) -> str:
    return written.shown(body)


def _short(_call: Call, _oid: int, body: str) -> str:
    vm = written.restore(Vm.parse(body))
    head = [
        it.write(getattr(vm, it.name, None)) for it in vm.KIND.elements if it.tag in _SHORT_HEAD
    ]
    record = ""
    if vm.record:
        record = xml.record("HISTORY", {name: getattr(vm.record, name) for name in _SHORT_RECORD})
    spec = "".join([element(name, value) for name, value, _ in _part(vm.spec, _SHORT_SPEC)])
    return (
        f"<VM>{''.join(head)}<TEMPLATE>{spec}</TEMPLATE><MONITORING/>"
        f"{_part(vm.template, _SHORT_TEMPLATE).to_xml('USER_TEMPLATE')}"
        f"{_RECORDS}{record}</HISTORY_RECORDS></VM>"
    )


def _part(template: Template, wanted: Mapping[str, tuple[str, ...]]) -> Template:
    """Some attributes; of vectors, the items that are named, if any are."""
    return Template.stored(
        Attribute(name, Vector({item: value[item] for item in items if item in value}))
        if items and isinstance(value, Vector)
        else Attribute(name, value)
        for name, items in wanted.items()
        for value in template.values(name)
    )


def _orders(call: Call, oid: int) -> str:
    vm = call.load_authorized(Vm, oid, Right.USE, lock=False)
    row = orders.load(call.reader, Vm.KIND.root, oid)
    if row is None:
        return "<ORDERS></ORDERS>"
    progress = call.reader.observed.orders.get(row.order["id"], Progress())
    action = row.order["work"]["action"]
    if progress.is_unreachable:
        advice = f"onehost show {vm.current_history.hid}"
    elif action == "shutdown":
        advice = f"onevm {row.purpose.lower()} --hard {oid}"
    else:
        advice = f"onevm log {oid}"
    fields = {
        "ID": row.order["id"],
        "ACTION": action,
        "HOST": row.target.host,
        "SINCE": row.since,
        "ATTEMPTS": progress.attempts,
        "OUTPUT": xml.printable(progress.output),
        "NEXT": advice,
    }
    return f"<ORDERS>{xml.record('ORDER', fields)}</ORDERS>"


def _log(call: Call, oid: int) -> str:
    call.load_authorized(Vm, oid, Right.USE, lock=False)
    return f"<LOG>{series.LOG.read(call.reader, oid)}</LOG>"
