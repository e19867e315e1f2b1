"""The Share form, which shares an object together with its dependencies.

A *dependency* is an object that users also need access to, such as a template's image. A *closed
network* (a private one) cannot be used through rules for its cluster, such as those of VDCs.
"""

from collections.abc import Iterator
from functools import cached_property
from typing import ClassVar

from oned.console import audience
from oned.console.audience import Access
from oned.console.forms import dependencies
from oned.console.forms.base import ApiCall, Form, Send
from oned.console.forms.fields import Field, Option
from oned.model.access.acl import ALL, GROUP
from oned.model.access.callers import ONEADMIN
from oned.model.access.permissions import KEEP, Right
from oned.model.calls import access
from oned.model.common.verbs import APPEND
from oned.model.pools.objects import PoolObject
from oned.resources.images.model import Image
from oned.resources.networks.attributes import EXPLICIT_ACCESS
from oned.resources.networks.model import Network
from oned.resources.secgroups.model import SecurityGroup
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vmgroups.model import VmGroup
from oned.template import types
from oned.transactions.fair_scheduling import pause

NOBODY = "nobody"
OWN_GROUP = "group"
VDCS = "vdcs"
EVERYBODY = "everybody"
_NOUNS: dict[type[PoolObject], str] = {
    Image: "image",
    VmTemplate: "template",
    Network: "vn",
    SecurityGroup: "secgroup",
    VmGroup: "vmgroup",
}


def chmod(
    model: type[PoolObject], oid: int, *, group: bool | None = None, others: bool | None = None
) -> ApiCall:
    """Build the API call that changes an object's USE permission for its group and for others.

    For ``group`` and ``others``, True grants USE, False revokes it, and None changes nothing.
    Revoking also removes MANAGE, with which USE could be granted again.
    """
    bits = {None: (KEEP, KEEP, KEEP), True: (1, KEEP, KEEP), False: (0, 0, KEEP)}
    return ApiCall(f"one.{_NOUNS[model]}.chmod", oid, *bits[None], *bits[group], *bits[others])


def _key(found: PoolObject) -> str:
    """Return the key that identifies an object within the form, such as "image-7"."""
    return f"{_NOUNS[type(found)]}-{found.oid}"


def _label(found: PoolObject) -> str:
    """Return an object's kind and name for a sentence, such as "image ubuntu"."""
    return f"{dependencies.noun(found)} {found.name}"


