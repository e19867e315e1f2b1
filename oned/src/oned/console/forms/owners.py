"""Forms that move a user to another group or transfer ownership, each in a single API call."""

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from typing import Any, ClassVar

from oned.console.forms.base import ApiCall, Form
from oned.console.forms.fields import Field, Option, Refused, options_of
from oned.console.views.account import belongings, counted
from oned.model.access.callers import ONEADMIN
from oned.model.access.permissions import Right
from oned.model.accounts import services
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.failures import Failure, action_error
from oned.model.common import filters
from oned.model.common.resource import Resource
from oned.model.pools.objects import NO_OID, PoolObject
from oned.resources import handover

_AS_IT_IS = "same"
_ALONG = "along"
_STAY = "stay"
_COLLEAGUE = "colleague"
_SHARING = "The new group can use what was shared with the former one."


def _users(form: Form, only: filters.Wanted = filters.NONE) -> list[Option]:
    """Return options for the visible users that pass ``only``, without the service account."""
    return options_of(
        form.viewer,
        "one.userpool.info",
        only=only,
        without={"NAME": [services.NAME]},
        detail=lambda user: user.findtext("GNAME", ""),
        is_stored=True,
    )


def _groups(form: Form) -> list[Option]:
    """Return options for the groups that the user may see."""
    return options_of(form.viewer, "one.grouppool.info", is_stored=True)


def _ensure_option(options: list[Option], oid: int, name: str) -> list[Option]:
    """Insert an option for ``oid`` at the front of ``options`` if it is missing; return the list.

    This offers the current value even if it is deleted, or hidden from the user.
    """
    if all(it.value != str(oid) for it in options):
        options.insert(0, Option(str(oid), name))
    return options


class _NewOwner(Form):
    """Base of the forms that ask for a new owner and group."""

    def owner_fields(self, uid: int, name: str, gids: Collection[int], now: str) -> Iterator[Field]:
        """Yield the fields for the new owner and the new group.

        The new owner's primary group is proposed if it is among the options, unless they are
        already in all of the objects' groups.

        Args:
            uid: the current owner's ID.
            name: the current owner's name.
            gids: the objects' current groups.
            now: the label of the option that keeps the groups.
        """
        users = _ensure_option(_users(self), uid, name)
        owner = Field("OWNER", "Owner", default=str(uid), is_required=True, options=users)
        yield replace(owner, supplies=("user_id",))
        default = _AS_IT_IS
        groups = _groups(self)
        with suppress(Failure, ValueError):
            chosen = int(owner.read(self.typed.get("OWNER", owner.preset)))
            new_owner = self.viewer.call().load_authorized(User, chosen, Right.USE)
            if not new_owner.groups >= set(gids) and any(
                it.value == str(new_owner.gid) for it in groups
            ):
                default = str(new_owner.gid)
        groups.insert(0, Option(_AS_IT_IS, now, "unchanged"))
        yield Field(
            "GROUP",
            "Group",
            default=default,
            hint="Quotas of both the owner and the group apply.",
            is_required=True,
            options=groups,
            supplies=("group_id",),
            is_proposal=True,
        )

    def heir(self, uid: int) -> tuple[int, int]:
        """Return the chosen user and group IDs for ``chown``, with ``NO_OID`` for "unchanged".

        ``uid`` is the current owner.
        """
        gid = NO_OID if self.values["GROUP"] == _AS_IT_IS else self.number("GROUP")
        return NO_OID if self.number("OWNER") == uid else self.number("OWNER"), gid


class _ChangeOwner(_NewOwner):
    RESOURCE: ClassVar[Resource[Any]]
    TITLE = "Change owner"

    @cached_property
    def _target(self) -> PoolObject:
        """The object to change. Raises ``Failure`` unless the user may manage it."""
        call = self.viewer.call()
        target: PoolObject = call.load_authorized(
            self.RESOURCE.model, self.id, Right.MANAGE, lock=False
        )
        return target

    def fields(self) -> Iterator[Field]:
        """Ask for the object's new owner and group."""
        target = self._target
        return self.owner_fields(target.uid, target.uname, [target.gid], target.gname)

    def call(self) -> ApiCall:
        return ApiCall(f"one.{self.RESOURCE.noun}.chown", self.id, *self.heir(self._target.uid))

    def notes(self) -> list[str]:
        """Return a note if the new group can use the object."""
        _, gid = self.heir(self._target.uid)
        is_shared = gid not in (NO_OID, self._target.gid) and self._target.permissions.group(
            Right.USE
        )
        return ["It is shared with its group, so the new group can use it."] if is_shared else []


for _resource in handover.RESOURCES:
    if (_noun := _resource.noun) in ("vm", "image", "template", "vn", "secgroup", "backupjob"):
        type("ChangeOwner", (_ChangeOwner,), {"NAME": f"{_noun}-owner", "RESOURCE": _resource})


class _OfUser(Form):
    user: User
    objects: Sequence[handover.Owned]

    async def load(self) -> None:
        """Load the user that the form is about into ``self.user``, and their objects into
        ``objects``.

        Raises ``Failure`` unless the logged-in user may manage that user.
        """
        self.user = self.viewer.call().load_authorized(User, self.id, Right.MANAGE)
        self.objects = await belongings(self.viewer, self.id)

    def other_zones(self) -> list[str]:
        """Return a note that objects in other zones do not change; none outside a federation."""
        is_federated = self.viewer.services.membership.epoch is not None
        note = "Objects in other zones do not change. Transfer them in each zone."
        return [note] if is_federated else []


