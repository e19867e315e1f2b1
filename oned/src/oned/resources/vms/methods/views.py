"""Handlers of the API methods that read one VM, lists of VMs, and a VM's log."""

from contextlib import closing
from dataclasses import replace
from functools import partial

from oned.model.access.permissions import Right
from oned.model.calls import access
from oned.model.calls.access import Condition
from oned.model.calls.call import Call
from oned.model.calls.failures import not_found, wrong_parameter
from oned.model.calls.registry import (
    WHOLE_REQUEST,
    Parameter,
    Registry,
    Type,
    boolean,
    integer,
    string,
)
from oned.model.common import filters, lists, sealing, secrecy, verbs
from oned.model.common.lists import Listing, Parts, Stream
from oned.model.pools import objects
from oned.model.pools.paths import BodyFields, BodyPath
from oned.model.tables import series
from oned.model.tables.entry import Row
from oned.model.vm_states import ACTIVE, State
from oned.resources.vms.definition import concealing
from oned.resources.vms.definition.allocation import RESOURCE
from oned.resources.vms.history import owners
from oned.resources.vms.lifecycle.placements import Role
from oned.resources.vms.methods import display
from oned.resources.vms.methods.search import Query
from oned.resources.vms.model import Vm

_ANY = -2
_NOT_DONE = -1
_LAST_STATE = 11
_SEARCHED_AT_ONCE = 128 * 1024
_RECORDS = BodyPath(Vm.KIND, "HISTORY_RECORDS")
_UID = BodyPath(None, "UID")
_STATE = BodyFields(Vm.KIND, "STATE")
_POLLED = BodyFields(Vm.KIND, "LAST_POLL", "MONITORING")
_AT_HOME = f"SELECT vm FROM placements WHERE role = '{Role.HOME}' AND host_id IN "  # noqa: S608


def _on_hosts(hosts: str, *, is_text: bool) -> filters.Filter:
    """Return the filter for the VMs on the hosts whose IDs the SQL ``hosts`` lists."""
    ids = _AT_HOME + hosts
    return filters.Filter(f"EXISTS ({ids} AND vm = vm_pool.oid)", ids, is_text)


filters.declare(
    Vm.KIND,
    HID=_on_hosts(filters.VALUES, is_text=False),
    HOSTNAME=_on_hosts(f"(SELECT oid FROM host_pool WHERE name IN {filters.VALUES})", is_text=True),  # noqa: S608
)


def register(registry: Registry) -> None:
    """Register ``one.vm.info``, ``one.vm.log`` and the three ``one.vmpool.info*`` methods."""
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
        *(string("ids", most=WHOLE_REQUEST), boolean("extended")),
        summary="Virtual machines by their IDs, separated by commas, as XML",
    )
    registry.read(
        "one.vm.log",
        _log,
        integer("id"),
        rights=verbs.needed(Right.USE, Vm.KIND),
        summary="What happened to a virtual machine, as XML (not in OpenNebula)",
    )


def _with_sample(call: Call, oid: int, body: str) -> str:
    """Return a VM's full XML for clients, with its latest monitoring sample if it is active."""
    return _sampled(call, oid, display.full(call, oid, body))


def _for_caller(call: Call, oid: int, body: str) -> str:
    """Return the result of ``_with_sample``, without its secrets if the caller is an onlooker."""
    return secrecy.shown(call, Vm.KIND.type, RESOURCE.conceal, _with_sample(call, oid, body))


def _sampled(call: Call, oid: int, body: str) -> str:
    """Return ``body`` with LAST_POLL and MONITORING from the latest sample, if the VM is active."""
    sample = call.reader.observed.samples.vms.get(oid)
    if sample is None or _STATE.read(body) != [ACTIVE]:
        return body
    return _POLLED.replace(body, f"<LAST_POLL>{sample.time}</LAST_POLL>", sample.to_xml())


def brief(call: Call, oid: int) -> str:
    """Return the XML of ``one.vm.info`` without firewall rules, schedules and earlier history.

    Raises ``Failure`` if the VM does not exist or the caller may not use it.
    """
    if (stored := objects.read_body(call.reader, Vm.KIND, oid)) is None:
        raise not_found(Vm.KIND.word, oid)
    call.authorize(access.needs(Right.USE, stored[0], Vm.KIND, lock=False))
    return _for_caller(call, oid, sealing.shown(call, Vm, stored[1]))


def _with_history(call: Call, oid: int, body: str) -> str:
    """Return the XML of ``one.vm.info``: the body with rules, schedules, history and monitoring."""
    body = display.joined(call, oid, display.full(call, oid, body))
    records = series.HISTORY.read(call.reader, oid)
    if records and (first := owners.first_record(call, oid)):
        records = series.HISTORY.read(call.reader, oid, first=first)
    body = _RECORDS.insert(body, first=records)
    return _sampled(call, oid, body)


