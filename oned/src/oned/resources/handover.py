"""Finds what a user or group owns, and transfers all of a user's objects.

A transfer is one log entry, so that a refusal changes nothing.
"""

from collections.abc import Sequence
from functools import partial
from typing import Any, NamedTuple

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls import access, long_changes, wording
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, action_error
from oned.model.calls.registry import Parameter, Registry, Type, integer
from oned.model.calls.slices import OBJECT, QUERY, Steps
from oned.model.common import dependents, ownership
from oned.model.common.dependents import Dependency
from oned.model.common.resource import Resource
from oned.model.pools import search
from oned.model.pools.objects import NO_OID, PoolObject, path_in
from oned.model.tables import rows
from oned.model.tables.entry import Reader
from oned.model.vm_states import State
from oned.resources import documents
from oned.resources.accounts import memberships
from oned.resources.backups import job_methods as backup_jobs
from oned.resources.datastores import methods as datastores
from oned.resources.images import model as images
from oned.resources.markets.model import App, Marketplace
from oned.resources.networks import methods as networks
from oned.resources.secgroups import methods as secgroups
from oned.resources.templates import network_templates, vm_templates
from oned.resources.vmgroups import methods as vmgroups
from oned.resources.vms.definition import allocation as vms
from oned.resources.vms.model import Vm
from oned.resources.vrouters import methods as vrouters

SIZE_MAX = 512 * 1024
"""Bytes of the objects in one call. With its other rows, a VM's change is 2.6 times its size."""

RESOURCES: tuple[Resource[Any], ...] = tuple(
    module.RESOURCE
    for module in (
        *(vms, images, vm_templates, vrouters, networks, secgroups, vmgroups, backup_jobs),
        *(documents, network_templates, datastores),
    )
)
"""What a user can own in one zone. Marketplaces and their apps belong to the whole federation."""

_OWNED = "SELECT oid, gid, length(CAST(body AS BLOB)) FROM {} AND oid IN ({})"
_OWNERS = (
    (
        ObjectType.USER,
        "uid",
        (
            "User {oid} still owns {used}. Delete those, or use Transfer ownership on the"
            " user's page in the console, or run 'oneuser handover'."
        ),
    ),
    (
        ObjectType.GROUP,
        "gid",
        (
            "The group still owns {used}. Delete those, or give them to another group with chgrp,"
            " or with Change owner in the console."
        ),
    ),
)
_ENDING = tuple(it.value[1] for it in (State.SHUTDOWN, State.EPILOG, State.CLEANUP_DELETE))
"""The LCM states of a VM that is being terminated."""
_NAMED_OWNERS = {"DISK": "IMAGE", "NIC": "NETWORK", "NIC_ALIAS": "NETWORK"}


class Owned(NamedTuple):
    """An object that a user owns, with its group and the size of its body in bytes."""

    resource: Resource[Any]
    oid: int
    gid: int
    size: int


def register(registry: Registry) -> None:
    """Register the API methods ``one.user.handover`` and ``one.user.move``."""
    rights = ("MANAGE USER", "MANAGE GROUP")
    registry.write(
        "one.user.handover",
        long_changes.method(_transfer),
        *(integer("id"), integer("user_id"), integer("group_id")),
        Parameter("in_parts", Type.BOOLEAN, default=False),
        rights=rights[:1],
        summary="Give all of a user's objects in this zone to another user or group, as chown"
        " does; with in_parts, as many as one change holds (not in OpenNebula)",
    )
    registry.write(
        "one.user.move",
        long_changes.method(_move),
        *(integer("id"), integer("group_id"), integer("user_id")),
        at_master=True,
        prepare=_refuse_in_slave,
        rights=rights,
        summary="Change a user's primary group. Their objects in the former one move too, or"
        " stay in it and go to user_id unless that is -1 (not in OpenNebula)",
    )


