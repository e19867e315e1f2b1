"""Deletes, reverts to or flattens the snapshots of an image that no VM uses.

Each ``one.image.snapshot*`` method locks the image, and stores an order for a storage host.

To *flatten* is to revert to a snapshot, and then to delete (purge) all snapshots.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from oned.agent.protocol import Result
from oned.agent.protocol.disks import ChangeImage
from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, dated
from oned.model.calls.registry import Registry, integer
from oned.model.common import usage, verbs
from oned.model.tables.orders import OpenOrder, Target
from oned.resources import datastores
from oned.resources.datastores import Datastore
from oned.resources.images import disks, files, restore_guard
from oned.resources.images.model import Image, State
from oned.resources.images.snapshot_tree import NONE

_DELETE, _REVERT, _FLATTEN, _PURGE = PURPOSES = ("delete", "revert", "flatten", "purge")
"""The purposes of the orders. To flatten is to revert, and then to purge all snapshots."""


def register(registry: Registry) -> None:
    for purpose, summary in (
        (_DELETE, "Delete a snapshot of an image"),
        (_REVERT, "Give an image the content of one of its snapshots"),
        (_FLATTEN, "Revert an image to a snapshot, and delete all its snapshots"),
    ):
        registry.write(
            f"one.image.snapshot{purpose}",
            partial(_begin, purpose),
            *(integer("id"), integer("snapshot_id")),
            rights=verbs.needed(Right.MANAGE, Image.KIND),
            summary=summary,
        )


@contextmanager
def recounted(draft: Draft, oid: int, *, check: bool = False) -> Iterator[Image]:
    """Yield an image to edit, then charge or refund its owner for the change in size.

    Only with ``check`` is an exceeded quota refused.
    """
    image = draft.edit(Image, oid)
    before = image.usage()
    yield image
    difference = {
        key: amount - before[key] for key, amount in image.usage().items() if amount != before[key]
    }
    usage.charge(draft, image.uid, image.gid, difference, check=check)


def _begin(purpose: str, call: Call, oid: int, snapshot_id: int) -> int:
    """Lock a READY image, order the snapshot operation ``purpose``, and return ``oid``.

    ``purpose`` is "delete", "revert" or "flatten". For the last two, the image's size and quota
    usage grow to the snapshot's size, if that is larger.
    """
    image = call.load_authorized(Image, oid, Right.MANAGE)
    if image.state != State.READY:
        verb = "revert to" if purpose == _REVERT else purpose
        raise action_error(f"Cannot {verb} snapshot in state {image.state_name}")
    if snapshot_id not in image.snapshots.ids:
        raise action_error("Snapshot does not exist", attribute="SNAPSHOT_ID")
    restore_guard.require_unused(call, image)
    target = datastores.required_target(call, call.load(Datastore, image.datastore_id))
    with Draft(call) as draft, recounted(draft, oid, check=purpose == _REVERT) as image:
        image.state = State.LOCKED
        image.target_snapshot = snapshot_id
        if purpose != _DELETE:  # reserved until the host has reported the size
            image.size = max(image.size, image.snapshots.get(snapshot_id).size)
        _order(draft, image, target, purpose, [snapshot_id])
    return oid


def finish(draft: Draft, sent: OpenOrder, result: Result) -> None:
    """Apply a host's result to the image's snapshots, size and quotas, and unlock the image.

    A failure is noted in ERROR. After the revert of a flatten, the image stays locked, and the
    deletion of all snapshots is ordered.
    """
    is_done = result["outcome"] == "done"
    with recounted(draft, sent.oid) as image:
        tree = image.snapshots
        number = image.target_snapshot
        image.size = result.get("size_mb", image.size)
        if sent.purpose in (_DELETE, _PURGE):
            left = [] if is_done else result.get("details", {}).get("snapshots", tree.ids)
            for snapshot_id in sent.order["work"]["snapshots"]:
                if snapshot_id not in left:
                    image.snapshots = image.snapshots.remove(snapshot_id)
        elif is_done:
            image.snapshots = tree.activate(number)
            image.size = tree.get(number).size
            image.modtime = draft.call.now
    if is_done and sent.purpose == _FLATTEN:
        _order(draft, image, sent.target, _PURGE, tree.ids)
        return
    image.target_snapshot = NONE
    image.make_ready()
    if not is_done:
        problem = f"Error in the {sent.purpose} of snapshot {number}: {result['message']}"
        image.template.set("ERROR", dated(problem, draft.call.now))


def _order(draft: Draft, image: Image, target: Target, purpose: str, numbers: list[int]) -> None:
    """Order ``target`` to delete the image's snapshots ``numbers``, or to revert to the only one.

    The purposes "delete" and "purge" delete; "revert" and "flatten" revert.
    """
    work = ChangeImage(
        action="delete-image-snapshots" if purpose in (_DELETE, _PURGE) else "revert-image",
        image=disks.location(draft.call, image),
        format=image.format,
        snapshots=numbers,
    )
    files.order(draft, image, target, work, purpose)
