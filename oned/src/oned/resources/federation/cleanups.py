"""Removes the ACL rules and VDC members that refer to an object which a slave has deleted.

Only the master can change those rows, so the slave queues a *cleanup* and sends it later.
"""

from msgspec.structs import replace

from oned.model.access import rules
from oned.model.access.acl import ObjectType
from oned.model.audit import describing
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import wrong_parameter
from oned.model.federation import scopes
from oned.model.federation.scopes import CLEANUPS, Deleted
from oned.model.pools.objects import MODELS
from oned.resources.accounts.vdcs import methods as vdcs


def carry_out(call: Call, zone_id: int, deleted: Deleted) -> None:
    """In the master: delete the ACL rules and VDC members that refer to a zone's deleted object.

    This is idempotent. Raises ``Failure`` if the type is unknown or shared, or the ID is negative.
    """
    kind = next((it for it in MODELS if it == deleted.object_type), None)
    if kind is None or kind in scopes.SHARED or deleted.oid < 0:
        raise wrong_parameter(f"{deleted.object_type:x}/{deleted.oid} is no local object")
    call.audit_event = describing.by_leader("federation.cleanup")
    zone = replace(call.membership, zone_id=zone_id)
    with Draft(call) as draft:
        for rule in scopes.rules_naming(call.rules.rules, zone, ObjectType(kind), deleted.oid):
            draft.delete(rules.ROWS, rule.oid)
        vdcs.remove_member(draft, MODELS[kind].KIND, zone_id, deleted.oid)


def first(call: Call) -> Deleted | None:
    """Return this zone's first queued cleanup, or None if the queue is empty."""
    return next(iter(CLEANUPS.find(call.reader, limit=1)), None)


def close(call: Call, deleted: Deleted) -> None:
    """Remove a cleanup from this zone's queue."""
    with Draft(call) as draft:
        draft.delete(CLEANUPS, *deleted)
