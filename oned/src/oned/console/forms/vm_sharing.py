"""The Share form of a VM.

A VM is shared with its group through its permissions, and with one user through an ACL rule, which
only administrators may write. Unlike the objects in ``sharing``, it needs nothing else shared.
"""

from collections.abc import Iterator
from functools import cached_property

from oned.console import audience, backup_obstacles
from oned.console.forms.base import ApiCall, Send
from oned.console.forms.fields import Field, Option, options_of
from oned.console.forms.sharing import EVERYBODY, OWN_GROUP
from oned.console.forms.vm_base import VmForm
from oned.model.access.acl import ALL, INDIVIDUAL, Rule
from oned.model.access.callers import ONEADMIN
from oned.model.access.permissions import KEEP, Right
from oned.model.access.rules import Rules
from oned.model.accounts.users import User
from oned.model.calls import access
from oned.resources.accounts import acls
from oned.resources.vms.model import Vm
from oned.template import types

_ONE_USER = "user"
_RIGHTS = {"none": Right(0), "view": Right.USE, "operate": Right.USE | Right.MANAGE}
_EFFECTS = {
    "none": "This gives them no access. Any that they have in another way stays, and so do their"
    " SSH keys and passwords in the guest.",
    "view": "They can see the VM, its graphs and log, and its settings, without passwords or user"
    " data. By default, they cannot change it or open its screen.",
    "operate": "By default, they can open its screen, start, stop, change and share it, and"
    " terminate it, which deletes its disks. For SSH, they also need a key in the guest.",
}


