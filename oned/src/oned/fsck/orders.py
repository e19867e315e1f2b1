"""Checks open orders, the marketplace apps that wait for one, and scheduled actions.

An *open order* is a stored unit of work that a host has not completed yet.
"""

import json
from collections.abc import Iterator, Mapping

from oned.fsck.content import Content
from oned.fsck.findings import Finding, Rows
from oned.fsck.objects import APP, IMAGE, JOB, VM, Key, Object
from oned.model.tables.repairs import Delete, SetMember, SetText

_ORDERS = "open_orders"
_JOBS = "federation_app_jobs"
_SUBJECTS = {"VM": VM, "IMAGE": IMAGE, "MARKETPLACEAPP": APP}
_APP_LOCKED = 2
_APP_ERROR = 3


def check(content: Content) -> Iterator[Finding]:
    """Yield findings for unreadable or orphaned orders, stuck apps and wrong scheduled actions."""
    purposes: dict[Key, str] = {}
    for name, body in content.scan(_ORDERS):
        try:
            order = json.loads(body)
            subject = Key(_SUBJECTS.get(order["kind"], ""), int(order["oid"]))
        except ValueError, KeyError, TypeError:
            problem = "is unreadable"
        else:
            if not subject.table or subject.oid in content.pools[subject.table]:
                purposes[subject] = order.get("purpose", "")
                continue
            problem = f"is for {subject}, which does not exist"
        fix = Delete(_ORDERS, (name,))
        yield Finding(f"the open order {name} {problem}", (fix,), (Rows(fix.table, fix.key),))
    yield from _check_apps(content, purposes)
    yield from _check_schedules(content, "scheduled_actions", VM, content.live_vms)
    yield from _check_schedules(content, "backupjob_schedules", JOB, content.pools[JOB])


def _app_sources(oid: int) -> tuple[Rows, ...]:
    """Return the rows that must stay unchanged for a fix about an app: the app and its order."""
    return Key(APP, oid).unchanged, Rows(_ORDERS, (f"marketplaceapp-{oid}",))


def _check_apps(content: Content, purposes: Mapping[Key, str]) -> Iterator[Finding]:
    """Yield findings for LOCKED apps without pending work, and for wrong APP_CLONES of images.

    ``purposes`` maps each object that has an open order to the order's purpose.
    """
    images = content.pools[IMAGE]
    copying = set()
    waiting = {*purposes, *(Key(APP, oid) for (oid,) in content.select(_JOBS, "oid"))}
    for oid, app in content.pools[APP].items():
        if purposes.get(app.key) in ("publish", "cancel") and app.number("ORIGIN_ID") in images:
            copying.add((app.number("ORIGIN_ID"), oid))
        if app.number("STATE") == _APP_LOCKED and app.key not in waiting:
            fix = SetText(*app.key, "STATE", str(_APP_ERROR))
            yield Finding(f"{app.key} is LOCKED, but waits for nothing", (fix,), _app_sources(oid))
    listed = {(oid, app) for oid, image in images.items() for app in image.ids("APP_CLONES")}
    for pair in sorted(copying ^ listed):
        image = Key(IMAGE, pair[0])
        is_copied = pair in copying
        text = f"{image} {'lacks' if is_copied else 'wrongly has'} app {pair[1]} in APP_CLONES"
        listing = SetMember(*image, "APP_CLONES", pair[1], is_copied)
        yield Finding(text, (listing,), (image.existing, *_app_sources(pair[1])))


def _check_schedules(
    content: Content, table: str, pool: str, owners: Mapping[int, Object]
) -> Iterator[Finding]:
    """Yield findings where the scheduled actions in ``table`` differ from their owners' lists.

    ``owners`` has the VMs or backup jobs by ID, and ``pool`` is the name of their table. Each owner
    lists its actions in SCHED_ACTIONS.
    """
    stored = set(content.select(table, "vm, id"))
    listed = {
        (oid, action_id)
        for oid, owner in owners.items()
        for action_id in owner.ids("SCHED_ACTIONS")
    }
    for pair in sorted(stored ^ listed):
        owner = Key(pool, pair[0])
        number = pair[1]
        exists = pair in stored
        rests_on = (owner.unchanged, Rows(table, pair))
        if owner.oid in owners:
            text = f"{owner} {'lacks its' if exists else 'lists the missing'} scheduled action"
            fix = SetMember(*owner, "SCHED_ACTIONS", number, exists)
            yield Finding(f"{text} {number}", (fix,), rests_on)
        else:
            text = f"scheduled action {number} belongs to {owner}, which is gone"
            yield Finding(text, (Delete(table, pair),), rests_on)
