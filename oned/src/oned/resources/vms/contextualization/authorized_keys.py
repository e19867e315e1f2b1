"""Keeps one user's SSH keys from reaching another user's VM unnoticed.

A guest reads its keys from SSH_PUBLIC_KEY and EC2_PUBLIC_KEY in its CONTEXT.

A key is foreign if it is not in the account of the VM's or template's owner. ``KeyLines`` maps each
key's fingerprint to its line, so that comments and options do not affect comparisons. A line that
is not a valid key maps to itself.
"""

from collections.abc import Collection
from itertools import islice

from oned.model.access.callers import ONEADMIN
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.common import sealing
from oned.model.common.ownership import CHOWNED
from oned.model.pools.objects import PoolObject
from oned.resources.images import Image
from oned.resources.vms.model import Vm
from oned.template import Template, Vector, ssh_keys

KEY = "SSH_PUBLIC_KEY"
EC2_KEY = "EC2_PUBLIC_KEY"
_ITEMS = (KEY, EC2_KEY)
OWNERS_KEYS = f"$USER[{KEY}]"
_LINES_MAX = 512
"""The most lines of one text that are parsed, so that a long one cannot stall the leader."""
_NAMED_MAX = 3
"""The most keys that a warning names."""

type KeyLines = dict[str, str]


def _parse(text: str) -> KeyLines:
    """Return the lines of a list of keys, by fingerprint."""
    return {_fingerprint(line) or line: line for line in _lines(text)}


def _lines(text: str) -> list[str]:
    """Return the keys in the first ``_LINES_MAX`` lines, and any further text as one more entry."""
    lines = text.splitlines()
    first = ssh_keys.lines("\n".join(lines[:_LINES_MAX]))
    rest = "\n".join(lines[_LINES_MAX:]).strip()
    return [*first, rest] if rest else first


def _fingerprint(line: str) -> str:
    """Return the fingerprint of the only key in a line; "" if it has none, or seems to have two."""
    key = ssh_keys.read(line) if line.count(" AAAA") + line.count("\tAAAA") == 1 else None
    return key.fingerprint if key else ""


def context_text(attributes: Template, items: Collection[str] = _ITEMS) -> str:
    """Return the stored lines of these context items, by default of all that hold keys."""
    context = attributes.vector("CONTEXT") or Vector()
    return "\n".join(filter(None, map(context.get, items)))


def are_encrypted(call: Call) -> bool:
    """Return True if oned.conf makes the keys of VMs and templates a secret."""
    paths = {*_ITEMS, *(f"CONTEXT/{item}" for item in _ITEMS)}
    return not paths.isdisjoint(sealing.encrypted_paths(call, Vm.KIND))


def of_user(call: Call, uid: int) -> KeyLines:
    """Return the keys in a user's account, without checking rights; none for a deleted user."""
    user = call.peek(User, uid)
    return _parse(user.template.get(KEY)) if user else {}


def of_object(call: Call, subject: PoolObject) -> KeyLines:
    """Return a VM's keys, or those that a template gives to every VM; none if they are secret."""
    if are_encrypted(call):
        return {}
    if isinstance(subject, Vm):
        return _parse(context_text(subject.spec))
    return of_template(sealing.redacted(call, Vm.KIND, subject.template))


def of_template(template: Template) -> KeyLines:
    """Return the keys in a template's context, including those in attributes such as ``$KEYS``.

    Other variables, such as ``$USER[SSH_PUBLIC_KEY]``, are left out.
    """
    text = context_text(template)
    words = set(text.upper().split())
    parts = [line for line in _lines(text) if not _is_variable(line)]
    parts += [text for name, text, _ in template if isinstance(text, str) and f"${name}" in words]
    return _parse("\n".join(parts))


def _is_variable(line: str) -> bool:
    """Return True if a line begins with a variable, and spells out no key."""
    return line.startswith("$") and ssh_keys.read(line) is None