class ShareVm(VmForm):
    """Sets the access of the VM's group or of one user. Everybody's is offered if they have any."""

    NAME = "vm-share"
    TITLE = "Share"

    async def load(self) -> None:
        """Raise ``Failure`` unless the user may manage the VM."""
        self.viewer.call().load_authorized(Vm, self.id, Right.MANAGE, lock=False)

    def fields(self) -> Iterator[Field]:
        """Ask whose access to change, and to what. The latter is prefilled with their access."""
        yield self._who_field
        if self._who == _ONE_USER:
            yield self._user_field
        options = [
            Option("none", "No access"),
            Option("view", "View"),
            Option("operate", "View and operate"),
        ]
        current = (
            "operate" if self._has(Right.MANAGE) else "view" if self._has(Right.USE) else "none"
        )
        kind = types.Choice(*_RIGHTS)
        yield Field("ACCESS", "Access", kind, current, is_required=True, options=options)

    @cached_property
    def _who_field(self) -> Field:
        """The field that selects the group, one user or everybody."""
        vm = self.vm
        options = [Option(OWN_GROUP, f"The group {vm.gname}")]
        if vm.permissions.other(Right.USE) or vm.permissions.other(Right.MANAGE):
            options.append(Option(EVERYBODY, "Everybody"))
        if self.viewer.caller.is_admin:
            options.append(Option(_ONE_USER, "One user"))
            hint = "The group's members are administrators." if vm.gid == ONEADMIN else ""
        else:
            hint = "Only an administrator can share a VM with a single user."
        kind = types.Choice(OWN_GROUP, EVERYBODY, _ONE_USER)
        return Field("WHO", "Share with", kind, hint=hint, is_required=True, options=options)

    @cached_property
    def _who(self) -> str:
        """The answer to "Share with". Raises ``Failure`` if the user may not choose it."""
        who = self._who_field.read(self.typed.get("WHO", OWN_GROUP))
        if who == _ONE_USER:
            self.viewer.call().authorize(acls.MANAGE)
        return who

    @cached_property
    def _user_field(self) -> Field:
        """The field that selects a tenant. It lists the owner only if a rule names them."""
        has_rule = INDIVIDUAL | self.vm.uid in audience.personal_shares(self.viewer.call(), self.vm)
        options = options_of(
            self.viewer,
            "one.userpool.info",
            without={"ID": [] if has_rule else [self.vm.uid], "GID": [ONEADMIN]},
            is_stored=True,
        )
        return Field("USER_ID", "User", types.Integer(0), is_required=True, options=options)

    @cached_property
    def _user_rules(self) -> list[Rule]:
        """The ACL rules that give USE or MANAGE to just the chosen user, on just this VM."""
        uid = types.Integer(0).read(self.typed.get("USER_ID", self._user_field.preset), -1)
        rules = self.viewer.call().rules
        by_id = {
            rule.oid: rule
            for right in (Right.USE, Right.MANAGE)
            for rule in rules.giving(right, Vm.KIND.type, self.id, self.vm.gid, None)
            if (rule.user, rule.resource) == (INDIVIDUAL | uid, self._resource) and rule.zone != ALL
        }
        return list(by_id.values())

    @property
    def _resource(self) -> int:
        """The number by which an ACL rule names this VM."""
        return int(Vm.KIND.type) | INDIVIDUAL | self.id

    def _has(self, right: Right) -> bool:
        """Return True if the permissions or rules that the form would change now give ``right``."""
        if self._who == _ONE_USER:
            return any(rule.rights & right for rule in self._user_rules)
        permissions = self.vm.permissions
        return permissions.other(right) if self._who == EVERYBODY else permissions.group(right)

    @property
    def _wanted(self) -> Right:
        """The rights that the answer to "Access" stands for."""
        return _RIGHTS[self.values["ACCESS"] or "none"]

    def notes(self) -> list[str]:
        """Return what the chosen users can do afterwards, and with whom the VM is shared now."""
        users = "; ".join(audience.describe(self.viewer.call(), self.vm)) or "nobody"
        return [_EFFECTS[self.values["ACCESS"] or "none"], f"So far, it is shared with {users}."]

    def call(self) -> ApiCall:
        """Build the call that sets the permissions, or adds or deletes a rule for the user."""
        kept = (KEEP, KEEP, KEEP)
        if "ACCESS" not in self.changed:
            return ApiCall("one.vm.chmod", self.id, *kept, *kept, *kept)
        call = self.viewer.call()
        wanted = self._wanted
        if self._who == _ONE_USER:
            if wanted and all(rule.rights != wanted for rule in self._user_rules):
                user = call.load(User, self.number("USER_ID"))
                numbers = (INDIVIDUAL | user.oid, self._resource, int(wanted))
                return ApiCall("one.acl.addrule", *(f"{number:x}" for number in numbers))
            return ApiCall("one.acl.delrule", self._outdated_rules()[0])
        may_revoke_admin = call.may(access.needs(Right.ADMIN, self.vm, Vm.KIND))
        admin = 0 if may_revoke_admin and Right.MANAGE not in wanted else KEEP
        bits = (int(Right.USE in wanted), int(Right.MANAGE in wanted), admin)
        group, others = (kept, bits) if self._who == EVERYBODY else (bits, kept)
        return ApiCall("one.vm.chmod", self.id, *kept, *group, *others)

    def _outdated_rules(self) -> list[int]:
        """Return the IDs of the chosen user's rules that give other rights than the wanted ones."""
        return [rule.oid for rule in self._user_rules if rule.rights != self._wanted]

    async def forecast(self, _call: ApiCall) -> list[str]:
        """Return a note if deleting a user's ACL rules stops the VM's backups."""
        if self._who != _ONE_USER or "ACCESS" not in self.changed or Right.MANAGE in self._wanted:
            return []
        call = self.viewer.call()
        deleted = self._outdated_rules()
        kept = Rules(
            (rule for rule in call.rules.rules if rule.oid not in deleted), zone_id=call.zone_id
        )
        return await backup_obstacles.notes_on_change(self.viewer, [self.vm], kept)

    async def follow_up(self, answer: int, send: Send) -> list[str]:
        """Delete the user's outdated rules, except ``answer``, which the first call has handled."""
        if self._who == _ONE_USER and "ACCESS" in self.changed:
            for oid in self._outdated_rules():
                if oid != answer:
                    await send(ApiCall("one.acl.delrule", oid))
        return []
