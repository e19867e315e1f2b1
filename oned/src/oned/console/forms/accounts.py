"""Console forms for users and groups: accounts, SSH keys, passwords, quotas and cost.

``self.id`` is the user or group to act on.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any, ClassVar

from oned.api.logins.login_queue import TooManyGuesses
from oned.base.advice import Advice, here
from oned.console.forms import user_schedules
from oned.console.forms.base import ApiCall, Form
from oned.console.forms.common import name_field
from oned.console.forms.fields import Field, Refused, options_of
from oned.model.access.callers import ONEADMIN, USERS_GROUP
from oned.model.access.permissions import Right
from oned.model.accounts import quotas, services
from oned.model.accounts.users import CORE_DRIVER, User
from oned.model.calls import wording
from oned.model.calls.failures import action_error
from oned.model.common.verbs import APPEND
from oned.resources.accounts.credential_rules import require_lasting_session
from oned.template import Template, Vector, ssh_keys, types

_OWN_COPY = Advice(
    "The servers' commands need this password too. Change it in one_auth on each server at the same"
    " time.",
    kubernetes="The operator needs this password too. Change it in the Secret {zone}-auth, or that"
    " of spec.credentialsSecretRef, at the same time.",
    local="The commands need this password too. Change it in {directory}/one_auth at the same"
    " time.",
)

_ADMINISTRATORS = "The members of oneadmin may do everything."
_KEY = "SSH_PUBLIC_KEY"
_MANAGED = "VM_MANAGE_OPERATIONS"
_BACKUPS = ("backup", "restore")
_UNLIMITED = "unlimited"
_BASIC = ("VMS", "CPU", "MEMORY", "SYSTEM_DISK_SIZE")


class SshKey(Form):
    NAME = "user-ssh-key"
    TITLE = "Set SSH key"

    def fields(self) -> Iterator[Field]:
        """Ask for the user's public SSH keys, prefilled with the current ones."""
        current_keys = (
            self.viewer.document("one.user.info", self.id).findtext(f"TEMPLATE/{_KEY}") or ""
        )
        hint = "One on each line, as in ~/.ssh/id_ed25519.pub. VMs that exist keep the old ones."
        yield Field(_KEY, "Public keys", ssh_keys.Keys(), current_keys, hint, control="lines")

    def call(self) -> ApiCall:
        """Build the call that replaces SSH_PUBLIC_KEY in the user's template."""
        template = Template()
        template.set(_KEY, self.values[_KEY])
        return ApiCall("one.user.update", self.id, template.to_text(), APPEND)


class _WithPassword(Form):
    REHEARSES = False

    def password_fields(self, label: str) -> Iterator[Field]:
        """Yield the fields for a new password and its confirmation."""
        yield Field("PASSWORD", label, is_required=True, control="password")
        yield Field("REPEATED", "Repeat it", is_required=True, control="password")

    def password(self) -> str:
        """Return the new password. Raise ``Refused`` if its confirmation differs."""
        if self.values["PASSWORD"] != self.values["REPEATED"]:
            raise Refused("REPEATED", "The two passwords differ")
        return self.values["PASSWORD"]


class Password(_WithPassword):
    NAME = "user-password"
    TITLE = "Change password"

    _fault = ""

    async def load(self) -> None:
        """Verify the current password, if one was entered. A wrong one is a failed login."""
        if current := self.typed.get("CURRENT"):
            try:
                is_right = await self.viewer.has_password(current)
                self._fault = "" if is_right else "This password is wrong"
            except TooManyGuesses as error:
                self._fault = str(error)

    def fields(self) -> Iterator[Field]:
        """Ask for a new password, and for the current one if users change their own.

        Raises ``Failure`` if the user's authentication driver is not ``core``, or the login's token
        may not change the password.
        """
        require_lasting_session(self.viewer.call(), self.id, "password")
        driver = self.viewer.document("one.user.info", self.id).findtext("AUTH_DRIVER")
        if driver != CORE_DRIVER:
            raise action_error(f"This user logs in through {driver}, so the password is not here")
        if self.id == self.viewer.uid:
            yield Field("CURRENT", "Current password", is_required=True, control="password")
        yield from self.password_fields("New password")

    def call(self) -> ApiCall:
        """Build the ``one.user.passwd`` call.

        Raises ``Refused`` if the new password differs from its confirmation, or if ``load`` has not
        accepted the current one.
        """
        password = self.password()
        if self._fault:
            raise Refused("CURRENT", self._fault)
        return ApiCall("one.user.passwd", self.id, password)

    def notes(self) -> list[str]:
        """Say that logins and tokens end, and where oneadmin's password must change too."""
        is_own = self.id == self.viewer.uid
        notes = [
            "This ends your logins and deletes your tokens. Log in again afterwards."
            if is_own
            else "This ends the user's logins, and deletes their tokens."
        ]
        if self.id == ONEADMIN:
            notes.append(_OWN_COPY.fit(here()))
        return notes