class _Share(Form):
    """Shares an object. One choice sets its permissions, and closes or opens a network."""

    MODEL: ClassVar[type[PoolObject]]
    TITLE = "Share"

    _needs: dependencies.Dependencies
    _audiences: dict[str, audience.Audience]

    @cached_property
    def _target(self) -> PoolObject:
        """The object to share. Raises ``Failure`` unless the user may manage it."""
        return self.viewer.call().load_authorized(self.MODEL, self.id, Right.MANAGE, lock=False)

    @cached_property
    def _can_close(self) -> bool:
        """Whether the object is a network that can be closed, which a reservation cannot."""
        return isinstance(self._target, Network) and not self._target.is_reservation

    def _admitted_by_rules(self, *, is_private: bool) -> set[int]:
        """Return the selectors that could use the object through ACL rules, ignoring its
        permissions.

        ``is_private`` says whether to treat the object as closed. Its owner and administrators are
        left out.
        """
        unshared = Access(group=False, everybody=False, is_private=is_private)
        return set(audience.of(self.viewer.call(), self._target, unshared))

    @cached_property
    def _groups(self) -> set[int]:
        """The selectors of all groups except oneadmin."""
        return audience.all_groups(self.viewer.call())

    def _is_usable(self, needed: PoolObject, by: set[int]) -> bool:
        """Return True if all the selectors in ``by`` may already use the dependency ``needed``."""
        users = self._audiences[_key(needed)]
        if ALL in by and isinstance(needed, Network) and not needed.is_private:
            by = self._groups  # The default VDC takes in future groups too.
        return ALL in users or by - {GROUP | ONEADMIN} <= users.keys()

    async def load(self) -> None:
        """Find and remember the object's dependencies, and who may use each of them."""
        self._needs = await dependencies.of(self.viewer.call(), self._target)
        self._audiences = {}
        for dependency in self._needs.objects:  # Each takes a pass over all rules.
            self._audiences[_key(dependency)] = audience.of(self.viewer.call(), dependency)
            await pause()

    @cached_property
    def _present(self) -> str:
        """The choice that describes the current sharing: NOBODY, OWN_GROUP, VDCS or EVERYBODY."""
        now = Access.of(self._target)
        if now.everybody:
            return EVERYBODY
        is_open = self._can_close and not now.is_private
        if is_open and self._admitted_by_rules(is_private=False) != self._admitted_by_rules(
            is_private=True
        ):
            return VDCS
        return OWN_GROUP if now.group else NOBODY

    def fields(self) -> Iterator[Field]:
        """Ask who may use the object, and which of its dependencies to share too."""
        target = self._target
        is_ruled = self._admitted_by_rules(is_private=self._can_close or target.is_private)
        options = [
            Option(NOBODY, "Only those whom a rule allows" if is_ruled else "Nobody else"),
            Option(OWN_GROUP, f"The group {target.gname}"),
            *([Option(VDCS, "The groups whose VDC includes it")] if self._can_close else []),
            Option(EVERYBODY, "Everybody"),
        ]
        kind = types.Choice(*(option.value for option in options))
        yield Field(
            "USERS", "Who may use it", kind, self._present, is_required=True, options=options
        )
        if offered := self._offered:
            is_opened = self._present != EVERYBODY and self.typed.get("USERS") == EVERYBODY
            yield Field(
                "ALSO",
                "Also share what it needs",
                default=",".join(self._preselected())
                if is_opened or self._present == NOBODY
                else "",
                hint="These are shared with the same users, in addition to their present ones.",
                options=[
                    Option(
                        key, dependencies.label(dependency, offered.values()), _detail(dependency)
                    )
                    for key, dependency in offered.items()
                ],
                control="several",
                is_proposal=True,
            )

    def _preselected(self) -> Iterator[str]:
        """Yield the keys of the dependencies that are ticked by default.

        These are non-persistent images, and security groups that the object names itself. Sharing a
        network or a persistent image would let others change more than their own copy.
        """
        groups = dependencies.own_groups(self.viewer.call(), self._target)
        for key, dependency in self._offered.items():
            is_copied = isinstance(dependency, Image) and not dependency.persistent
            if is_copied or (isinstance(dependency, SecurityGroup) and dependency.oid in groups):
                yield key

    @cached_property
    def _offered(self) -> dict[str, PoolObject]:
        """The dependencies that the user may share, and that not everybody can use yet."""
        call = self.viewer.call()
        return {
            _key(dependency): dependency
            for dependency in self._needs.objects
            if not self._is_usable(dependency, {ALL})
            and call.may(access.needs(Right.MANAGE, dependency, dependency.KIND))
        }

    @cached_property
    def _wanted(self) -> Access:
        """The access settings that the object will have with the user's choice."""
        now = Access.of(self._target)
        choice = self.values["USERS"]
        if "USERS" not in self.changed:
            return now
        if choice == VDCS:
            return Access(now.group, everybody=False, is_private=False)
        is_private = now.is_private or (self._can_close and choice != EVERYBODY)
        return Access(choice != NOBODY, choice == EVERYBODY, is_private)

    @cached_property
    def _lacking(self) -> list[PoolObject]:
        """The dependencies that the chosen users cannot use yet."""
        choice = self.values["USERS"]
        chosen = {NOBODY: set(), OWN_GROUP: {GROUP | self._target.gid}, EVERYBODY: {ALL}}
        wanted = chosen[choice] if choice in chosen else self._admitted_by_rules(is_private=False)
        return [
            dependency
            for dependency in self._needs.objects
            if not self._is_usable(dependency, wanted)
        ]

    def _can_share(self, needed: PoolObject) -> bool:
        """Return True if the user can share this dependency with the chosen users.

        For a group, the dependency must belong to that group, since permissions can name no other.
        """
        is_for_group = self.values["USERS"] == OWN_GROUP
        return _key(needed) in self._offered and (
            needed.gid == self._target.gid or not is_for_group
        )

    @cached_property
    def _added(self) -> list[PoolObject]:
        """The dependencies that will be shared too: ticked, still needed, and shareable."""
        ticked = self.values.get("ALSO", "").split(",")
        return [
            dependency
            for dependency in self._lacking
            if _key(dependency) in ticked and self._can_share(dependency)
        ]

    def _obstacles(self) -> Iterator[str]:
        """Yield a note for each dependency that will stay unusable, and for bad references.

        Bad references are not reported if the object is to be shared with nobody.
        """
        for dependency in self._lacking:
            if dependency in self._added:
                continue
            if self._can_share(dependency):
                advice = "Share that too"
            elif _key(dependency) in self._offered:
                advice = f"Give that to the group {self._target.gname}, or share it with everybody"
            else:
                advice = "Ask its owner to share it"
            yield f"It needs the {_label(dependency)}, which not all of them may use. {advice}."
        if self.values["USERS"] != NOBODY:
            yield from self._needs.problems

    def _still_shared(self) -> Iterator[str]:
        """Yield a note for each image dependency that stays shared more widely than the object.

        Only images that the user may manage are named.
        """
        call = self.viewer.call()
        wanted = self._wanted
        for dependency in () if wanted.everybody else self._needs.objects:
            now = Access.of(dependency)
            is_wider = now.everybody or (now.group and not wanted.group)
            is_own = isinstance(dependency, Image) and call.may(
                access.needs(Right.MANAGE, dependency, dependency.KIND)
            )
            if is_wider and is_own:
                users = "everybody" if now.everybody else f"the group {dependency.gname}"
                yield (
                    f"The {_label(dependency)} and its data stay shared with {users}."
                    " To change that, choose Share on the image's page."
                )

    def notes(self) -> list[str]:
        """Return notes on who can use the object afterwards, and on its dependencies."""
        phrases = audience.describe(self.viewer.call(), self._target, self._wanted)
        always = f"its owner {self._target.uname} and the zone's administrators"
        users = f"It can be used by {'; '.join(phrases)}."
        notes = [users if phrases else f"Only {always} can use it."]
        if self._wanted.is_private and not self._target.is_private:
            notes.append("VMs that are in this network keep their addresses.")
        if self._added and self.values["USERS"] == VDCS:
            notes.append("The objects that you share with it become usable by everybody.")
        return [*notes, *self._still_shared(), *self._obstacles()]

    def call(self) -> ApiCall:
        """Build the ``chmod`` call for the object itself. ``follow_up`` makes the other changes."""
        now = Access.of(self._target)
        wanted = self._wanted
        group = None if wanted.group == now.group else wanted.group
        others = None if wanted.everybody == now.everybody else wanted.everybody
        return chmod(self.MODEL, self.id, group=group, others=others)

    async def follow_up(self, answer: int, send: Send) -> list[str]:
        """After the ``chmod`` of the object ``answer``, make the remaining API calls with ``send``.

        They close or open a network if needed, and share the ticked dependencies: with the group if
        that was chosen, and otherwise with everybody. Returns notes on the dependencies that remain
        unusable.
        """
        if not hasattr(self, "_needs"):  # A repeated submit that found its receipt has not loaded.
            await self.load()
        notes = list(self._obstacles())
        is_for_group = self.values["USERS"] == OWN_GROUP
        # The chmod closes a network that it leaves to its group alone.
        is_opened = "USERS" in self.changed and self.values["USERS"] == VDCS
        if self._can_close and (is_opened or self._wanted.is_private != self._target.is_private):
            text = f"{EXPLICIT_ACCESS} = {types.BOOLEAN.format(self._wanted.is_private)}"
            await send(ApiCall("one.vn.update", answer, text, APPEND))
        for dependency in self._added:
            await send(
                chmod(type(dependency), dependency.oid, group=True, others=not is_for_group or None)
            )
        return notes


def _detail(found: PoolObject) -> str:
    """Return a dependency's secondary text: its kind, or a caution for a persistent image."""
    is_written = isinstance(found, Image) and found.persistent
    return (
        "persistent image: their VM would write to it" if is_written else dependencies.noun(found)
    )


for _model in (Image, VmTemplate, Network, SecurityGroup):
    type("Share", (_Share,), {"NAME": f"{_NOUNS[_model]}-share", "MODEL": _model})
