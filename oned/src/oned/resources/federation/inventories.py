"""Lists a zone's shared objects in the short form in which a join compares them."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from typing import TypeVar

import msgspec

from oned.model.access.callers import USERS_GROUP
from oned.model.accounts.disclosure import TOKEN_PASSWORD
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.slices import OBJECT, QUERY, Steps
from oned.model.federation.joining import Entry, Inventory, Listing
from oned.model.pools.objects import PoolObject
from oned.model.tables import counters, rows
from oned.model.tables.entry import Reader
from oned.resources.accounts.acls import FIRST_RULES
from oned.resources.accounts.vdcs.grants import GRANTS
from oned.resources.accounts.vdcs.model import DEFAULT, Vdc
from oned.resources.markets.model import App, Marketplace

T = TypeVar("T", bound=PoolObject)

ADOPTED = "ADOPTED"
"""The attribute of an adopted account that has its mark."""

_LAST_OF_FIRST: dict[type[PoolObject], int] = {
    User: 1,
    Group: USERS_GROUP,
    Vdc: DEFAULT,
    Marketplace: 0,
    App: -1,
}
"""Every zone begins with the objects up to these IDs. The master's replace them."""


def take(call: Call) -> Inventory:
    """List the shared objects. They may change while that pauses."""
    return call.sliced("inventory", _take)


def _take(call: Call) -> Steps[Inventory]:
    reader = call.reader
    groups = yield from _listing(reader, Group)
    users = yield from _listing(reader, User)
    others = dict[str, str]()
    first = {it.with_id(-1) for it in FIRST_RULES}
    first |= {it.rule() for it in GRANTS.find(reader, group_id=USERS_GROUP, vdc_id=DEFAULT)}
    for rule in call.rules.rules:
        if rule.with_id(-1) not in first:
            others[f"ACL rule '{rule}'"] = ""
        yield QUERY
    for vdc in _own(reader, Vdc):
        others[_described(vdc)] = _hash(vdc.body(), sorted(vdc.groups))
        yield OBJECT
    # Monitoring rewrites marketplaces and apps, and lists a public marketplace's apps again.
    for market in _own(reader, Marketplace):
        others[_described(market)] = ""
        yield OBJECT
    for app in _own(reader, App):
        if (shop := call.peek(Marketplace, app.market_id)) and shop.is_writable:
            others[_described(app)] = ""
        yield OBJECT
    return Inventory(groups=groups, users=users, others=others)


def _own(reader: Reader, model: type[T]) -> Iterator[T]:
    return objects_after(reader, model, _LAST_OF_FIRST[model])


def objects_after(reader: Reader, model: type[T], last: int) -> Iterator[T]:
    """Load the objects with higher IDs, one at a time."""
    table = model.KIND.table
    later = rows.loose(table, f"SELECT oid FROM {table} WHERE oid > ? ORDER BY oid")  # noqa: S608
    for (oid,) in reader.rows(*later(last)):
        if found := model.load(reader, int(oid or 0)):
            yield found


def _described(found: PoolObject) -> str:
    return f"{found.KIND.word} {found.oid} ({found.name})"


def _listing(reader: Reader, model: type[User | Group]) -> Steps[Listing]:
    last_id = counters.last_oid(reader, model.KIND.table)
    entries = []
    for found in _own(reader, model):
        entries.append(_entry(found))
        yield OBJECT
    return Listing(tuple(entries), last_id)


def _entry(found: User | Group) -> Entry:
    mark = found.template.get(ADOPTED)[:64]
    if isinstance(found, Group):
        return Entry(found.oid, found.name, mark)
    origin = found.template.get(TOKEN_PASSWORD)
    return Entry(
        *(found.oid, found.name, mark, origin and _hash(origin)),
        *(found.driver, _hash(found.password), found.enabled),
        (found.gid, *sorted(found.groups - {found.gid})),
    )


def _hash(*values: object) -> str:
    return hashlib.sha256(msgspec.json.encode(values)).hexdigest()[:16]


def digest(inventory: Inventory) -> str:
    return _hash(inventory.groups.entries, inventory.users.entries, inventory.others)