def _pool(  # noqa: PLR0917
    call: Call, flag: int, start: int, end: int, state: int, query: str, *, extended: bool
) -> Listing | Stream:
    """Handle ``one.vmpool.info`` and ``infoextended``: list the VMs that match all filters.

    Args:
        call: provides the caller, whose rights limit the list.
        flag: OpenNebula's filter by owner.
        start: the first ID, or the offset of a page.
        end: the last ID, -1 for no limit, or below that the negated size of a page.
        state: a STATE number, -2 for any, or -1 for any but DONE.
        query: search terms such as ``VM.NAME=web``, or "".
        extended: list the full XML instead of short forms.
    """
    if not _ANY <= state <= _LAST_STATE:
        raise wrong_parameter(f"Incorrect state filter {state}")
    where = Condition() if state in (_ANY, _NOT_DONE) else Condition("+state = ?", (state,))
    page = range(2**31)
    if query and end < lists.TO_END:  # A page of a search counts matches, not rows.
        page = page[max(start, 0) :][:-end]
        start = lists.FROM_START
        end = lists.TO_END
    is_live = state not in (_ANY, State.DONE.value[0])
    chosen = lists.choose(
        call, Vm.KIND, filter_flag=flag, start=start, end=end, where=where, is_live=is_live
    )
    if query:
        parts = partial(_search, call, chosen, Query(query), page, extended=extended)
        return Stream(Vm.KIND.pool_root, parts)
    return _listing(call, chosen, extended=extended)


def _search(
    call: Call, chosen: lists.Chosen, query: Query, page: range, *, extended: bool
) -> Parts:
    """Yield chunks of XML with the ``chosen`` VMs that match a query.

    ``page`` selects matches by their position. A chunk may be empty.
    """
    chunk = list[str]()
    matches = 0
    size = 0
    for piece in query.in_name:
        named = Condition("instr(name, ?)", (piece,))
        ids = named._replace(sql=Vm.KIND.ids_where(named.sql, is_live=False))
        chosen = chosen.where(named) if chosen.is_narrow else chosen.among(ids)
    is_admin = call.caller.is_admin
    restored = _with_sample if query.reads_samples else display.full
    with closing(call.reader.scan(*chosen.objects())) as rows:
        for key, stored in rows:
            oid = int(key or 0)
            body = str(stored)
            # Others search only what they would be shown: no match, nor its time, reveals a secret.
            if not is_admin or query.may_match(restored(call, oid, body)):
                body = sealing.shown(call, Vm, body)
                if query.matches(full := _for_caller(call, oid, body)):
                    if matches in page:
                        chunk.append(full if extended else _short(call, oid, body))
                    if (matches := matches + 1) == page.stop:
                        break
            if (size := size + len(body)) >= _SEARCHED_AT_ONCE:
                yield "".join(chunk)
                chunk = []
                size = 0
    yield "".join(chunk)


def _set(call: Call, ids: str, extended: bool) -> Listing:
    """Handle ``one.vmpool.infoset``: list the visible VMs among the comma-separated ``ids``."""
    words = [word.strip() for word in ids.split(",", 20_000)]
    wanted = frozenset(int(word[:11]) for word in words if word.isdecimal())
    chosen = lists.choose(call, Vm.KIND, where=Condition(f"oid IN ({access.numbers(wanted)})"))
    return _listing(call, chosen, extended=extended)


def _listing(call: Call, chosen: lists.Chosen, *, extended: bool) -> Listing:
    """Return a listing of the ``chosen`` VMs: in full if ``extended``, or else as short forms."""
    if not extended and _has_short_forms(call):
        stored = Listing(chosen._replace(source=display.SHORT_FORMS.name))
        return stored if call.caller.is_admin else replace(stored, show=partial(_short_forms, call))
    resource = replace(RESOURCE, show=_for_caller if extended else _short, conceal=None)
    return verbs.listing(call, resource, chosen, has_parts=True)


def _has_short_forms(call: Call) -> bool:
    """Return True if the stored short forms include no encrypted attribute."""
    # A value that was stored before oned.conf made it a secret is encrypted when it is shown.
    secrets = sealing.encrypted_paths(call, Vm.KIND)
    return not display.short_has_any(secrets)


def _short(call: Call, _oid: int, body: str) -> str:
    """Render the short form from a VM's body, without its secrets if the caller is an onlooker."""
    short = display.short(vm := Vm.parse(body))
    return concealing.of_vm(call, short) if secrecy.is_onlooker(call, vm, Vm.KIND.type) else short


def _short_forms(call: Call, rows: list[Row]) -> str:
    """Join stored short forms. Onlookers do not see their only secret, the console's password."""
    forms = []
    for oid, stored in rows:
        form = str(stored)
        if "PASSWD" in form and not secrecy.is_owner(call, _UID.number(form)):
            # A short form has no permissions. The VM may be gone since the list began.
            full = objects.read_body(call.reader, Vm.KIND, int(oid or 0))
            if full is None or secrecy.is_onlooker_of(call, Vm.KIND.type, full[1]):
                form = concealing.of_vm(call, form)
        forms.append(form)
    return "".join(forms)


def _log(call: Call, oid: int) -> str:
    """Handle ``one.vm.log``: return the log of the VM's present owner as XML, if the caller may."""
    call.load_authorized(Vm, oid, Right.USE, lock=False)
    return f"<LOG>{series.LOG.read(call.reader, oid, first=owners.first_line(call, oid))}</LOG>"
