"""Implements ``one.zone.repair``, which applies the repairs that ``onedb fsck`` has computed.

A repair is a list of fixes, with guards: preconditions that certain rows exist or are unchanged. A
*repair token* changes with each repair or edit, so that outdated repairs are refused.
"""

from decimal import Decimal
from typing import assert_never

import msgspec
from lxml import etree

from oned.model.accounts import protection, stored_secrets
from oned.model.accounts.quotas import GROUPS, USERS
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Code, Failure, wrong_parameter
from oned.model.calls.registry import WHOLE_REQUEST, Registry, string
from oned.model.common import usage_rows
from oned.model.pools import objects
from oned.model.tables import attributes, counters, repairs, rows
from oned.model.tables.entry import Row, Statement
from oned.model.tables.repairs import Fix, Guard, Outcome, Repair
from oned.model.tables.table import DECLARED
from oned.resources.zone.database import access, editing

REPAIRS_MAX = 64

_HOLDERS = {holder.table.name: holder for holder in (USERS, GROUPS)}
_COUNTER = rows.select("pool_control", "last_oid", by="tablename")


def register(registry: Registry) -> None:
    registry.write(
        "one.zone.repair",
        _repair,
        *(string("token"), string("repairs", secret=True, most=WHOLE_REQUEST)),
        when_disabled=True,
        rights=access.RIGHTS,
        summary="Apply repairs that onedb fsck has worked out (not in OpenNebula)",
    )


def _repair(call: Call, token: str, text: str) -> str:
    """Apply those repairs in the JSON ``text`` whose guards hold.

    Returns:
        JSON with the next token, and for each repair whether it was applied.

    Raises:
        Failure: the repairs are invalid or too many, or ``token`` is outdated.
    """
    access.authorize(call)
    try:
        wanted = msgspec.json.decode(text, type=list[Repair])
    except msgspec.MsgspecError as error:
        raise wrong_parameter(f"These are no repairs of this release's onedb: {error}") from None
    if len(wanted) > REPAIRS_MAX:
        raise wrong_parameter(f"A call has {REPAIRS_MAX} repairs at most")
    if wanted and token != (attributes.read(call.reader, repairs.TOKEN) or ""):
        raise Failure(Code.LOCKED, "The database was repaired or edited since it was checked")
    with editing.checked("a repaired object"):
        applied = [all(_holds(call, guard) for guard in candidate.guards) for candidate in wanted]
        change = _Change(call)
        for repair, holds in zip(wanted, applied, strict=True):
            for fix in repair.fixes if holds else ():
                change.add(fix)
        if any(applied):
            token = change.commit()
    return msgspec.json.encode(Outcome(token, applied)).decode()


def _holds(call: Call, guard: Guard) -> bool:
    """Return True if the precondition ``guard`` holds.

    A guard requires either that a row with its key exists, or that all such rows together have a
    certain hash.
    """
    guarded: list[Row]
    if model := editing.models().get(guard.table):
        guarded = list(filter(None, [model.KIND.rows.read(call.reader, guard.key[:1])]))
    else:
        table = DECLARED[guard.table]
        guarded = table.find(
            call.reader, limit=None, **dict(zip(table.key, guard.key, strict=False))
        )
    if protection.is_on(call.reader):  # onedb has seen the credentials encrypted.
        layout = model.KIND.rows if model else DECLARED[guard.table]
        guarded = stored_secrets.comparable(guard.table, layout.columns, guarded)
    return (
        bool(guarded) if guard.digest == repairs.EXISTS else repairs.digest(guarded) == guard.digest
    )


class _Change:
    """Collects fixes. Several may concern the same body, so bodies are stored at the end."""

    def __init__(self, call: Call) -> None:
        self._call = call
        self._draft = Draft(call)
        self._bodies: dict[tuple[str, int], etree._Element] = {}
        self._counters: dict[str, Statement] = {}

    def add(self, fix: Fix) -> None:
        """Stage one fix for ``commit``."""
        draft = self._draft
        match fix:
            case repairs.Put():
                table = DECLARED[fix.table]
                draft.put(table, msgspec.convert(fix.row, table.row))
            case repairs.Delete():
                if len(fix.key) != len(DECLARED[fix.table].key):
                    raise wrong_parameter(f"{fix.key} is no key of {fix.table}")
                draft.delete(DECLARED[fix.table], *fix.key)
            case repairs.AddUsage():
                quotas = usage_rows.edit(draft, _HOLDERS[fix.table], fix.oid, [fix.metric])
                quotas.add({fix.metric: Decimal(fix.amount)})
            case repairs.RaiseCounter():
                self._raise(fix.name, fix.last)
            case repairs.Rewrite():
                _edit(self._body(fix.table, fix.oid), fix)
            case _:
                assert_never(fix)

    def commit(self) -> str:
        """Commit all staged fixes with a new token, and return that token."""
        for (table, _), root in self._bodies.items():
            self._draft.update(editing.build(self._call, editing.models()[table], root))
        token = access.renew_token(self._draft)
        self._draft.commit(*self._counters.values())
        return token

    def _body(self, table: str, oid: int) -> etree._Element:
        """Return an object's XML tree, cached so that ``commit`` stores its edits.

        Raises ``ValueError`` if the object does not exist.
        """
        if (table, oid) not in self._bodies:
            stored = objects.read_body(self._call.reader, editing.models()[table].KIND, oid)
            if stored is None:
                raise ValueError(f"{table} has no row {oid}")
            root = self._bodies[table, oid] = editing.parse(stored[1])
            _element(root, "ID").text = str(oid)  # Otherwise another row would be overwritten.
        return self._bodies[table, oid]

    def _raise(self, name: str, last: int) -> None:
        """Raise the ID counter ``name`` to at least ``last``, creating it if it is missing."""
        call = self._call
        # The leader gives out IDs from its memory, ahead of the table.
        last = max(last, call.reader.last_id(name) or last, counters.last_oid(call.reader, name))
        exists = call.reader.rows(*_COUNTER(name))
        self._counters[name] = (counters.raise_to if exists else counters.start)(name, last)
        call.ids[name] = last


def _edit(root: etree._Element, fix: repairs.Rewrite) -> None:
    """Apply a fix to an XML tree in place: set a text, add a number, or list or unlist an ID."""
    match fix:
        case repairs.SetText():
            _element(root, fix.path).text = fix.text
        case repairs.AddNumber():
            element = _element(root, fix.path)
            element.text = str(int(element.text or 0) + fix.amount)
        case repairs.SetMember():
            listed = _element(root, fix.path)
            listed[:] = [child for child in listed if int(child.text or 0) != fix.member]
            if fix.is_listed:
                etree.SubElement(listed, "ID").text = str(fix.member)
        case _:
            pass  # A plain Rewrite only stores the body again, with its columns.


def _element(root: etree._Element, path: str) -> etree._Element:
    """Return the element at ``path``, creating any missing elements on the way."""
    for name in path.split("/"):
        child = next(root.iterchildren(name), None)
        root = etree.SubElement(root, name) if child is None else child
    return root