class NewUser(_WithPassword):
    NAME = "user-create"
    TITLE = "Add user"

    def fields(self) -> Iterator[Field]:
        """Ask for the new user's name, password and group."""
        yield replace(name_field(), supplies=("username",))
        yield from self.password_fields("Password")
        caller = self.viewer.caller
        groups = options_of(self.viewer, "one.grouppool.info")
        default = str(USERS_GROUP if caller.is_admin else caller.gid)
        hint = _ADMINISTRATORS if caller.is_admin else ""
        yield Field(
            "GROUP",
            "Group",
            default=default,
            hint=hint,
            is_required=True,
            options=groups,
            supplies=("group_ids",),
        )

    def call(self) -> ApiCall:
        """Build the call that creates a user with password authentication."""
        name = self.values["NAME"]
        groups = (self.number("GROUP"),)
        return ApiCall("one.user.allocate", name, self.password(), CORE_DRIVER, groups)


class EnableUser(Form):
    NAME = "user-enable"
    TITLE = "Enable"

    def call(self) -> ApiCall:
        """Build the call that enables the user.

        In the subclass ``DisableUser``, it disables them.
        """
        return ApiCall("one.user.enable", self.id, self.NAME == EnableUser.NAME)


class DisableUser(EnableUser):
    NAME = "user-disable"
    TITLE = "Disable"
    WARNING = (
        "The user is logged out, and can no longer log in. Their tokens are deleted for good. Their"
        " VMs keep running. Their backup jobs stop, and so do the backups and other actions that"
        " they have scheduled, on any VM."
    )

    async def forecast(self, _call: ApiCall) -> list[str]:
        """Return notes that name the schedules that would stop."""
        return await user_schedules.describe(self.viewer, self.id)


class DeleteUser(Form):
    NAME = "user-delete"
    TITLE = "Delete"
    WARNING = "This deletes the user for good, and stops what they have scheduled."

    async def load(self) -> None:
        """Raise ``Failure`` without the ADMIN right, or for the account of Sunstone and OneFlow."""
        user = self.viewer.call().load_authorized(User, self.id, Right.ADMIN)
        if user.name == services.NAME:
            raise action_error(f"Sunstone and OneFlow log in as {user.name}, so keep this user")

    def call(self) -> ApiCall:
        return ApiCall("one.user.delete", self.id)

    async def forecast(self, _call: ApiCall) -> list[str]:
        """Return notes that name the schedules that would stop."""
        return await user_schedules.describe(self.viewer, self.id)


class NewGroup(Form):
    NAME = "group-create"
    TITLE = "Add group"

    def fields(self) -> Iterator[Field]:
        """Ask for the group's name."""
        yield name_field()

    def call(self) -> ApiCall:
        """Build the call that creates the group, with its default ACL rule and views."""
        return ApiCall("one.group.allocate", self.values["NAME"], True)


class _OfMember(Form):
    """Base of the forms about a group's member: ``id`` is the group, and ``item`` the user."""

    METHOD: ClassVar[str]

    def call(self) -> ApiCall:
        """Build a call of the subclass's ``METHOD`` with the group's and the user's ID."""
        return ApiCall(self.METHOD, self.id, self.item)


class Appoint(_OfMember):
    NAME = "group-appoint"
    TITLE = "Make administrator"
    METHOD = "one.group.addadmin"
    WARNING = "They can then add, change and delete the group's users, and manage their objects."


class Dismiss(_OfMember):
    NAME = "group-dismiss"
    TITLE = "Make ordinary member"
    METHOD = "one.group.deladmin"


class AddToGroup(Form):
    NAME = "user-add-group"
    TITLE = "Add to group"

    def fields(self) -> Iterator[Field]:
        """Ask for one of the groups that the user is not in. oneadmin comes last."""
        user = self.viewer.call().load_authorized(User, self.id, Right.MANAGE)
        groups = options_of(
            self.viewer, "one.grouppool.info", without={"ID": user.groups}, is_stored=True
        )
        groups.sort(key=lambda option: option.value == str(ONEADMIN))
        hint = f"What they create still belongs to their primary group, {user.gname}."
        yield Field(
            "GROUP", "Group", hint=hint, is_required=True, options=groups, supplies=("group_id",)
        )

    def call(self) -> ApiCall:
        """Build the call that gives the user a secondary group."""
        return ApiCall("one.user.addgroup", self.id, self.number("GROUP"))

    def warning(self) -> str:
        """Return a warning if the group makes the user an administrator, and otherwise ""."""
        return _ADMINISTRATORS if self.number("GROUP") == ONEADMIN else ""


