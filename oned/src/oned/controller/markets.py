"""Polls the enabled marketplaces for their apps or their free space.

A *market round* is one such poll. Nothing else contacts a marketplace from a server.
"""

import asyncio
from collections import Counter
from functools import partial
from itertools import batched

import msgspec

from oned.agent.formats import s3
from oned.agent.protocol import Measure, Space
from oned.agent.protocol.bucket import signed_url
from oned.agent.protocol.disks import megabytes
from oned.controller.links import Links
from oned.controller.tasks import Tasks
from oned.model.access.callers import SERVER
from oned.model.calls.failures import Failure
from oned.model.pools.objects import NO_OID
from oned.model.tables.orders import SSH, Target
from oned.model.tables.row_changes import RowChange
from oned.net.fetching import FetchError, fetch
from oned.resources.markets import attributes, federation, keys, listing, monitoring
from oned.resources.markets.model import HTTP, ONE, App, AppState, Marketplace
from oned.transactions.changes import Changes

_MARKETS = Marketplace.KIND.table
TABLES = _MARKETS, App.KIND.table

REQUEST_SECONDS = 60.0

RETRY_SECONDS = 60.0
"""The longest pause after a round that failed."""

MISSING_ROUNDS = 3
"""An app is removed when this many consecutive listings lack it."""

_BATCH = 16
_PAGES_MAX = 100
"""The most pages of a bucket's listing, each with 1000 objects."""


