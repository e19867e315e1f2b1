"""Orders hosts to create and delete the file of an image, and applies their results.

An image has at most one order.
"""

from oned.agent.protocol import Remove, Result, Work
from oned.agent.protocol.disks import MB
from oned.agent.protocol.expectations import IMAGE, Expected
from oned.agent.protocol.uploads import EndUpload
from oned.model.access.permissions import Right
from oned.model.calls import ordering, tasks
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, action_error, internal_error
from oned.model.calls.reason_codes import ReasonCode
from oned.model.common import dependents, usage, verbs
from oned.model.pools.objects import NO_OID
from oned.model.tables import orders, rows
from oned.model.tables.orders import OpenOrder, Target
from oned.resources import datastores
from oned.resources.datastores import Datastore
from oned.resources.images import backups, restore_guard, saved_tpms, uefi_variables, uploads
from oned.resources.images.disks import location
from oned.resources.images.model import RESOURCE, SAVE_AS, SOURCE_END, Image, State

BEING_COPIED = "There are {count} active clone operations{names}."

_FORCED = "forced"
_DISCARDED = "discarded"
_TIMEOUT_SECONDS = 3600
"""An order's base timeout, to which ``_timeout_seconds`` adds time for the image's size."""
_TIMEOUT_MAX_SECONDS = 7 * 24 * 3600
_SAME_SOURCE = rows.loose(
    Image.KIND.table,
    f"SELECT 1 FROM image_pool WHERE {Image.KIND.found_by} = {SOURCE_END.format('?1')}"  # noqa: S608
    " AND oid != ?2 LIMIT 1",
)


def new_source(call: Call, datastore: Datastore, image: Image) -> str:
    """Return the path or volume name for a new image."""
    return datastore.backend.name_image(call, datastore, image.oid)


def _is_registered(call: Call, image: Image) -> bool:
    """Return True if the image's SOURCE existed before, instead of being created for it."""
    datastore = call.view(Datastore, image.datastore_id)
    return not image.backend.owns_image(call, datastore, image.oid, image.source)


def _is_shared(call: Call, image: Image) -> bool:
    """Return True if another image appears to have this image's file as its SOURCE.

    Only the ends of the paths are compared, since a path may lead through a link. Always False for
    an image that is locked, or whose file was never created.
    """
    is_complete = image.format and not image.is_locked
    return bool(is_complete and call.reader.rows(*_SAME_SOURCE(image.body(), image.oid)))


def for_backend(call: Call, image: Image, work: Work) -> Work:
    """Return the host action ``work``, adapted to the storage of ``image``.

    If the image is a file, ``work`` is returned unchanged. Otherwise a copy gets the image's
    ``volume``, and a temporary file in the datastore's directory as its ``path``.
    """
    if image.backend.has_image_files:
        return work
    volume = location(call, image)
    directory = call.view(Datastore, image.datastore_id).base_path
    staged = f"{directory}/{volume['owner']}.staged"
    return {**work, "volume": volume, "directory": directory, "path": staged}


def order(
    draft: Draft, image: Image, target: Target, work: Work, purpose: str = "", *, staged: str = ""
) -> None:
    """Store an order for ``target`` to do ``work``, replacing the image's former order.

    ``staged`` is an upload's file, which the host deletes after the work.
    """
    seconds = _timeout_seconds(image, work)
    work = for_backend(draft.call, image, work)
    if work["action"] == "remove":
        work = {**work, "expected": Expected(disks={IMAGE: image.snapshots.next_id}, files=[])}
    if staged:
        work = EndUpload(action="end-upload", staged=staged, work=work)
    new = ordering.build(
        draft, image, target, work, created=image.regtime, timeout_seconds=seconds, purpose=purpose
    )
    draft.put(orders.ROWS, new.row(orders.name(new.kind, new.oid)))
    if draft.call.method.startswith("one."):  # The leader's own orders only continue a task.
        tasks.cancel(draft, tasks.Subject.IMAGE, image.oid)
        tasks.begin(draft, tasks.Subject.IMAGE, image.oid)