def drop_personal(call: Call, vm: Vm, copy: Template, original: Template) -> None:
    """Remove from ``copy``, a template built from ``vm``, the keys that the VM's users added.

    The keys and variables of the VM's ``original`` template stay. ``$USER[SSH_PUBLIC_KEY]``
    replaces the others, and the reply warns of those that it would not bring back for the caller.
    """
    before = of_template(copy) | of_user(call, vm.uid)
    keys = _parse(context_text(vm.spec))
    for name, value, _ in list(copy):  # Answers to user inputs, and keys typed into the console.
        if isinstance(value, str) and (name in _ITEMS or _has_any(value, keys)):
            copy.remove(name)
            if stated := original.get(name):
                copy.add(name, stated)
    for item in _ITEMS:
        written = context_text(original, [item])
        if not context_text(vm.spec, [item]) or context_text(copy, [item]) == written:
            continue
        kept = [
            line
            for fingerprint, line in _parse(written).items()
            if fingerprint in keys or _is_variable(line)
        ]
        text = "\n".join(dict.fromkeys((*kept, OWNERS_KEYS)))
        copy.set("CONTEXT", Vector({**(copy.vector("CONTEXT") or {}), item: text}))
    gone = before.keys() - of_template(copy).keys() - of_user(call, call.caller.uid).keys()
    dropped = [line for fingerprint, line in keys.items() if fingerprint in gone]
    if dropped and not are_encrypted(call):
        call.warn(
            f"The copy's context leaves out these SSH keys: {_listed(dropped)}. If the guest has"
            " installed them, they stay on copied disks."
        )


def _has_any(text: str, keys: KeyLines) -> bool:
    """Return True if a line of ``text`` is a valid key that is among ``keys``."""
    return "AAAA" in text and any(_fingerprint(line) in keys for line in _lines(text))


def warn_of_foreign(
    call: Call, subject: PoolObject, opening: str, chosen: Collection[str] = ()
) -> None:
    """Add a warning to the reply if a VM or template has foreign keys.

    ``opening`` begins the sentence, such as "The VM gets". ``chosen`` has the fingerprints of keys
    that the caller has just supplied, which need no warning.
    """
    if not (keys := of_object(call, subject)):
        return
    expected = {*of_user(call, subject.uid), *chosen}
    if foreign := [line for fingerprint, line in keys.items() if fingerprint not in expected]:
        call.warn(
            f"{opening} SSH keys that are not in the account of {subject.uname}:"
            f" {_listed(foreign)}."
        )


def warn_of_inherited(draft: Draft, vm: Vm, *, stored: Template, merged: Template) -> None:
    """Add warnings to the reply if a new VM may have foreign keys from its ``stored`` template.

    They can be in its context, or on a disk that another user saved from a VM, unless that image
    belongs to the administrators. ``merged`` is the template with the caller's extra attributes.
    """
    if context_text(merged) not in ("", OWNERS_KEYS):
        chosen = of_template(merged).keys() - of_template(stored).keys()
        warn_of_foreign(draft.call, vm, "The template gives the VM", chosen)
    image_ids = [int(disk["IMAGE_ID"]) for disk in vm.spec.vectors("DISK") if "IMAGE_ID" in disk]
    for oid in image_ids:
        image = draft.edit(Image, oid)  # The new VM has put it into the draft already.
        if "SAVED_VM_ID" in image.template and image.uid != vm.uid and image.gid != ONEADMIN:
            draft.call.warn(
                f"The image {image.name} of {image.uname} was saved from a VM, and may still"
                " accept that VM's SSH keys. Check authorized_keys in the guest."
            )


def warn_after_chown(draft: Draft, subject: PoolObject) -> None:
    """Add a warning to the reply if a VM or template has a new owner, and keeps foreign keys.

    The keys stay: the guest has installed them, so removing them here would only hide them. The
    warning names no object, so that a transfer of many objects gives it once.
    """
    if draft.call.view(type(subject), subject.oid).uid != subject.uid:
        noun = "VM" if isinstance(subject, Vm) else "template"
        warn_of_foreign(draft.call, subject, f"A transferred {noun} keeps")


CHOWNED.of(Vm)(warn_after_chown)


def _listed(lines: Collection[str]) -> str:
    """Name the first keys by comment and shortened fingerprint, and count the others."""
    names = [
        f"{key.comment[:40]!r} ({key.fingerprint[:15]})" if key else "an unreadable key"
        for key in map(ssh_keys.read, islice(lines, _NAMED_MAX))
    ]
    others = len(lines) - len(names)
    return ", ".join(names) + (f" and {others} more" if others else "")