class RemoveMember(_OfMember):
    NAME = "group-remove-member"
    TITLE = "Remove from group"
    WARNING = (
        "The user loses access to what is shared with this group, and their tokens for it are"
        " deleted. They keep what they own."
    )

    def call(self) -> ApiCall:
        """Build the call that removes the user ``item`` from the group ``id``."""
        return ApiCall("one.user.delgroup", self.item, self.id)


class BackupRights(Form):
    NAME = "group-backups"
    TITLE = "Set backup rights"

    def _managed_operations(self) -> list[str]:
        """Return the operations in the group's VM_MANAGE_OPERATIONS, in lower case."""
        group = self.viewer.document("one.group.info", self.id)
        return group.findtext(f"TEMPLATE/{_MANAGED}", "").lower().replace(",", " ").split()

    def fields(self) -> Iterator[Field]:
        """Ask whether the group's members may back up and restore their VMs."""
        label = "Members may back up and restore their VMs"
        default = types.BOOLEAN.format(set(_BACKUPS) <= set(self._managed_operations()))
        hint = "For those whose primary group this is. Otherwise oned.conf decides."
        yield Field("ALLOWED", label, types.BOOLEAN, default, hint)

    def call(self) -> ApiCall:
        """Build the call that adds or removes backup and restore in VM_MANAGE_OPERATIONS."""
        names = [operation for operation in self._managed_operations() if operation not in _BACKUPS]
        template = Template()
        if self.flag("ALLOWED"):
            names += _BACKUPS
        template.set(_MANAGED, ", ".join(names))
        return ApiCall("one.group.update", self.id, template.to_text(), APPEND)


@dataclass(frozen=True)
class _Limit(types.Type[str]):
    """The type of a quota limit: an amount, or the word "unlimited"."""

    amount: types.Type[Any]
    example: str

    def parse(self, text: str) -> str:
        """Convert an amount or "unlimited" into the API's quota limit, or raise ``BadValue``."""
        if text.lower() == _UNLIMITED:
            return quotas.UNLIMITED
        if (limit := self.amount.read(text, None)) is None:
            raise types.BadValue(f"{self.example}, or “{_UNLIMITED}”")
        return self.amount.format(limit)


class _Quota(Form):
    """Sets a user's or group's quota for VMs, for one datastore, or for one network.

    The API replaces all limits of such a quota together, so the form has them all.
    """

    NOUN: ClassVar[str]
    SECTION: ClassVar[quotas.Section]
    POOL: ClassVar[str]
    TITLE = "Set quota"

    def fields(self) -> Iterator[Field]:
        """Ask for each limit of the quota, prefilled with its current value.

        A datastore or network quota first asks which datastore or network it is for.
        """
        holder = self.viewer.document(f"one.{self.NOUN}.info", self.id)
        section = self.SECTION
        key = ""
        if self.POOL:
            options = options_of(self.viewer, self.POOL)
            place = Field("ID", section.item.capitalize(), is_required=True, options=options)
            key = self.typed.get("ID", place.preset)
            yield place
        items = holder.iterfind(f"{section.element}/{section.item}")
        current = next((item for item in items if (item.findtext(section.key) or "") == key), None)
        for name in sorted(section.limits, key=lambda metric: (*_BASIC, metric).index(metric)):
            limit = "" if current is None else current.findtext(name, "")
            label = wording.quota_name(section.item, "", name)
            amount = section.limits[name]
            yield Field(
                name,
                label[0].upper() + label[1:],
                _Limit(amount, amount.meaning),
                default={quotas.USE_DEFAULT: "", quotas.UNLIMITED: _UNLIMITED}.get(limit, limit),
                hint="In MB, or such as 8G" if wording.is_size(name) else "",
                section="" if self.POOL or name in _BASIC else "More limits",
            )

    def call(self) -> ApiCall:
        """Build the call that sets all the quota's limits. An empty field means the default."""
        template = Template()
        unset = dict.fromkeys(self.SECTION.limits, quotas.USE_DEFAULT)
        template.add(self.SECTION.item, Vector(unset | self.given(*self.asked)))
        return ApiCall(f"one.{self.NOUN}.quota", self.id, template.to_text())

    def notes(self) -> list[str]:
        """Return a note on how to enter the default limit, or no limit."""
        return [f"An empty field takes the zone's default. For no limit, type “{_UNLIMITED}”."]


_POOLS = {"VM": "", "DATASTORE": "one.datastorepool.info", "NETWORK": "one.vnpool.info"}
for _noun in ("user", "group"):
    for _section in (it for it in quotas.SECTIONS if it.item in _POOLS):
        _facts = {"NOUN": _noun, "SECTION": _section, "POOL": _POOLS[_section.item]}
        _facts["VECTOR"] = _section.item
        type("Quota", (_Quota,), {"NAME": f"{_noun}-quota-{_section.item.lower()}", **_facts})