def owned(call: Call, uid: int) -> Steps[list[Owned]]:
    """List a user's objects, without DONE VMs: those keep their owner for the accounting."""
    objects: list[Owned] = []
    # VMs come last, so that their backups and jobs have moved before them.
    for resource in sorted(RESOURCES, key=lambda each: each is vms.RESOURCE):
        objects += (more := _of_kind(call.reader, resource, uid))
        yield QUERY * (1 + len(more))
    return objects


def _of_kind(reader: Reader, resource: Resource[Any], uid: int) -> list[Owned]:
    """Return a user's objects of one resource, ordered by ID.

    The query does not wait for uncommitted changes, so it misses objects that they create.
    """
    sql = _OWNED.format(resource.kind.live_rows, resource.kind.ids_where("uid = ?", is_live=True))
    owned_rows: Any = reader.rows(*rows.loose(resource.kind.table, f"{sql} ORDER BY oid")(uid))
    return [Owned(resource, *row) for row in owned_rows]


def _staying(model: type[PoolObject], column: str, call: Call, owner: PoolObject) -> set[int]:
    """Return the IDs of the objects with ``owner`` in ``column``, except those being deleted."""
    kind = model.KIND
    lasting = f" AND lcm_state NOT IN {_ENDING}" if model is Vm else ""
    owned = kind.ids_where(f"{column} = ?", is_live=True)
    sql = f"SELECT oid FROM {kind.live_rows} AND oid IN ({owned}){lasting} ORDER BY oid LIMIT ?"  # noqa: S608
    owned_rows = call.reader.rows(*rows.loose(kind.table, sql)(owner.oid, dependents.LIMIT))
    ids = {int(oid or 0) for (oid,) in owned_rows}
    if model is images.Image and ids:
        deleted = search.matching(
            call.reader,
            images.Image,
            path_in(kind.type, "STATE").written(images.State.DELETE.value),
            lambda image: image.state == images.State.DELETE,
            among=ids,
            form=rows.loose,
        )
        return ids - {image.oid for image in deleted}
    return ids


dependents.declare(
    *(
        # The apps of a public marketplace come and go with it, so they prevent nothing.
        Dependency(model, on, partial(_staying, model, column), "" if model is App else refusal)
        for model in (*(resource.model for resource in RESOURCES), Marketplace, App)
        for on, column, refusal in _OWNERS
    )
)


def first_part(objects: Sequence[Owned]) -> Sequence[Owned]:
    """Return the leading objects that together fit in ``SIZE_MAX`` bytes.

    The first object is included even if it is larger.
    """
    size = 0
    for count, owned_object in enumerate(objects):
        if (size := size + owned_object.size) > SIZE_MAX and count:
            return objects[:count]
    return objects


def changing(objects: Sequence[Owned], owner: int, uid: int, gid: int) -> list[Owned]:
    """Return the ``objects`` that a transfer to user ``uid`` and group ``gid`` would change.

    ``owner`` is their current owner. ``NO_OID`` as ``uid`` or ``gid`` keeps the owner or group.
    """
    return [it for it in objects if uid not in (NO_OID, owner) or gid not in (NO_OID, it.gid)]


def _transfer(call: Call, oid: int, uid: int, gid: int, in_parts: bool) -> Steps[None]:
    """Handle ``one.user.handover``: give user ``oid``'s objects to ``uid`` and ``gid``.

    A negative ``uid`` keeps the owner, and a negative ``gid`` keeps the group. Refuses if the
    objects do not fit in one log entry. With ``in_parts``, those that fit are transferred instead,
    and a warning counts the rest.
    """
    user = call.load_authorized(User, oid, Right.MANAGE)
    draft = Draft(call)
    uid = max(uid, NO_OID)
    gid = max(gid, NO_OID)
    _check_heir(call, uid, gid)
    objects = changing((yield from owned(call, oid)), oid, uid, gid)
    part = first_part(objects) if in_parts else objects
    if left := len(objects) - len(part):
        call.warn(f"{left} objects are left. Repeat the call to transfer them.")
    yield from _give(draft, user, part, uid, gid)
    yield from draft.commit_in_steps()


