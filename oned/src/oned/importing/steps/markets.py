"""Marketplaces and their apps. No site is contacted."""

from __future__ import annotations

from collections import defaultdict

from oned.importing.bodies import Element
from oned.importing.workspace import Workspace
from oned.model.federation import membership
from oned.model.pools import encryption
from oned.resources.markets.model import DISABLED, HTTP, App, AppState, Marketplace


def convert(space: Workspace) -> None:
    markets = space.held(Marketplace)
    members = defaultdict[int, set[int]](set)
    zone_id = membership.zone_id(space.target)

    def market(found: Marketplace, _element: Element) -> None:
        if not found.is_supported:
            problem = f"MARKET_MAD {found.market_mad} is not supported, so it is kept disabled"
            space.note(found, problem, "Delete it if you do not need the list of its apps.")
            found.state = DISABLED
        elif found.is_writable and found.zone_id != zone_id:
            problem = f"It belongs to zone {found.zone_id}, and takes new apps only there"
            space.note(found, problem, "All zones can still export its apps.")
        elif found.market_mad == HTTP and not found.template.get("BRIDGE_LIST"):
            action = "To add or delete apps, name the host of its web server in BRIDGE_LIST."
            space.note(found, "Its files are on the old front-end", action)
        if cipher := space.target.cipher:
            secrets = space.config.encrypted_attributes.get(found.KIND.setting_prefix, ())
            encryption.seal(found.template, secrets, cipher)
        space.hold(found)

    def app(found: App, _element: Element) -> None:
        if found.market_id not in markets:
            raise ValueError(f"its marketplace {found.market_id} does not exist")
        found.market = markets[found.market_id].name
        if found.state in (AppState.INIT, AppState.LOCKED):
            action = "Delete it, and create it again."
            space.note(found, "Its file was still being written, so it is in state ERROR", action)
            found.state = AppState.ERROR
        members[found.market_id].add(found.oid)
        space.store(found)

    space.each(Marketplace, market)
    space.each(App, app)
    for each in markets.values():
        with space.reading(each.KIND.root, each.oid):
            space.recount(each, "marketplaceapps", members[each.oid])
            space.store(each)
