"""Stores the space and apps that the leader finds when it polls a marketplace.

Only changes reach the log. ``asked`` is the marketplace as it was when the poll began: if its
settings have changed since, the result is discarded.

``listed`` pairs each app on the site with its ID in the zone, or with ``NO_OID`` if it is new.
"""

from collections.abc import Sequence
from dataclasses import replace

import msgspec

from oned.agent.protocol import Space
from oned.model.access.callers import ONEADMIN
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft, save
from oned.model.calls.failures import wrong_parameter
from oned.model.calls.registry import WHOLE_REQUEST, Method, integer, string
from oned.model.pools import objects, xml
from oned.model.pools.objects import NO_OID
from oned.resources.markets import attributes, records
from oned.resources.markets.listing import IMPORT_ID
from oned.resources.markets.model import APPS_MAX, App, AppState, Marketplace

_S3_TOTAL_MB = 1 << 20
_SKIPPED_SHOWN = 5

Settings = tuple[str, ...]
Listed = Sequence[tuple[int, App]]
"""Apps of a site's list, each with the id that it has in the zone, or ``NO_OID``."""


def settings(market: Marketplace | None) -> Settings | None:
    """Return the settings that a poll depends on; None if the marketplace is gone or disabled."""
    if market is None or not market.is_enabled:
        return None
    return market.market_mad, *map(market.template.get, (*attributes.PLACES, "TOTAL_MB"))


def bucket_space(market: Marketplace, used_mb: int) -> Space:
    """Return an S3 marketplace's space, from its TOTAL_MB (by default 1 TiB) and ``used_mb``."""
    total_mb = attributes.TOTAL_MB.read(market.template.get("TOTAL_MB"), 0) or _S3_TOTAL_MB
    return Space(total_mb=total_mb, used_mb=used_mb, free_mb=max(total_mb - used_mb, 0))


def record(
    call: Call, asked: Marketplace, space: Space | None, error: str, skipped: Sequence[str] = ()
) -> None:
    """Store a poll's space, error and skipped apps in the marketplace, if they have changed.

    Does nothing if the marketplace ``asked`` has since been deleted, disabled or reconfigured.
    """
    if (market := _unchanged(call, asked)) is None:
        return
    before = market.body()
    if space:
        market.total_mb = space["total_mb"]
        market.used_mb = space["used_mb"]
        market.free_mb = space["free_mb"]
    warning = f"{len(skipped)} left out: {'; '.join(skipped[:_SKIPPED_SHOWN])}" if skipped else ""
    for name, text in (("ERROR", error), ("WARNING", warning)):
        if text:
            market.template.set(name, xml.printable(text))
        else:
            market.template.remove(name)
    if market.body() != before:
        save(call, market)


def _report(call: Call, oid: int, space: str, error: str) -> bool:
    """Store the space (as JSON) and error that a slave zone has polled, and return True.

    Stores nothing unless ``oid`` is an enabled http or s3 marketplace. Refuses invalid JSON.
    """
    try:
        measured = msgspec.json.decode(space, type=Space) if space else None
    except msgspec.MsgspecError:
        raise wrong_parameter("This is no measurement of a marketplace") from None
    market = Marketplace.load(call.reader, oid)
    if market and market.is_enabled and market.is_writable:
        record(call, market, measured, error)
    return True


REPORT = replace(
    Method.internal("report_market", _report),
    parameters=(integer("id"), string("space"), string("error", most=WHOLE_REQUEST)),
    at_master=True,
)
"""The server's own method for a slave's round. It takes a ``Space`` as JSON, or an empty text."""


def import_ids(call: Call, oids: Sequence[int]) -> dict[int, str]:
    """Return the ID that each of these apps has on its site (IMPORT_ID), by the app's ID."""
    return {app.oid: app.template.get(IMPORT_ID) for app in App.load_all(call.reader, oids)}


def take(call: Call, asked: Marketplace, listed: Listed) -> None:
    """Insert the site's new apps, and update those with a new version or file.

    New apps whose name is taken, or that exceed the limit, are skipped: see ``left_out``. Does
    nothing if the marketplace ``asked`` has since been deleted, disabled or reconfigured.
    """
    if (market := _unchanged(call, asked)) is None:
        return
    draft = Draft(call)
    added = set[str]()
    for oid, app in listed:
        if oid != NO_OID:
            _refresh(draft, App.load(call.reader, oid), app)
        elif app.name not in added and _named(call, app) is None:
            if len(market.marketplaceapps) < APPS_MAX:
                new = replace(app, market_id=market.oid, market=market.name, zone_id=call.zone_id)
                draft.update(market).marketplaceapps.add(draft.insert(new).oid)
                added.add(app.name)
    if draft.changes():
        draft.commit()


def left_out(call: Call, asked: Marketplace, listed: Listed) -> list[str]:
    """Return a line with the reason for each new app that ``take`` could not add."""
    lines = []
    for app in (app for oid, app in listed if oid == NO_OID):
        if (existing := _named(call, app)) is None:
            lines.append(f"{app.name}: a marketplace has {APPS_MAX} apps at most")
        elif (existing.market_id, existing.source) != (asked.oid, app.source):
            lines.append(f"{app.name}: app {existing.oid} has this name")
    return lines


def _named(call: Call, app: App) -> App | None:
    """Return oneadmin's stored app with the same name as ``app``, or None."""
    oid = objects.named(call.reader, App.KIND, app.name, ONEADMIN)
    return None if oid is None else App.load(call.reader, oid)


def _refresh(draft: Draft, stored: App | None, listed: App) -> None:
    """Update a stored app from the site's entry, if its version or file has changed.

    As in OpenNebula, an administrator's edits last until then.
    """
    if stored is None or _edition(stored) == _edition(listed):
        return
    app = draft.update(stored)
    app.source = listed.source
    app.md5 = listed.md5
    app.size = listed.size
    app.format = listed.format
    app.regtime = listed.regtime
    app.type = listed.type
    app.template = listed.template
    app.version = listed.version
    app.follow_template()
    if app.state != AppState.DISABLED:
        app.state = AppState.READY


def _edition(app: App) -> tuple[str, ...]:
    """Return the values that identify an app's release: version, checksums and URL."""
    return app.version, app.md5, app.source, app.template.get("SHA256")


def forget(call: Call, asked: Marketplace, oids: Sequence[int]) -> None:
    """Remove the apps that the site no longer lists."""
    if _unchanged(call, asked) and (apps := App.load_all(call.reader, oids)):
        with Draft(call) as draft:
            for app in apps:
                records.drop(draft, app)


def _unchanged(call: Call, asked: Marketplace) -> Marketplace | None:
    """Reload the marketplace. Return None if it was deleted, disabled or reconfigured."""
    market = Marketplace.load(call.reader, asked.oid)
    return market if settings(market) == settings(asked) else None
