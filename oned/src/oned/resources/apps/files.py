"""Orders hosts to write or delete the file of a marketplace app, and applies their results.

An app is LOCKED while it has an order. The image's storage host does the copying, so no data passes
through a server. Each order names its destination in full, so later changes to the marketplace do
not affect it.

To *release* an image is to remove the app from its APP_CLONES, so that the copy no longer blocks
changes to the image.
"""

from posixpath import basename

from oned.agent.protocol import Location, Result, Work
from oned.agent.protocol.marketplaces import PRETENDED_MD5, Place, Publish, Unpublish
from oned.model.access.permissions import Right
from oned.model.calls import ordering
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, dated, referenced
from oned.model.federation.app_jobs import DETAIL_MAX, DONE, FAILED, PROGRESS
from oned.model.pools import objects, search
from oned.model.pools.paths import BodyPath
from oned.model.tables import orders, rows
from oned.model.tables.orders import DUMMY, SSH, OpenOrder, Target
from oned.resources import datastores, images
from oned.resources.datastores import Datastore
from oned.resources.images import Image
from oned.resources.markets import attributes, exports, keys, records
from oned.resources.markets.model import HTTP, App, AppState, Marketplace
from oned.resources.markets.records import CANCEL, PUBLISH, REMOVE

FORCED = "forced"
"""The purpose of an order that removes an app in ERROR, even if its file cannot be deleted."""
_TIMEOUT_SECONDS = 3600
"""An order's base timeout. A copy gets one more second for each megabyte, up to a week."""
_TIMEOUT_MAX_SECONDS = 7 * 24 * 3600
_DATASTORES = rows.loose(Datastore.KIND.table, "SELECT body FROM datastore_pool ORDER BY oid")
_PUBLISHED_AS = BodyPath(Image.KIND, "APP_CLONES/ID")
_READABLE = (images.State.READY, images.State.USED, images.State.CLONE)


def origin(call: Call, app: App, market: Marketplace) -> Image:
    """Return the image that a new app is made from. Refuse if the caller cannot publish it."""
    if app.origin_id < 0:
        raise action_error("An app of TYPE IMAGE needs the id of an image in ORIGIN_ID")
    with referenced():
        image = call.load(Image, app.origin_id)
    call.authorize(needs(Right.USE, image, Image.KIND))
    call.authorize(needs(Right.MANAGE, image, Image.KIND, lock=False))  # All can read an app.
    _copier(call, image, market)
    return image


def _copier(call: Call, image: Image, market: Marketplace) -> tuple[Datastore, Target]:
    """Return the image's datastore, and the host that would copy the image to ``market``.

    Refuses an image that is unreadable or has snapshots, and a marketplace with no host for files.
    """
    if image.state not in _READABLE:
        raise action_error(f"Cannot publish image {image.oid} in state {image.state_name}")
    if image.snapshots.ids:
        raise action_error("Cannot publish an image with snapshots. See: oneimage snapshot-flatten")
    datastore = call.load(Datastore, image.datastore_id)
    target = datastores.required_target(call, datastore)
    if market.market_mad == HTTP and not (attributes.bridge(market) or datastore.is_dummy):
        raise action_error(
            f"Marketplace {market.oid} has no host for its files, and front-ends keep none."
            f" Name its web server: echo BRIDGE_LIST=HOST | onemarket update {market.oid}"
            " --append"
        )
    return datastore, target


def new_source(call: Call, app: App, market: Marketplace) -> str:
    """Return the HTTP or S3 URL at which a new app's file will be published."""
    if market.market_mad == HTTP:
        base = market.template.get("BASE_URL").rstrip("/")
        prefix = "app"
    else:
        base = f"s3://{market.template.get('BUCKET')}"
        prefix = market.template.get("APP_PREFIX") or "marketapp"
    return f"{base}/{exports.file_name(call, app, prefix)}"


