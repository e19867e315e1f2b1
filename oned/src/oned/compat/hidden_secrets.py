"""Released functions that restored hidden secrets in an update, as ``guards`` does now."""

from __future__ import annotations

from oned.model.access.acl import ObjectType
from oned.model.access.callers import Caller
from oned.model.calls.call import Call
from oned.model.common import guards
from oned.template import Template


def keep_of_user(caller: Caller, oid: int, old: Template, new: Template) -> None:
    """Copy the secrets of the user ``oid`` that the caller cannot read from ``old`` to ``new``."""
    for guard in guards.USER_SECRETS:
        guards.restore(guards.Update(caller, oid, old, new), guard)


def keep_of_market(call: Call, new: Template, old: Template) -> None:
    """Copy a marketplace's omitted keys from ``old`` to ``new``, unless an administrator calls."""
    guards.keep(call, guards.BY_TYPE[ObjectType.MARKETPLACE], -1, old, new)