class TransferOwnership(_OfUser, _NewOwner):
    NAME = "user-transfer"
    TITLE = "Transfer ownership"

    def fields(self) -> Iterator[Field]:
        """Ask for the new owner and group. Raise ``Failure`` if the user owns nothing."""
        if not self.objects:
            raise action_error(f"The user {self.user.name} owns nothing in this zone")
        gids = {it.gid for it in self.objects}
        return self.owner_fields(self.id, self.user.name, gids, "Each object's own")

    @cached_property
    def _changing(self) -> tuple[Sequence[handover.Owned], Sequence[handover.Owned]]:
        """All objects that the transfer would change, and the first batch, which fits one call."""
        objects = handover.changing(self.objects, self.id, *self.heir(self.id))
        return objects, handover.first_part(objects)

    def call(self) -> ApiCall:
        """Build the call that transfers the user's objects, or their first batch if too many."""
        objects, part = self._changing
        return ApiCall("one.user.handover", self.id, *self.heir(self.id), len(part) < len(objects))

    def warning(self) -> str:
        """Return a warning if one call cannot transfer all objects, and otherwise ""."""
        objects, part = self._changing
        if len(part) == len(objects):
            return ""
        return (
            f"Only {len(part)} of these {len(objects)} objects can be transferred at once. Repeat"
            " the transfer for the rest. A quota may refuse a later part."
        )

    def notes(self) -> list[str]:
        """Return notes on the objects that will be transferred, or ask for a different choice."""
        objects, _ = self._changing
        if not objects:
            return [f"Choose another owner or group for {counted(self.objects)}."]
        notes = [f"This transfers {counted(objects)}. VMs keep running."]
        if self.values["GROUP"] != _AS_IT_IS:
            notes.append(_SHARING)
        return notes + self.other_zones()


class Move(_OfUser):
    NAME = "user-move"
    TITLE = "Change group"

    @cached_property
    def _in_group(self) -> list[handover.Owned]:
        """The user's objects that belong to their current primary group."""
        return [it for it in self.objects if it.gid == self.user.gid]

    def fields(self) -> Iterator[Field]:
        """Ask for the new primary group and, if supported, what to do with the user's objects."""
        user = self.user
        viewer = self.viewer
        yield Field(
            "GROUP",
            "Group",
            default=str(user.gid),
            is_required=True,
            options=_ensure_option(_groups(self), user.gid, user.gname),
            supplies=("group_id",),
        )
        if viewer.services.membership.is_slave or not self._in_group:
            return
        options = [
            Option(_ALONG, "Move them to the new group"),
            Option(_COLLEAGUE, f"Transfer them to another member of {user.gname}"),
            Option(_STAY, "Leave them as they are"),
        ]
        hint = f"{counted(self._in_group)} in {user.gname}."
        yield Field("OBJECTS", "Their objects", hint=hint, is_required=True, options=options)
        if self.typed.get("OBJECTS") == _COLLEAGUE:
            members = set(viewer.call().load(Group, user.gid).users) - {self.id}
            others = _users(self, {"ID": members})
            yield Field("OWNER", "Owner", is_required=True, options=others, supplies=("user_id",))

    def call(self) -> ApiCall:
        """Build ``one.user.chgrp``, or ``one.user.move`` if the objects move or change owner too.

        Raises ``Refused`` if objects would go to another member while the group stays the same.
        """
        if self.values.get("OBJECTS", _STAY) == _STAY:
            return ApiCall("one.user.chgrp", self.id, self.number("GROUP"))
        if self.values["OBJECTS"] == _COLLEAGUE and self.number("GROUP") == self.user.gid:
            raise Refused("GROUP", "Choose another group, or use Transfer ownership instead")
        return ApiCall("one.user.move", self.id, self.number("GROUP"), self.number("OWNER"))

    def warning(self) -> str:
        """Return a warning if the move makes the user an administrator, and otherwise ""."""
        is_promoted = self.number("GROUP") == ONEADMIN and ONEADMIN not in self.user.groups
        return "The members of oneadmin may do everything." if is_promoted else ""

    def notes(self) -> list[str]:
        """Return notes on how the move affects the user's memberships, objects and quotas."""
        user = self.user
        gid = self.number("GROUP")
        notes = []
        if gid == user.gid:
            return []
        if gid in user.groups:
            notes.append(f"They are in this group already, so they stay in {user.gname} too.")
        elif user.oid in self.viewer.call().load(Group, user.gid).admins:
            notes.append(f"They no longer administer {user.gname} afterwards.")
        choice = self.values.get("OBJECTS", _STAY)
        if self._in_group and choice == _STAY:
            notes.append(
                f"The quota of {user.gname} still counts {counted(self._in_group)}, until you"
                " choose Transfer ownership on the user's page."
            )
        if choice == _ALONG:
            notes.append(f"VMs keep running, and stay in their networks. {_SHARING}")
        return notes + self.other_zones()
