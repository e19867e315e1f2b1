"""Authorizes the methods of ``onedb``, and renews the token that detects outdated repairs."""

from oned.model.access.callers import ONEADMIN
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import unauthorized
from oned.model.tables import attributes, repairs

RIGHTS = ("user oneadmin",)


def authorize(call: Call) -> None:
    """Raise ``Failure`` unless the caller is the user oneadmin, not restricted to one group.

    As for OpenNebula's raw SQL, being in oneadmin's group is not enough.
    """
    if call.caller.uid != ONEADMIN or call.caller.restricted:
        raise unauthorized(call.caller.uid, f"Only {RIGHTS[0]} may work on the database")


def renew_token(draft: Draft) -> str:
    """Store and return a new token, which invalidates the repairs computed before this change."""
    token = draft.call.fresh[:16]
    draft.put(attributes.ROWS, attributes.Attribute(repairs.TOKEN, token))
    return token
