"""Counts what users and groups use, and enforces their quotas."""

from collections.abc import Iterator

from oned.model.access.acl import ObjectType
from oned.model.access.callers import ONEADMIN
from oned.model.accounts.groups import Group
from oned.model.accounts.quotas import GROUPS, USERS, Holder, Need, Quotas, Usage
from oned.model.accounts.users import User
from oned.model.calls import wording
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, unauthorized
from oned.model.common import usage_rows
from oned.model.pools import objects
from oned.model.pools.objects import MODELS, NO_OID

__all__ = ["Usage", "charge", "move", "refund", "wait_for_quotas"]

_PLACES = {
    "VM": ObjectType.CLUSTER,
    "DATASTORE": ObjectType.DATASTORE,
    "NETWORK": ObjectType.NET,
    "IMAGE": ObjectType.IMAGE,
}
_COUNTED = {
    "CPU": "CPU",
    "RUNNING_CPU": "CPU",
    "MEMORY": "MEMORY",
    "RUNNING_MEMORY": "MEMORY",
    "SYSTEM_DISK_SIZE": "DISK/SIZE",
}
"""The attribute that each quota of VMs adds up, if it is one."""


def wait_for_quotas(call: Call) -> None:
    """Read the quota rows of the caller's user and group, only to trigger a conflict early.

    If another call's change of these rows is still being replicated, the read aborts the handler,
    which runs again afterwards. That is cheaper before the handler's costly work than after it.
    """
    for holder, oid in ((GROUPS, call.caller.gid), (USERS, call.caller.uid)):
        if oid != ONEADMIN:
            holder.table.body(call.reader, oid)


def charge(draft: Draft, uid: int, gid: int, usage: Usage, *, check: bool = True) -> None:
    """Add ``usage`` to a user's and a group's quotas. Negative amounts are never refused.

    Nothing is counted for oneadmin, its group, or an owner who was deleted.

    Raises:
        Failure: AUTHORIZATION, if ``check`` is set and a limit is exceeded. Nothing is added then.
    """
    if not any(usage.values()):
        return
    call = draft.call
    accounts = list(_accounts(draft, uid, gid, usage))
    if call.charges is not None:
        call.charges.append((uid, gid, usage))
    if check and max(usage.values()) > 0:
        for owner, holder, quotas in accounts:
            if need := quotas.exceeded(usage, holder.load_defaults(call.reader) or Quotas()):
                raise _over_quota(call, *owner, need)
    for _, _, quotas in accounts:
        quotas.add(usage)


def quota_name(call: Call, need: Need) -> str:
    """Return a quota's name for messages, such as "addresses in network public"."""
    model = MODELS[_PLACES[need.item]]
    place = model.load(call.reader, int(need.key)) if need.key.isdecimal() else None
    return wording.quota_name(need.item, place.name if place else need.key, need.metric)


def _over_quota(call: Call, word: str, oid: int, need: Need) -> Failure:
    """Build the failure for an exceeded quota of the user or group (``word``) with ID ``oid``."""
    uid = call.caller.uid
    limit = float(need.limit)
    whose = "your" if (word, oid) == (User.KIND.word, uid) else f"the {word}'s"
    name = quota_name(call, need)
    amount = wording.size(limit) if wording.is_size(need.metric) else f"{limit:.10g}"
    is_of_vms = need.item == "VM"
    return unauthorized(
        uid,
        f"{word} [{oid}] {need.refusal}",
        attribute=_COUNTED.get(need.metric, "") if is_of_vms else f"{need.item}_ID",
        reason=f"This would exceed {whose} quota for {name}, which is {amount}",
    )


def refund(draft: Draft, uid: int, gid: int, usage: Usage) -> None:
    """Subtract ``usage`` from a user's and a group's quotas in the draft."""
    charge(draft, uid, gid, {metric: -amount for metric, amount in usage.items()}, check=False)


def move(draft: Draft, usage: Usage, *, old: tuple[int, int], new: tuple[int, int]) -> None:
    """Move ``usage`` from the ``old`` (user ID, group ID) to the ``new`` one in the draft.

    Raise ``Failure`` if a new owner's limit is exceeded. An unchanged owner's limit is not checked.
    """
    (old_uid, new_uid), (old_gid, new_gid) = (
        (NO_OID, NO_OID) if before == after else (before, after)
        for before, after in zip(old, new, strict=True)
    )
    charge(draft, new_uid, new_gid, usage)
    refund(draft, old_uid, old_gid, usage)


def _accounts(
    draft: Draft, uid: int, gid: int, usage: Usage
) -> Iterator[tuple[tuple[str, int], Holder, Quotas]]:
    """Open the quotas of a user and a group for editing in the draft, and yield them.

    Each item is (("user" or "group", ID), holder, quotas). oneadmin and missing accounts are
    skipped.
    """
    for kind, holder, oid in ((User.KIND, USERS, uid), (Group.KIND, GROUPS, gid)):
        if oid not in (NO_OID, ONEADMIN) and objects.exists(draft.call.reader, kind, oid):
            yield (kind.word, oid), holder, usage_rows.edit(draft, holder, oid, usage)
