"""Publishes and deletes the files of marketplace apps in a federation.

The master zone stores an *app job* with the app: a request that one zone write or delete its file.
That zone orders a host to do so, keeps the result in a ``Progress`` row, and reports it until the
job is gone. A random *job ticket* tells an app's successive jobs apart. Each step is one log entry
that follows from stored rows, so any leader can continue, whichever zone is the master by then.
"""

from dataclasses import replace

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, action_error
from oned.model.calls.registry import WHOLE_REQUEST, Method, integer, string
from oned.model.federation import log, membership
from oned.model.federation.app_jobs import DETAIL_MAX, DONE, FAILED, JOBS, PROGRESS, Job, Progress
from oned.model.tables import orders
from oned.resources.apps import files
from oned.resources.images import Image
from oned.resources.markets import records
from oned.resources.markets.model import App, AppState, Marketplace
from oned.resources.markets.records import CANCEL, PUBLISH, REMOVE

_OUT_OF_STEP = """
    SELECT job.oid FROM federation_app_jobs job
    LEFT JOIN federation_app_progress progress ON progress.oid = job.oid
    WHERE job.zone_id = ? AND (progress.oid IS NULL OR progress.ticket != job.ticket)
    UNION ALL SELECT oid FROM federation_app_progress
    WHERE oid NOT IN (SELECT oid FROM federation_app_jobs WHERE zone_id = ?) LIMIT 1
"""
_ENDED = """
    SELECT job.oid, job.ticket, outcome, detail FROM federation_app_progress progress
    JOIN federation_app_jobs job ON job.oid = progress.oid AND job.ticket = progress.ticket
    WHERE outcome != '' LIMIT 1
"""
_ONE_OF_EACH_ZONE = "SELECT zone_id, min(oid) FROM federation_app_jobs GROUP BY zone_id"


def of(call: Call, oid: int) -> Job | None:
    """Return the job of app ``oid``, or None."""
    return JOBS.get(call.reader, oid)


def are_used(call: Call, oid: int) -> bool:
    """Return True if the file of app ``oid`` is handled through jobs, not by direct orders.

    That is so in a federation. A zone that has left one still finishes its existing jobs.
    """
    has_begun = PROGRESS.get(call.reader, oid)
    return bool(call.membership.epoch or has_begun or of(call, oid))


def add(draft: Draft, app: App, zone_id: int, purpose: str, origin_time: int = 0) -> None:
    """Store a job for zone ``zone_id``, replacing the app's former one, and lock the app.

    ``purpose`` says what to do with the file, such as ``PUBLISH`` or ``REMOVE``. ``origin_time`` is
    the registration time of the image to publish, by which the zone recognizes that image.
    """
    draft.update(app).state = AppState.LOCKED
    draft.put(JOBS, Job(app.oid, zone_id, draft.call.fresh[-16:], purpose, origin_time))


def delete(draft: Draft, app: App, market: Marketplace) -> None:
    """Store a job that deletes an app's file, or that cancels its current job.

    The app is removed immediately if it has no file, or, with a warning, if the file's zone has
    left the federation.
    """
    call = draft.call
    if job := of(call, app.oid):
        add(draft, app, job.zone_id, CANCEL)
    elif app.source and _is_member(call, market.zone_id):
        add(draft, app, market.zone_id, files.FORCED if app.state == AppState.ERROR else REMOVE)
    else:
        records.drop(draft, app)
        if app.source:
            call.warn(f"{app.source} stays: its zone {market.zone_id} is not in the federation.")


def abandon(draft: Draft, app: App) -> None:
    """Delete an app and its job without waiting for the job's zone. The file may stay."""
    draft.delete(JOBS, app.oid)
    records.drop(draft, app)


def _is_member(call: Call, zone_id: int) -> bool:
    """Return True if ``zone_id`` is this zone or another member of its federation."""
    return zone_id in (call.zone_id, *(it.zone_id for it in membership.members(call.reader)))


def _is_copying(call: Call) -> bool:
    """Return True while this zone copies a snapshot of the master's shared tables.

    Jobs and apps may be missing during that time.
    """
    return not call.membership.writes_shared and log.replica(call.reader).scan is not None


