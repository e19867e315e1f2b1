"""Describes the SSH keys of a VM or template, and whose they are, for pages and previews."""

from oned.console.views.base import Json
from oned.model.access.permissions import Right
from oned.model.accounts.users import User
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.pools.objects import PoolObject
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vms.contextualization import authorized_keys
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import disks
from oned.template import Vector, ssh_keys, types

_SHOWN_MAX = 20
_COMMENT_MAX = 80
_OTHER_LOGINS = {
    "a password": ("PASSWORD", "PASSWORD_BASE64", "CRYPTED_PASSWORD", "CRYPTED_PASSWORD_BASE64"),
    "scripts": ("START_SCRIPT", "START_SCRIPT_BASE64", "INIT_SCRIPTS", "FILES", "FILES_DS"),
    "cloud-init data": ("USER_DATA", "USERDATA"),
}
"""The other context items that can let somebody log in."""


def describe(call: Call, subject: Vm | VmTemplate) -> Json:
    """Return the ``rows`` of the first keys, foreign ones first, and ``remarks`` on other logins.

    A row's ``holder`` is a user with that key in their account, or "". ``is_foreign`` says that the
    account of the subject's ``owner`` lacks it. Only accounts that the caller may read are used.
    """
    accounts = {
        user.name: authorized_keys.of_user(call, user.oid) for user in _related_users(call, subject)
    }
    keys = authorized_keys.of_object(call, subject)
    owners_keys = accounts.get(subject.uname, keys)
    rows = []
    for fingerprint in sorted(keys, key=owners_keys.__contains__)[:_SHOWN_MAX]:
        key = ssh_keys.read(keys[fingerprint]) or ssh_keys.Key("", "", "An unreadable key")
        holders = (name for name, account in accounts.items() if fingerprint in account)
        rows.append(
            {
                "comment": key.comment[:_COMMENT_MAX],
                "fingerprint": key.fingerprint,
                "holder": next(holders, ""),
                "is_foreign": fingerprint not in owners_keys,
            }
        )
    remarks = [f"And {len(keys) - len(rows)} more."] if len(keys) > len(rows) else []
    remarks += _remarks(call, subject, has_keys=bool(keys))
    return {"owner": subject.uname, "rows": rows, "remarks": remarks}


def _related_users(call: Call, subject: Vm | VmTemplate) -> list[User]:
    """Return the owner, the caller, and the owners of the stored object and of a VM's template.

    Users and templates that the caller may not read are left out.
    """

    def is_visible(target: PoolObject) -> bool:
        return call.may(access.needs(Right.USE, target, target.KIND, lock=False))

    sources: list[PoolObject | None] = [call.peek(type(subject), subject.oid)]
    if isinstance(subject, Vm):
        template_id = types.Integer().read(subject.spec.get("TEMPLATE_ID"), -1)
        sources.append(call.peek(VmTemplate, template_id))
    uids = [subject.uid, call.caller.uid]
    uids += [source.uid for source in sources if source and is_visible(source)]
    users = (call.peek(User, uid) for uid in dict.fromkeys(uids))
    return [user for user in users if user and is_visible(user)]


def _remarks(call: Call, subject: Vm | VmTemplate, *, has_keys: bool) -> list[str]:
    """Return sentences on keys that cannot be listed, and on other ways to log in."""
    is_vm = isinstance(subject, Vm)
    attributes = subject.spec if isinstance(subject, Vm) else subject.template
    text = authorized_keys.context_text(attributes)
    remarks = []
    if text and authorized_keys.are_encrypted(call):
        remarks.append("The keys are encrypted, and cannot be shown.")
    elif not is_vm and authorized_keys.OWNERS_KEYS in text:
        remarks.append("Each VM gets the keys of the user who creates it.")
    elif not has_keys:
        remarks.append("They are set when a VM is created." if text and not is_vm else "None.")
    context = attributes.vector("CONTEXT") or Vector()
    if others := [noun for noun, items in _OTHER_LOGINS.items() if any(map(context.get, items))]:
        remarks.append(f"The guest also gets {' and '.join(others)}, which may admit others.")
    if any(disks.has_image(disk) for disk in attributes.vectors("DISK")):
        remarks.append("Its disks may hold other keys.")
    return remarks
