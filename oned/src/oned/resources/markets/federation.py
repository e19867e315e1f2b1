"""Marketplaces in a federation: all zones see them, and one zone serves each."""

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.calls.registry import WHOLE_REQUEST, Registry, integer, string
from oned.model.federation.app_jobs import JOBS, PROGRESS, Job, Progress
from oned.model.federation.membership import Membership
from oned.model.tables import orders, rows
from oned.resources.markets.model import App, Marketplace

_ORDERS = rows.search(orders.TABLE, "SELECT body FROM open_orders WHERE name LIKE ?")
_XML = string("xml", secret=True, most=WHOLE_REQUEST)
_METHODS = {
    "market.allocatedb": (_XML,),
    "market.updatedb": (integer("id"), _XML),
    "marketapp.allocatedb": (_XML,),
    "marketapp.updatedb": (integer("id"), _XML),
    "marketapp.dropdb": (integer("id"),),
}


def register(registry: Registry) -> None:
    """Register OpenNebula's methods for marketplace calls between zones, which always refuse."""
    for name, parameters in _METHODS.items():
        registry.read(
            f"one.{name}",
            _refuse,
            *parameters,
            linearizable=False,
            summary="Refused: the zones of a federation use a port of their own",
        )


def _refuse(call: Call, *_parameters: object) -> int:
    """Always raise: the zones of a federation call each other on a separate port."""
    raise action_error(
        f"{call.method} is for calls between the zones of a federation, which use their own port"
    )


def is_served(own: Membership, market: Marketplace) -> bool:
    """Return True if this zone is responsible for a marketplace.

    In a federation, a writable one is served by its own zone, and any other by the master.
    """
    if own.epoch is None:
        return True
    return market.zone_id == own.zone_id if market.is_writable else not own.is_slave


def callers_zone(call: Call) -> int:
    """Return the zone that the client has called."""
    return call.zone_id if call.caller.zone_id < 0 else call.caller.zone_id


def require_own(call: Call, market: Marketplace) -> None:
    """In a federation, refuse a marketplace unless it belongs to the zone that the client
    called.
    """
    if call.membership.epoch and market.zone_id != callers_zone(call):
        raise action_error(
            f"Marketplace {market.oid} belongs to zone {market.zone_id}, and takes new apps only"
            " there"
        )


def adopt_orders(draft: Draft) -> None:
    """Convert the apps' pending host actions to federation jobs, when this zone starts a
    federation.

    In a federation, a *job* is the shared request to publish or delete an app's file, and a local
    progress row tracks it. Both are created for each such app that has no progress row yet.
    """
    call = draft.call
    for (body,) in call.reader.rows(*_ORDERS(f"{App.KIND.root.lower()}-%")):
        row = orders.OpenOrder.parse(str(body))
        if PROGRESS.get(call.reader, row.oid) is None:
            draft.put(JOBS, Job(row.oid, call.zone_id, row.order["id"], row.purpose))
            draft.put(PROGRESS, Progress(row.oid, row.order["id"]))
