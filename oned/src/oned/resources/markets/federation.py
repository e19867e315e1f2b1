"""Marketplaces in a federation: all zones see them, and only the master works on them."""

from __future__ import annotations

from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Registry, integer, string
from oned.model.federation.membership import Membership
from oned.resources.markets.model import Marketplace

_XML = string("xml", secret=True)
_METHODS = {
    "market.allocatedb": (_XML,),
    "market.updatedb": (integer("id"), _XML),
    "marketapp.allocatedb": (_XML,),
    "marketapp.updatedb": (integer("id"), _XML),
    "marketapp.dropdb": (integer("id"),),
}


def register(registry: Registry) -> None:
    for name, parameters in _METHODS.items():
        registry.read(
            f"one.{name}",
            _refuse,
            *parameters,
            linearizable=False,
            summary="Refused: the zones of a federation use a port of their own",
        )


def _refuse(call: Call, *_parameters: object) -> int:
    raise action_error(
        f"{call.method} is for calls between the zones of a federation, which use their own port"
    )


def is_served(own: Membership, market: Marketplace) -> bool:
    """Whether this zone does a marketplace's work. One with files belongs to a single zone."""
    if own.epoch is None:
        return True
    return not own.is_slave and (market.zone_id == own.zone_id or not market.is_writable)


def require_master(call: Call) -> None:
    if (epoch := call.membership.epoch) and call.membership.is_slave:
        raise action_error(
            "A slave zone cannot create marketplaces or apps yet. Create them in the master zone"
            f" {epoch.master.zone_id}: all zones can then export the apps"
        )


def require_served(call: Call, market: Marketplace) -> None:
    require_master(call)
    if not is_served(call.membership, market):
        raise action_error(
            f"Marketplace {market.oid} belongs to zone {market.zone_id}, and takes new apps only"
            " while that zone is the master"
        )