def next_to_follow(call: Call) -> int | None:
    """Return the ID of an app whose job in this zone is new, replaced or gone, or None.

    Use it only in a read call, and pass the result to ``follow``.
    """
    rows = [] if _is_copying(call) else call.reader.rows(_OUT_OF_STEP, (call.zone_id,) * 2)
    return int(rows[0][0] or 0) if rows else None


def next_report(call: Call) -> Progress | None:
    """Return the result of one finished job, to be reported to the master, or None.

    Use this only in a read call. Unless this zone is a slave, a job whose zone has left the
    federation is returned as failed.
    """
    for oid, *texts in call.reader.rows(_ENDED, ()):
        return Progress(int(oid or 0), *map(str, texts))
    for zone_id, oid in [] if call.membership.is_slave else call.reader.rows(_ONE_OF_EACH_ZONE, ()):
        if not _is_member(call, int(zone_id or 0)) and (job := of(call, int(oid or 0))):
            reason = f"zone {zone_id} is no longer in a federation with this one"
            return Progress(job.oid, job.ticket, FAILED, reason)
    return None


def follow(call: Call, oid: int) -> None:
    """Create, replace or delete app ``oid``'s host order and ``Progress`` row to match its job.

    Idempotent. A job that cannot be started gets its outcome immediately. Does nothing while this
    zone copies a snapshot of the master's tables.
    """
    if _is_copying(call):
        return
    job = of(call, oid)
    former = PROGRESS.get(call.reader, oid)
    draft = Draft(call)
    if job is None or job.zone_id != call.zone_id:
        files.withdraw(draft, oid)
        draft.delete(PROGRESS, oid)
    elif former is None or former.ticket != job.ticket:
        try:
            progress = Progress(oid, job.ticket, "" if _order(draft, job, former) else DONE)
        except Failure as failure:
            files.withdraw(draft := Draft(call), oid)
            has_no_file = job.purpose == CANCEL and former is None
            outcome = DONE if has_no_file else FAILED
            progress = Progress(oid, job.ticket, outcome, failure.text[:DETAIL_MAX])
        draft.put(PROGRESS, progress)
    draft.commit()


def _order(draft: Draft, job: Job, former: Progress | None) -> bool:
    """Order a host to carry out ``job``, replacing the app's previous order, and return True.

    Returns False if the job is a deletion and there is no file. ``former`` is the progress of the
    app's previous job, if any. The app's row is not changed. Refuses to publish an image that has
    changed since the app was created.
    """
    call = draft.call
    app = call.load(App, job.oid)
    copying = orders.load(call.reader, App.KIND.root, app.oid) if former else None
    if copying and copying.purpose in (PUBLISH, CANCEL) and job.purpose != PUBLISH:
        files.order_cancellation(draft, app, copying)
        return True
    files.withdraw(draft, app.oid)
    market = call.load(Marketplace, app.market_id)
    if job.purpose != PUBLISH:
        if former and former.outcome == DONE:  # The master lacks the file's MD5.
            app.md5 = app.md5 or former.detail
        return files.order_removal(draft, app, market)
    image = draft.edit(Image, app.origin_id)
    if (image.regtime, image.size, image.format) != (job.origin_time, app.size, app.format):
        raise action_error(f"Image {image.oid} has changed since the app was created")
    files.order_copy(draft, app, market, image)
    return True


def _report(call: Call, oid: int, ticket: str, outcome: str, detail: str) -> bool:
    """Delete a job, apply its outcome to the app, and return True.

    Returns False and changes nothing if the job has already ended or was replaced.
    """
    if (job := of(call, oid)) is None or job.ticket != ticket:
        return False
    with Draft(call) as draft:
        draft.delete(JOBS, oid)
        if app := App.load(call.reader, oid):
            files.conclude(draft, draft.update(app), job.purpose, detail, is_done=outcome == DONE)
    return True


REPORT = replace(
    Method.internal("report_app", _report),
    parameters=(
        integer("id"),
        string("ticket"),
        string("outcome"),
        string("detail", most=WHOLE_REQUEST),
    ),
    at_master=True,
)
"""The server's own method, which takes a ``Progress``."""
