"""Imports marketplaces and their apps. No site is contacted."""

from collections import defaultdict

from oned.config.settings import ALWAYS_ENCRYPTED
from oned.importing.bodies import Element
from oned.importing.workspace import Workspace
from oned.model.federation import membership
from oned.model.pools import encryption
from oned.resources.markets.model import DISABLED, HTTP, App, AppState, Marketplace


def convert(space: Workspace) -> None:
    """Check and store all marketplaces and apps, and rebuild each marketplace's list of apps."""
    markets = space.held(Marketplace)
    members = defaultdict[int, set[int]](set)
    zone_id = membership.zone_id(space.target)

    def market(market: Marketplace, _element: Element) -> None:
        """Report a marketplace's limitations, and keep it in memory for storing later.

        It is disabled if its driver is unsupported. Its secrets are encrypted if the import was
        given the encryption key.
        """
        if not market.is_supported:
            problem = f"MARKET_MAD {market.market_mad} is not supported, so it is kept disabled"
            space.note(market, problem, "Delete it if you do not need the list of its apps.")
            market.state = DISABLED
        elif market.is_writable and market.zone_id != zone_id:
            problem = f"It belongs to zone {market.zone_id}, and takes new apps only there"
            space.note(market, problem, "All zones can still export its apps.")
        elif market.market_mad == HTTP and not market.template.get("BRIDGE_LIST"):
            action = "To add or delete apps, name the host of its web server in BRIDGE_LIST."
            space.note(market, "Its files are on the old front-end", action)
        if cipher := space.target.cipher:
            encryption.seal(market.template, ALWAYS_ENCRYPTED["MARKETPLACE"], cipher)
        space.hold(market)

    def app(app: App, _element: Element) -> None:
        """Store an app, in state ERROR if it was incomplete.

        Raise if its marketplace is missing.
        """
        if app.market_id not in markets:
            raise ValueError(f"its marketplace {app.market_id} does not exist")
        app.market = markets[app.market_id].name
        if app.state in (AppState.INIT, AppState.LOCKED):
            action = "Delete it, and create it again."
            space.note(app, "Its file was still being written, so it is in state ERROR", action)
            app.state = AppState.ERROR
        members[app.market_id].add(app.oid)
        space.store(app)

    space.each(Marketplace, market)
    space.each(App, app)
    for marketplace in markets.values():
        with space.reading(marketplace.KIND.root, marketplace.oid):
            space.recount(marketplace, "marketplaceapps", members[marketplace.oid])
            space.store(marketplace)
