"""Recognizes the audit records that a full trail keeps longest: those of changed rights."""

import msgspec

from oned.model.audit.records import DECODER, Change
from oned.model.audit.template_facts import RIGHTS

_ACCOUNTS = frozenset({"user", "group", "vdc", "acl"})
_FACTS = RIGHTS | {
    *("groups", "group", "users", "admins", "enabled", "suspended", "revoked_in_this_zone"),
    *("driver", "identity", "password", "second_factor"),
    *("clusters", "hosts", "datastores", "vnets"),
}
"""The names, as ``facts`` gives them, of what decides who logs in and what they may do."""


def are_changed(details: str) -> bool:
    """Return True if a record's stored details show a change of an account's or a rule's rights."""
    try:
        return any(map(_changes_rights, DECODER.decode(details).changes))
    except msgspec.DecodeError:
        return False


def _changes_rights(change: Change) -> bool:
    names = (*change.values, *change.changed)
    return change.type in _ACCOUNTS and bool(change.event or not _FACTS.isdisjoint(names))