class Markets:
    """Monitors marketplaces during one term.

    A new leader starts a round, so none stays half done.
    """

    def __init__(self, changes: Changes, links: Links, tasks: Tasks) -> None:
        self._changes = changes
        self._links = links
        self._tasks = tasks
        self._watched: dict[int, monitoring.Settings] = {}

    def load(self) -> None:
        """Start or stop polling each stored marketplace, according to its current settings."""
        for (oid,) in self._changes.services.database.reader.rows(f"SELECT oid FROM {_MARKETS}"):  # noqa: S608
            self._follow(int(oid or 0))

    def row_changed(self, change: RowChange) -> None:
        """React to a changed row of a marketplace or an app.

        For a marketplace, polling is started, restarted or stopped to match its settings. If an app
        was LOCKED before the change, its marketplace is polled now, because it may have gained or
        lost a file.
        """
        if change.table == _MARKETS:
            self._follow(int(change.key or 0))
        elif change.before:
            app = App.parse(str(change.before["body"]))
            if app.state == AppState.LOCKED and app.market_id in self._watched:
                self._start(app.market_id)

    def _follow(self, oid: int) -> None:
        """Restart the polling of a marketplace with new settings, or stop it if no longer
        needed.
        """
        settings = monitoring.settings(self._load(oid))
        if settings is None:
            self._watched.pop(oid, None)
            self._tasks.cancel(("marketplace", oid))
        elif self._watched.get(oid) != settings:
            self._watched[oid] = settings
            self._start(oid)

    def _start(self, oid: int) -> None:
        """Start or restart the task that polls a marketplace, beginning with an immediate round."""
        self._tasks.start(("marketplace", oid), partial(self._watch, oid))

    def _load(self, oid: int) -> Marketplace | None:
        """Return a marketplace, or None if it is deleted or another zone is responsible for it."""
        services = self._changes.services
        market = Marketplace.load(services.database.reader, oid)
        return market if market and federation.is_served(services.membership, market) else None

    async def _watch(self, oid: int) -> None:
        """Poll a marketplace and store its apps, space or error, for as long as it is enabled.

        A slave zone reports the result to its federation's master instead.
        """
        missing: Counter[int] = Counter()
        while (market := self._load(oid)) and market.is_enabled:
            pause: float = self._changes.services.config.monitoring_interval_market_seconds
            space = None
            problem = ""
            skipped = []
            try:
                if market.market_mad == ONE:
                    skipped = await self._mirror(market, await _list(market), missing)
                elif market.market_mad == HTTP:
                    space = await self._measure_directory(market)
                else:
                    space = await self._measure_bucket(market)
            except (FetchError, listing.BadListing) as error:
                problem = f"Cannot read the marketplace: {error}"
                pause = min(pause, RETRY_SECONDS)
            if self._changes.services.membership.writes_shared:
                await self._changes.decide(monitoring.record, market, space, problem, skipped)
            elif not await self._tell_master(oid, space, problem):
                pause = min(pause, RETRY_SECONDS)
            await asyncio.sleep(pause)

    async def _tell_master(self, oid: int, space: Space | None, problem: str) -> bool:
        """Report a marketplace's space and error to the federation's master.

        Return True on success.
        """
        arguments = [oid, msgspec.json.encode(space).decode() if space else "", problem]
        try:
            await self._changes.carry_out(monitoring.REPORT, arguments, SERVER, lambda: SERVER)
        except Failure:  # The zone's status says why it lacks its master.
            return False
        return True

    async def _mirror(
        self, market: Marketplace, listed: listing.Listing, missing: Counter[int]
    ) -> list[str]:
        """Add, update and delete a marketplace's apps to match its site's listing.

        Returns a line for each skipped app. ``missing`` is updated in place: it counts the
        consecutive listings that lack each app, which is deleted at ``MISSING_ROUNDS``. An empty
        listing is not counted, and deletes nothing.
        """
        stored: dict[int, str] = {}
        for oids in batched(list(market.marketplaceapps), _BATCH):
            stored |= self._changes.read(monitoring.import_ids, oids)
            await asyncio.sleep(0)
        ids = {import_id: oid for oid, import_id in stored.items()}
        if listed.apps:  # An empty list is more likely the site's fault.
            absent = [oid for oid, import_id in stored.items() if import_id not in listed.apps]
            counts = {oid: missing[oid] + 1 for oid in absent}
            missing.clear()
            missing.update(counts)
            for oids in batched([it for it in absent if missing[it] >= MISSING_ROUNDS], _BATCH):
                await self._changes.decide(monitoring.forget, market, oids)
        skipped = list(listed.skipped)
        with_ids = [(ids.get(key, NO_OID), app) for key, app in listed.apps.items()]
        for apps in batched(with_ids, _BATCH):
            await self._changes.decide(monitoring.take, market, apps)
            skipped += self._changes.read(monitoring.left_out, market, apps)
            await asyncio.sleep(0)
        return skipped

    async def _measure_directory(self, market: Marketplace) -> Space | None:
        """Return the space of PUBLIC_DIR on the first host of BRIDGE_LIST, or None without a host.

        Raises ``FetchError`` if the host cannot measure it.
        """
        if not (host := attributes.bridge(market)):
            return None
        query = Measure(query="measure", directory=market.template.get("PUBLIC_DIR"))
        result = await self._links.ask(Target(SSH, host), query, SERVER.uid)
        if "space" not in result:
            raise FetchError(result.get("message", ""))
        return result["space"]

    async def _measure_bucket(self, market: Marketplace) -> Space:
        """Return an S3 marketplace's space by adding up its objects, or raise ``FetchError``."""
        try:
            bucket = self._changes.read(keys.opened, attributes.bucket(market.template))
        except Failure as failure:
            raise FetchError(failure.text) from None
        used = 0
        query = {"list-type": "2"}
        for _ in range(_PAGES_MAX):
            now = self._changes.services.sources.shown_time()
            url = signed_url(bucket, "GET", query=query, now=now)
            page = await fetch(url, listing.BYTES_MAX, REQUEST_SECONDS, explain=s3.error_code)
            if b"<ListBucketResult" not in page:
                raise FetchError("ENDPOINT does not answer like S3")
            used += sum(int(size[:18]) for size in s3.values(page, "Size") if size.isdecimal())
            if not (tokens := s3.values(page, "NextContinuationToken")) or not tokens[0]:
                return monitoring.bucket_space(market, min(megabytes(used), 10**15))
            query["continuation-token"] = tokens[0]
        raise FetchError(f"the bucket has more than {_PAGES_MAX} pages of objects")


async def _list(market: Marketplace) -> listing.Listing:
    """Download and parse the list of appliances on a marketplace's site."""
    site = attributes.site(market)
    content = await fetch(f"{site}/appliance", listing.BYTES_MAX, REQUEST_SECONDS)
    return await asyncio.to_thread(listing.parse, content, site)
