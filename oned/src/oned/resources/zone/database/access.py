"""Who may work on the database, and the token that orders repairs and edits."""

from __future__ import annotations

from oned.model.access.callers import ONEADMIN
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import unauthorized
from oned.model.tables import attributes, repairs

RIGHTS = ("user oneadmin",)


def authorize(call: Call) -> None:
    """As for OpenNebula's raw SQL, being in oneadmin's group is not enough."""
    if call.caller.uid != ONEADMIN or call.caller.restricted:
        raise unauthorized(call.caller.uid, f"Only {RIGHTS[0]} may work on the database")


def renew_token(draft: Draft) -> str:
    """Invalidate the repairs that were worked out before this change."""
    token = draft.call.fresh[:16]
    draft.put(attributes.ROWS, attributes.Attribute(repairs.TOKEN, token))
    return token