def _timeout_seconds(image: Image, work: Work) -> int:
    """Return an order's timeout: an hour plus a second for each MB, and at most a week.

    A lower bandwidth limit gives more time. Uploads and adoptions always get the week.
    """
    # Clients may be slow, and an idle one times out sooner. Adoptions wait for each other.
    if work["action"] in ("await-upload", "adopt-image"):
        return _TIMEOUT_MAX_SECONDS
    rate: int = work.get("origin", {}).get("reading", {}).get("bytes_per_second", MB)
    return min(_TIMEOUT_SECONDS + image.size * MB // min(rate, MB), _TIMEOUT_MAX_SECONDS)


def delete(draft: Draft, oid: int, *, force: bool = False) -> None:
    """Put image ``oid`` in state DELETE, and order a host to delete its file.

    The image is removed when the host confirms. It is removed immediately, and its file stays, if
    it is marked ``read_only``, or if the file was registered by SOURCE or is shared with another
    image.

    ``force`` needs ADMIN. It cancels a copy in progress, and removes the image even if the file
    cannot be deleted. It removes an image immediately if that is already in DELETE, or is a backup
    that is unfinished or not yet reconciled after a restore of the zone.

    Raises:
        Failure: the caller lacks the right, the image is or may be in use, or no host can do the
            work; or, without ``force``, it is an unreconciled backup, or is locked and not waiting
            for an upload. The draft is unchanged then.
    """
    call = draft.call
    stored = call.load_authorized(Image, oid, Right.ADMIN if force else Right.MANAGE)
    if stored.is_backup:
        backups.check_unused(call, stored)
        hold = backups.hold(call, stored)
        if stored.read_only or (
            force and (hold or stored.state == State.DELETE or not stored.source)
        ):
            drop(draft, draft.edit(Image, oid))
        elif stored.state != State.DELETE:
            if hold:
                raise action_error(f"Cannot delete image. {hold}")
            _check_unlocked(stored, force=force)
            delete_backup(draft, draft.edit(Image, oid), force=force)
        return
    _check_unused(call, stored, force=force or uploads.waiting_order(call, stored) is not None)
    restore_guard.require_unused(call, stored)
    keeps_file = stored.read_only or _is_registered(call, stored) or _is_shared(call, stored)
    if keeps_file or (force and stored.state == State.DELETE):
        drop(draft, draft.edit(Image, oid))
    elif stored.state != State.DELETE:
        # Only the host that copies can cancel the copy.
        if copying := orders.load(call.reader, Image.KIND.root, oid):
            target = copying.target
        else:
            target = datastores.required_target(call, call.load(Datastore, stored.datastore_id))
        image = draft.edit(Image, oid)
        image.state = State.DELETE
        work = Remove(action="remove", path=image.source)
        if copying and (host := copying.order["work"].get("host")):
            work["host"] = host
        if image.cloning_id != NO_OID:
            original = call.view(Image, image.cloning_id)
            if original.backend.is_active_on_one_host:
                work["original"] = location(call, original)
        order(draft, image, target, work, _FORCED if force else "", staged=uploads.staged(copying))


def delete_backup(draft: Draft, image: Image, *, force: bool = False) -> None:
    """Order the deletion of a backup's files, and put its image in state DELETE.

    The caller must have checked that the backup is not in use.

    With ``force``, the image is removed even if the host fails to delete the files.
    """
    work = backups.deletion(draft.call, image, backups.chain(image))
    order(draft, image, backups.worker(draft.call, image), work, _FORCED if force else "")
    image.state = State.DELETE


def _check_unused(call: Call, image: Image, *, force: bool) -> None:
    """Refuse to delete an image that is in use, or that is locked unless ``force`` is set."""
    dependents.refuse(image, dependents.obstacle(call, image))
    if image.fs == SAVE_AS:
        raise action_error(
            "Cannot delete image. A disk is being saved to it. To cancel that:"
            f" onevm recover --failure {image.template.get('SAVED_VM_ID')}"
        )
    _check_unlocked(image, force=force)


def _check_unlocked(image: Image, *, force: bool) -> None:
    """Refuse to delete an image in a LOCKED state, unless ``force`` is set."""
    if image.is_locked and not force:
        raise internal_error("Image locked, use --force flag to remove the image.")


def finish(draft: Draft, open_order: OpenOrder, result: Result) -> None:
    """Apply a host's result to an image: make it ready, delete it, or put it in ERROR.

    Quotas are corrected to the real size, and a clone stops blocking its original. When an upload
    ends, the import of its file is ordered, or after a failure the file's deletion.
    """
    image = draft.edit(Image, open_order.oid)
    now = draft.call.now
    is_done = result["outcome"] == "done"
    reason = result.get("message") or result["outcome"]
    _end_cloning(draft, image)
    if image.state == State.DELETE:
        if is_done or open_order.purpose == _FORCED:
            drop(draft, image)
        else:
            image.fail(f"Error removing image from datastore: {reason}", now)
    elif uploads.is_waiting(open_order):
        _end_upload(draft, image, open_order, result)
    elif open_order.purpose == _DISCARDED:
        if is_done:
            uploads.resize(draft, image, 0)
    elif is_done:
        usage.refund(draft, image.uid, image.gid, image.usage())
        image.format = image.format or result.get("format", "raw")
        image.size = result.get("size_mb") or image.size
        image.modtime = now
        usage.charge(draft, image.uid, image.gid, image.usage(), check=False)
        image.make_ready()
    else:
        image.format = ""
        message = f"Error creating image in datastore: {reason}"
        image.fail_with_code(draft.call, ReasonCode.CREATION_FAILED, message)


def _end_upload(draft: Draft, image: Image, row: OpenOrder, result: Result) -> None:
    """Order the import of an uploaded file.

    If the upload failed or the disk does not fit, fails the image and orders the file's deletion.
    """
    staged = uploads.staged(row)
    reason = result.get("message", "")
    if result["outcome"] == "done":
        try:
            work = uploads.admit(draft, image, row, result["size_mb"])
        except Failure as failure:
            reason = f"The disk has {result['size_mb']} MB: {failure.reason}"
        else:
            order(draft, image, row.target, work, staged=staged)
            return
    image.fail(f"Error uploading image: {reason}", draft.call.now)
    discard = EndUpload(action="end-upload", staged=staged, work=None)
    order(draft, image, row.target, discard, _DISCARDED)


def _end_cloning(draft: Draft, image: Image) -> None:
    """Unlink a clone from its original, if it has one, and update the original's state."""
    if image.cloning_id != NO_OID:
        original = draft.edit(Image, image.cloning_id)
        image.cloning_id = NO_OID
        original.clones.discard(image.oid)
        original.update_state()


def drop(draft: Draft, image: Image) -> None:
    """Delete an image and its order from the database, and refund quotas. No file is deleted."""
    listed = draft.edit(Datastore, image.datastore_id).images
    if image.oid not in listed:  # a template that is deleted may name an image twice
        return
    listed.remove(image.oid)
    _end_cloning(draft, image)
    usage.refund(draft, image.uid, image.gid, image.usage())
    saved_tpms.delete(draft, image.oid)
    uefi_variables.delete(draft, image.oid)
    verbs.remove(draft, RESOURCE, image)
    draft.delete(orders.ROWS, orders.name(Image.KIND.root, image.oid))
    tasks.cancel(draft, tasks.Subject.IMAGE, image.oid)