def order_copy(draft: Draft, app: App, market: Marketplace, image: Image) -> None:
    """Lock a new app, and order a host to copy its image to the marketplace.

    The image is marked as in use until the copy ends.
    """
    call = draft.call
    datastore, target = _copier(call, draft.update(image), market)
    image.app_clones.add(app.oid)
    image.update_state()
    # A restored zone gives out the ID again, and must not publish what the former app has left.
    staged = f"{datastore.base_path}/app-{app.oid}-{app.regtime}.staged"
    work = Publish(
        action="publish",
        source=images.location(call, image),
        staged="" if image.backend.has_image_files else staged,
    )
    _order(draft, app, target, {**work, **_place(draft, app, market)}, PUBLISH)


def is_being_deleted(call: Call, app: App) -> bool:
    """Return True if the app has an order that removes its file or cancels its copy."""
    row = orders.load(call.reader, App.KIND.root, app.oid)
    return row is not None and row.purpose != PUBLISH


def delete(draft: Draft, app: App, market: Marketplace) -> None:
    """Begin to delete an app: order its file's removal, or cancel a running copy.

    The app is removed when the host confirms, or immediately if it has no file.
    """
    if copying := orders.load(draft.call.reader, App.KIND.root, app.oid):
        order_cancellation(draft, draft.update(app), copying)
    elif order_removal(draft, app, market):
        draft.update(app)
    else:
        records.drop(draft, app)


def order_cancellation(draft: Draft, app: App, copying: OpenOrder) -> None:
    """Replace the order ``copying`` by one that cancels it, for the same host.

    Only the host that copies can cancel the copy.
    """
    _order(draft, app, copying.target, {**copying.order["work"], "action": "unpublish"}, CANCEL)


def order_removal(draft: Draft, app: App, market: Marketplace) -> bool:
    """Lock an app, order a host to delete its file, and return True.

    Return False, without an order, if the app has no file that a host could have written. Refuses
    if the file is in an S3 bucket and no host is available.
    """
    if (place := _place(draft, app, market)) and (target := _remover(draft.call, app, market)):
        work = {**Unpublish(action="unpublish", staged=""), **place}
        _order(draft, app, target, work, FORCED if app.state == AppState.ERROR else REMOVE)
        return True
    return False


def abandon(draft: Draft, app: App) -> None:
    """Delete an app and its order, and release its image, without waiting for the host.

    The app's file may stay.
    """
    draft.delete(orders.ROWS, orders.name(App.KIND.root, app.oid))
    _release_image(draft, app)
    records.drop(draft, app)


def withdraw(draft: Draft, oid: int) -> None:
    """Delete the order of app ``oid``, and release its image. The app need not exist any more."""
    draft.delete(orders.ROWS, orders.name(App.KIND.root, oid))
    reader = draft.call.reader
    stored = _PUBLISHED_AS.written(oid)
    for matching_image in search.matching(
        reader, Image, stored, lambda candidate: oid in candidate.app_clones
    ):
        image = draft.edit(Image, matching_image.oid)
        image.app_clones.discard(oid)
        image.update_state()


def finish(draft: Draft, row: OpenOrder, result: Result) -> None:
    """Handle a host's ``result`` for an app's order ``row``, and release the app's image.

    Outside a federation, the app becomes READY, goes to ERROR or is removed. In a federation, the
    outcome is only stored in the job's progress row, for the master zone to apply. The result is
    discarded if that row, or outside a federation the app, does not exist.
    """
    call = draft.call
    is_done = result["outcome"] == "done"
    if is_done:
        detail = result["details"]["md5"] if row.purpose == PUBLISH else ""
    else:
        detail = result.get("message") or result["outcome"]
    if begun := PROGRESS.get(call.reader, row.oid):
        withdraw(draft, row.oid)
        outcome = DONE if is_done else FAILED
        draft.put(PROGRESS, begun._replace(outcome=outcome, detail=detail[:DETAIL_MAX]))
    elif call.membership.epoch or not objects.exists(call.reader, App.KIND, row.oid):
        withdraw(draft, row.oid)  # An imported slave has joined, and given up its own apps.
    else:
        app = draft.edit(App, row.oid)
        _release_image(draft, app)
        conclude(draft, app, row.purpose, detail, is_done=is_done)


