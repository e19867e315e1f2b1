"""Begins the survey of the backup datastores, or stops waiting for one of them.

After the zone is restored, the survey compares its backup images with the real files. Until then
the backups are held: nothing extends, merges or deletes them.
"""

from msgspec.structs import replace

from oned.model.calls import tasks
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.tables import counters, orders
from oned.model.tables.orders import OpenOrder
from oned.model.tables.rows import loose
from oned.resources.backups.chains import rows
from oned.resources.datastores import Datastore, repositories, unverified
from oned.resources.images import Image, backups
from oned.resources.vms.backups import images
from oned.resources.vms.backups import rows as queue
from oned.resources.vms.methods import backup_queue

_DATASTORES = loose(Datastore.KIND.table, "SELECT body FROM datastore_pool")


def begin(draft: Draft) -> None:
    """Hold the backups of each datastore with real backup files, until it is surveyed.

    Also deletes the results of an earlier survey, cancels running backups, and queues again those
    that had not stored their data.
    """
    reader = draft.call.reader
    for difference in rows.differences(reader):
        rows.delete(draft, difference)
    _requeue_running(draft)
    last_image = counters.last_oid(reader, Image.KIND.table)
    for (body,) in reader.rows(*_DATASTORES()):
        if repositories.has_backup_files(datastore := Datastore.parse(str(body))):
            unverified.save(draft, unverified.Awaited(datastore.oid, last_image))


def give_up(draft: Draft, datastore: int) -> None:
    """Record that the restored zone no longer waits for the survey of ``datastore``.

    The datastore's backups stay held until its survey succeeds.

    Raises:
        Failure: no survey of this datastore is pending.
    """
    survey = unverified.load(draft.call.reader, datastore)
    if survey is None:
        raise action_error(f"The zone does not wait for datastore {datastore}")
    unverified.save(draft, replace(survey, is_given_up=True))


def _requeue_running(draft: Draft) -> None:
    """Cancel all running backups, delete their orders, and unlock their images.

    Their next steps would discard or merge files on which later increments may depend. The survey
    finds what they have stored. A backup is queued again unless its image's order is already past
    storing the data.
    """
    for backup in queue.BACKUPS.find(draft.call.reader):
        if not backup.is_waiting:
            order = orders.load(draft.call.reader, Image.KIND.root, backup.image)
            requester = draft.get(queue.REQUESTERS, backup.vm)
            backup_queue.cancel(draft, backup)
            if order is None or order.purpose == backups.STORE:
                queue.put(draft, backup.waiting())
                if requester:
                    draft.put(queue.REQUESTERS, requester)
    for row in draft.find(orders.ROWS):
        order = OpenOrder.parse(row.body)
        if order.kind == Image.KIND.root and order.purpose in backups.PURPOSES:
            draft.delete(orders.ROWS, row.name)
            tasks.cancel(draft, tasks.Subject.IMAGE, order.oid)
            images.unlock(draft, draft.edit(Image, order.oid))
