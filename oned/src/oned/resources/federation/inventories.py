"""Builds a zone's inventory: its shared objects in the short form in which a join compares them.

The built-in objects that every zone starts with, such as oneadmin, are left out.
"""

import hashlib
from collections.abc import Iterator

import msgspec

from oned.model.access.callers import USERS_GROUP
from oned.model.accounts import passwords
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

ADOPTED = "ADOPTED"
"""The attribute that identifies the original of an account which the master took from a zone."""

_DIGESTED_FIELDS = 8
"""How many fields of an ``Entry`` a ``digest`` covers. Digests are stored, so this is fixed."""

_LAST_OF_FIRST: dict[type[PoolObject], int] = {
    User: 1,
    Group: USERS_GROUP,
    Vdc: DEFAULT,
    Marketplace: 0,
    App: -1,
}
"""Every zone begins with the objects up to these IDs. The master's replace them."""


def take(call: Call) -> Inventory:
    """Build and return the zone's inventory.

    The work runs in slices between which other calls may run, so it is not an atomic snapshot.
    """
    return call.sliced("inventory", _take)


def _take(call: Call) -> Steps[Inventory]:
    """Build and return the inventory, yielding each step's cost so that the caller can pause."""
    reader = call.reader
    groups = yield from _listing(reader, Group)
    users = yield from _listing(reader, User)
    others = dict[str, str]()
    built_in = {rule.with_id(-1) for rule in FIRST_RULES}
    built_in |= {
        grant.rule() for grant in GRANTS.find(reader, group_id=USERS_GROUP, vdc_id=DEFAULT)
    }
    for rule in call.rules.rules:
        if rule.with_id(-1) not in built_in:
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


def _own[T: PoolObject](reader: Reader, model: type[T]) -> Iterator[T]:
    """Iterate over a pool's objects, except the built-in ones."""
    return objects_after(reader, model, _LAST_OF_FIRST[model])


def objects_after[T: PoolObject](reader: Reader, model: type[T], last: int) -> Iterator[T]:
    """Yield a pool's objects with IDs above ``last`` in order, loading one at a time."""
    table = model.KIND.table
    later = rows.loose(table, f"SELECT oid FROM {table} WHERE oid > ? ORDER BY oid")  # noqa: S608
    for (oid,) in reader.rows(*later(last)):
        if pool_object := model.load(reader, int(oid or 0)):
            yield pool_object


def _described(pool_object: PoolObject) -> str:
    """Return an object's type, ID and name as one phrase."""
    return f"{pool_object.KIND.word} {pool_object.oid} ({pool_object.name})"


def _listing(reader: Reader, model: type[User | Group]) -> Steps[Listing]:
    """Return the listing of the users or groups, yielding the cost of loading each."""
    last_id = counters.last_oid(reader, model.KIND.table)
    entries = []
    for account in _own(reader, model):
        entries.append(_entry(account))
        yield OBJECT
    return Listing(tuple(entries), last_id)


def _entry(account: User | Group) -> Entry:
    """Return an account's inventory entry, in which a user's secrets are hashed."""
    mark = account.template.get(ADOPTED)[:64]
    if isinstance(account, Group):
        return Entry(account.oid, account.name, mark)
    origin = account.template.get(TOKEN_PASSWORD)
    return Entry(
        *(account.oid, account.name, mark, origin and _hash(origin)),
        *(account.driver, _hash(account.password), account.enabled),
        (account.gid, *sorted(account.groups - {account.gid})),
        is_salted=passwords.is_slow_hash(account.password),
        stamp=account.stamp,
    )


def _hash(*values: object) -> str:
    """Return 16 hexadecimal digits of the SHA-256 of the values as JSON."""
    return hashlib.sha256(msgspec.json.encode(values)).hexdigest()[:16]


def digest(inventory: Inventory) -> str:
    """Return a short hash of an inventory's objects, without its ID counters."""
    groups, users = (
        [msgspec.structs.astuple(entry)[:_DIGESTED_FIELDS] for entry in listing.entries]
        for listing in (inventory.groups, inventory.users)
    )
    return _hash(groups, users, inventory.others)