def conclude(draft: Draft, app: App, purpose: str, detail: str, *, is_done: bool) -> None:
    """Update or remove ``app`` after its order has succeeded (``is_done``) or failed.

    If ``purpose`` is ``PUBLISH``, success makes the app READY; otherwise success removes the app. A
    failure puts the app in ERROR, except that a failed removal still removes it if ``purpose`` is
    ``FORCED`` or the marketplace is gone. ``detail`` is the published file's MD5, or the reason for
    the failure.
    """
    call = draft.call
    if purpose == PUBLISH and is_done:
        app.md5 = detail
        app.state = AppState.READY
    elif purpose == PUBLISH:
        _fail(call, app, f"Error importing app into marketplace: {detail}")
    elif is_done or purpose == FORCED or not _has_market(call, app):
        records.drop(draft, app)
    else:
        _fail(call, app, f"Error removing app from marketplace: {detail}")


def _has_market(call: Call, app: App) -> bool:
    """Return True if the app's marketplace still exists."""
    return objects.exists(call.reader, Marketplace.KIND, app.market_id)


def _fail(call: Call, app: App, message: str) -> None:
    """Put the app in state ERROR, with the dated message in its template."""
    app.template.set("ERROR", dated(message, call.now))
    app.state = AppState.ERROR


def _release_image(draft: Draft, app: App) -> None:
    """Record that the app no longer copies its image, and update the image's state."""
    image = Image.load(draft.call.reader, app.origin_id) if app.origin_id >= 0 else None
    if image and app.oid in image.app_clones:
        image = draft.edit(Image, image.oid)
        image.app_clones.discard(app.oid)
        image.update_state()


def _place(draft: Draft, app: App, market: Marketplace) -> Place:
    """Return the location of an app's file, on a host or in a bucket; empty if it has none."""
    if market.market_mad != HTTP:
        s3_object = exports.object_of(app)
        return (
            Place(bucket=keys.sealed(draft, market, s3_object[0]), key=s3_object[1])
            if s3_object
            else {}
        )
    if not (name := basename(app.source)).strip("."):
        return {}
    path = f"{market.template.get('PUBLIC_DIR').rstrip('/')}/{name}"
    return Place(file=Location(host=attributes.bridge(market), path=path))


def _remover(call: Call, app: App, market: Marketplace) -> Target | None:
    """Return a host that can delete an app's file, or None if no host can have written it.

    Refuses if the file is in a bucket and no host is available.
    """
    if app.md5 == PRETENDED_MD5:
        return None
    if bridge := attributes.bridge(market):
        return Target(SSH, bridge)
    if market.market_mad == HTTP:
        return None
    origin = Image.load(call.reader, app.origin_id) if app.origin_id >= 0 else None
    stores = [Datastore.parse(str(body)) for (body,) in call.reader.rows(*_DATASTORES())]
    stores.sort(key=lambda store: origin is None or store.oid != origin.datastore_id)
    for store in stores:
        target = None if store.is_system else datastores.target(call, store)
        if target and target.driver != DUMMY:
            return target
    raise action_error(
        f"No storage host can delete the file of app {app.oid}. Name a host that reaches the"
        f" bucket: echo BRIDGE_LIST=HOST | onemarket update {market.oid} --append"
    )


def _order(draft: Draft, app: App, target: Target, work: Work, purpose: str) -> None:
    """Store an order for ``target`` to do ``work``, and lock the app.

    The order replaces the app's previous order, if there is one.
    """
    extra_seconds = app.size if purpose == PUBLISH else 0
    seconds = min(_TIMEOUT_SECONDS + extra_seconds, _TIMEOUT_MAX_SECONDS)
    new = ordering.build(
        draft, app, target, work, created=app.regtime, timeout_seconds=seconds, purpose=purpose
    )
    app.state = AppState.LOCKED
    draft.put(orders.ROWS, new.row(orders.name(new.kind, new.oid)))
