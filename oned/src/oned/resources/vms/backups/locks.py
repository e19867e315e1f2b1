"""Authorizes backups of locked objects: a lock protects a VM or a job, and so does a backup."""

from msgspec.structs import replace

from oned.model.access.permissions import BY_RESTORE, Right
from oned.model.calls.access import AccessCheck, needs
from oned.model.calls.call import Call
from oned.model.pools.objects import Header, Kind, PoolObject


def check(right: Right, target: PoolObject | Header, kind: Kind) -> AccessCheck:
    """Build the check of a right that ignores a user's lock, but not one by a zone's restore."""
    wanted = needs(right, target, kind)
    is_held = target.lock is not None and target.lock.request == BY_RESTORE
    return wanted if is_held else replace(wanted, blocked=False)


def load[T: PoolObject](call: Call, model: type[T], oid: int, right: Right) -> T:
    """Load an object, and raise ``Failure`` unless the caller passes ``check``."""
    found = call.load_authorized(model, oid, right, lock=False)
    call.authorize(check(right, found, model.KIND))
    return found