def _move(call: Call, oid: int, gid: int, uid: int, *, prepared: str = "") -> Steps[None]:
    """Handle ``one.user.move``: make ``gid`` the primary group of user ``oid``.

    The user's objects in the former group move to the new one. If ``uid`` names another user, they
    stay in the former group and go to that user instead.

    Nothing is transferred if ``gid`` is the primary group already. ``prepared`` is unused.
    """
    del prepared
    former = call.load(User, oid)
    draft = Draft(call)
    memberships.change_primary(draft, oid, gid)
    new_owner = (NO_OID, gid) if uid < 0 or uid == oid else (uid, NO_OID)
    _check_heir(call, *new_owner)
    if former.gid != gid:
        objects = [it for it in (yield from owned(call, oid)) if it.gid == former.gid]
        yield from _give(draft, former, objects, *new_owner)
    elif new_owner[0] != NO_OID:  # A repeated call must not transfer the objects of the new group.
        call.warn("The user has this group already, so no object was transferred.")
    yield from draft.commit_in_steps()


def _refuse_in_slave(_call: Call, *_arguments: int) -> str:
    """Always raise: a federation's slave zone cannot serve ``one.user.move``."""
    raise action_error(
        "A slave zone cannot change a user and its own objects together. Use one.user.chgrp and"
        " one.user.handover"
    )


def _check_heir(call: Call, uid: int, gid: int) -> None:
    """Refuse a new owner or group that does not exist, even if there is nothing to transfer."""
    for model, oid in ((User, uid), (Group, gid)):
        if oid != NO_OID:
            call.view(model, oid)


def _give(draft: Draft, user: User, objects: Sequence[Owned], uid: int, gid: int) -> Steps[None]:
    """Change the owner and group of ``user``'s ``objects`` in the draft.

    Refuses if they do not fit in one log entry, or if one cannot be transferred. Warns of VM
    templates that still look up an image or network by the former owner.
    """
    call = draft.call
    if len(first_part(objects)) < len(objects):
        text = f"{len(objects)} objects are too many to transfer at once"
        raise action_error(
            f"Nothing was changed: {text}. Use one.user.handover with in_parts",
            reason=f"{text}. Use Transfer ownership first, which works in parts",
        )
    for resource, oid, _, size in objects:
        try:
            transferred = ownership.set_owner(draft, resource, oid, uid, gid)
        except Failure as failure:
            raise _about(call, call.view(resource.model, oid), failure) from None
        if (
            resource is vm_templates.RESOURCE
            and transferred.uid != user.oid
            and _names(transferred, user)
        ):
            call.warn(
                f"Template {transferred.name} finds an image or network by its former owner,"
                f" {user.name}. Edit it to name {transferred.uname}."
            )
        yield 4 * OBJECT + 2 * size


def _names(template: PoolObject, user: User) -> bool:
    """Return True if a disk or NIC of a VM template names ``user`` as its image's or network's
    owner.

    Disks and NICs that give the ID of the image or network do not count.
    """
    return any(
        vector.get(f"{item}_UNAME") == user.name or vector.get(f"{item}_UID") == str(user.oid)
        for name, item in _NAMED_OWNERS.items()
        for vector in template.template.vectors(name)
        if not vector.get(f"{item}_ID")
    )


def _about(call: Call, found: PoolObject, failure: Failure) -> Failure:
    """Return a copy of ``failure`` that says which object could not be transferred.

    Only callers who may use the object get its name; others get its ID.
    """
    is_visible = call.may(access.needs(Right.USE, found, found.KIND, lock=False))
    name = found.name if is_visible else found.oid
    return Failure(
        failure.code,
        f"Nothing was changed because of {found.KIND.word} [{found.oid}]: {failure.text}",
        kind=failure.kind,
        reason=f"{wording.noun(found.KIND.word)} {name} cannot be transferred. {failure.reason}",
    )
