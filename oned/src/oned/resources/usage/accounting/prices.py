"""Stores the history of prices: those of oned.conf, and each network's price of an address.

A price applies from the time at which it was stored, so no later one changes the past, and no month
has to be closed. The zone's first default prices also apply to all earlier usage.
"""

import json
from bisect import bisect_right
from collections.abc import Mapping
from typing import NamedTuple

from oned.config.cloud import UsageSettings
from oned.fitness.clocks import is_future
from oned.model.calls.call import Call
from oned.model.calls.draft import UPDATED, WRITTEN, Draft
from oned.model.tables import attributes, rows
from oned.model.tables.levels import Level
from oned.model.tables.table import Table
from oned.resources.networks.attributes import ADDRESS_COST
from oned.resources.networks.model import Network
from oned.resources.vms.history import spans
from oned.template import types

DEFAULT = -1
"""The scope of oned.conf's prices. Any other scope is a network's ID."""

ONLY_RUNNING = "SHOWBACK_ONLY_RUNNING"

type Prices = Mapping[str, str]
"""Hourly prices by their names. One that is missing costs nothing."""

_BEGAN = "ONED_PRICES_BEGAN"
_NUMBER = types.Number()


class PriceChange(NamedTuple):
    """The ``Prices`` of a scope from the time ``since`` on, as JSON."""

    scope: int
    since: int
    prices: str


CHANGES = Table("price_changes", PriceChange, key=2, level=Level.SAFE_DEFAULTS, shared=False)
_LAST = CHANGES.query(
    "SELECT since, prices FROM price_changes WHERE scope = ? ORDER BY since DESC LIMIT 1", prefix=1
)
_SCOPES_AFTER = rows.search(
    CHANGES.name, "SELECT DISTINCT scope FROM price_changes WHERE since > ? ORDER BY scope"
)


def configured(settings: UsageSettings) -> Prices:
    """Return the prices in oned.conf."""
    cost = settings.default_cost
    named = {
        "CPU_COST": cost.cpu or None,
        "MEMORY_COST": cost.memory or None,
        "DISK_COST": cost.disk or None,
        "SNAPSHOT_COST": cost.snapshot,
        "STOPPED_DISK_COST": cost.stopped_disk or None,
        "IMAGE_COST": cost.image or None,
        "BACKUP_COST": cost.backup or None,
    }
    prices = {name: _NUMBER.format(price) for name, price in named.items() if price is not None}
    return prices | ({ONLY_RUNNING: "YES"} if settings.only_running else {})


def began(call: Call) -> int:
    """Return when the zone stored its first default prices; the present if it has not yet."""
    return min(int(attributes.read(call.reader, _BEGAN) or call.now), call.now)


def record_defaults(draft: Draft, since: int) -> None:
    """Let the prices of oned.conf apply from ``since`` on; the zone's first ones from the start."""
    call = draft.call
    if attributes.read(call.reader, _BEGAN) is None:
        draft.put(attributes.ROWS, attributes.Attribute(_BEGAN, str(call.now)))
        draft.put(CHANGES, PriceChange(DEFAULT, 0, json.dumps(configured(call.config.usage))))
    else:
        _change(draft, DEFAULT, configured(call.config.usage), since)


def backdate(draft: Draft, since: int) -> None:
    """Let all present prices apply from the earlier time ``since`` on."""
    reader = draft.call.reader
    record_defaults(draft, since)
    for (scope,) in reader.rows(*_SCOPES_AFTER(since)):
        if scope != DEFAULT:
            present = json.loads(str(reader.rows(*_LAST(scope))[0][1]))
            _change(draft, int(scope or 0), present, since)


def _change(draft: Draft, scope: int, prices: Prices, since: int) -> None:
    """Store the prices of a scope from ``since`` on, and delete its later changes."""
    in_force: Prices = {}
    for change in draft.find(CHANGES, scope=scope):
        if change.since >= since:
            draft.delete(CHANGES, scope, change.since)
        else:
            in_force = json.loads(change.prices)
    if prices != in_force:
        draft.put(CHANGES, PriceChange(scope, since, json.dumps(prices)))


def is_recorded(call: Call) -> bool:
    """Return True if the prices of oned.conf are the stored ones, and are in force."""
    return any(
        json.loads(str(prices)) == configured(call.config.usage)
        and not is_future(int(since or 0), call.now)
        for since, prices in call.reader.rows(*_LAST(DEFAULT))
    )


@UPDATED.of(Network)
def record_network(draft: Draft, network: Network) -> None:
    """Store a network's ADDRESS_COST from now on, if it has changed.

    Raises:
        Failure: it has a new one, and the zone's level cannot store it yet.
    """
    call = draft.call
    price = spans.number(network.template.get(ADDRESS_COST))
    if call.has(CHANGES.level):
        prices = {ADDRESS_COST: _NUMBER.format(price)} if price else {}
        _change(draft, network.oid, prices, call.now)
    elif price:
        former = Network.load(call.reader, network.oid)
        if not former or spans.number(former.template.get(ADDRESS_COST)) != price:
            call.require(CHANGES.level, ADDRESS_COST)


@WRITTEN.of(Network)
def _record_new_network(draft: Draft, network: Network) -> None:
    if draft.is_new(Network, network.oid) and ADDRESS_COST in network.template:
        record_network(draft, network)


class History(NamedTuple):
    """The prices of a scope over time: each of ``prices`` applies from its time in ``starts``."""

    starts: list[int]
    prices: list[Prices]

    def at(self, time: int) -> Prices:
        """Return the prices that applied at a time."""
        index = bisect_right(self.starts, time)
        return self.prices[index - 1] if index else {}


def changes(call: Call, scope: int) -> list[tuple[int, Prices]]:
    """Return each recorded time from which a scope had other prices, with these.

    Until the zone has stored its default prices, they are those of this server's oned.conf.
    """
    stored = CHANGES.find(call.reader, scope=scope) if call.has(CHANGES.level) else []
    if scope == DEFAULT and not stored:
        return [(0, configured(call.config.usage))]
    return [(change.since, json.loads(change.prices)) for change in stored]
