"""Keeps the quota usage of each image and network in a row of its own.

A group may use thousands of persistent images, and each new VM rewrites the group's quota XML.
An amount that is still in that XML moves to a row when it changes.

``holder`` says whether an ID is a user's or a group's.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import NamedTuple

from oned.model.accounts.quotas import Holder, Quotas
from oned.model.calls.draft import Draft
from oned.model.tables.entry import Reader
from oned.model.tables.table import Table

METRICS = {"IMAGE": "RVMS", "NETWORK": "LEASES"}
"""The one metric of each quota item that has rows."""


class Used(NamedTuple):
    """The use of one image or network. ``holder`` is the table of the owner's quotas."""

    holder: str
    owner_id: int
    item: str
    item_id: int
    amount: int


USAGE = Table("quota_usage", Used, key=4, shared=False)

_SHOWN = 100
"""The characters of XML that a row becomes."""


def joined(reader: Reader, holder: Holder, oid: int, body: str | None) -> Quotas:
    """Parse a user's or group's quota XML, and add the usage from its rows, for display."""
    if body is None:
        return Quotas()
    quotas = Quotas.parse(body)
    for row in USAGE.find(reader, holder=holder.table.name, owner_id=oid):
        quotas.used[row.item, str(row.item_id), METRICS[row.item]] = row.amount
    return quotas


def sizes(reader: Reader, holder: Holder, oids: Sequence[int]) -> Counter[int]:
    """Estimate how many characters the usage rows add to each owner's quota XML, by ID."""
    counts = reader.rows(
        "SELECT owner_id, count(*) FROM quota_usage WHERE holder = ?"
        " AND owner_id IN (SELECT value FROM json_each(?)) GROUP BY owner_id",
        (holder.table.name, str(list(oids))),
    )
    return Counter({int(oid or 0): int(count or 0) * _SHOWN for oid, count in counts})


def edit(draft: Draft, holder: Holder, oid: int, metrics: Iterable[tuple[str, str, str]]) -> Quotas:
    """Return the quotas of the user or group ``oid`` to modify. The draft stores them at commit.

    Usage rows are loaded only for ``metrics``, which are keys such as ("IMAGE", "7", "RVMS"). The
    usage of other images and networks may be missing from the result.
    """
    weak = draft.weak
    quotas, in_rows = draft.row(
        (holder, oid),
        lambda: (holder.load(draft.call.reader, oid) or Quotas(), set[tuple[str, str]]()),
        lambda edited: _write(weak, holder, oid, *edited),
    )
    for item, key, metric in metrics:
        if item in METRICS and (item, key) not in in_rows:
            in_rows.add((item, key))
            if row := draft.get(USAGE, holder.table.name, oid, item, int(key)):
                quotas.used[item, key, metric] = row.amount
    return quotas


def _write(
    draft: Draft, holder: Holder, oid: int, quotas: Quotas, in_rows: set[tuple[str, str]]
) -> None:
    """Put edited quotas into the draft.

    The usage of the images and networks in ``in_rows`` goes into separate rows, which are deleted
    at zero. Everything else goes into the owner's quota XML.
    """
    rest = dict(quotas.used)
    for item, item_id in sorted(in_rows):
        key = holder.table.name, oid, item, int(item_id)
        if amount := rest.pop((item, item_id, METRICS[item]), 0):
            draft.put(USAGE, Used(*key, int(amount)))
        else:
            draft.delete(USAGE, *key)
    draft.put(holder.table, holder.row(oid, replace(quotas, used=rest)))


def remove(draft: Draft, holder: Holder, oid: int) -> None:
    """Delete the quotas of a user or group."""
    draft.delete(holder.table, oid)
    draft.clear(USAGE, holder.table.name, oid)
