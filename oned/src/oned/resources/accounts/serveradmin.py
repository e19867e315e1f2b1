"""Gives administrators the credentials with which OpenNebula's services log in."""

from oned.model.access.permissions import Right
from oned.model.accounts import services, users
from oned.model.accounts.users import User
from oned.model.calls.access import AccessCheck
from oned.model.calls.call import Call
from oned.model.calls.failures import action_error, unauthorized
from oned.model.calls.registry import Registry
from oned.model.common import verbs
from oned.model.pools import xml


def register(registry: Registry) -> None:
    """Register the API method ``one.serveradmin.info``."""
    # The name ends with ".info", so no event or hook gets the answer.
    registry.read(
        "one.serveradmin.info",
        _info,
        rights=verbs.needed(Right.ADMIN, User.KIND),
        summary="Give the group oneadmin serveradmin's password hash, and the password unless it"
        " was changed or imported (not in OpenNebula)",
    )


def _info(call: Call) -> str:
    """Return serveradmin's password and its hash as XML, and audit the read.

    Refuses callers outside group oneadmin.

    The password is left empty if it was changed or imported.
    """
    call.authorize(AccessCheck(Right.ADMIN, User.KIND.type))
    if not call.caller.is_admin:
        raise unauthorized(call.caller.uid, "Only the group oneadmin may read these credentials")
    user = users.by_name(call.reader, services.NAME)
    if user is None:
        raise action_error(f"The zone has no user {services.NAME}")
    call.reveal(user.password)
    return (
        f"<SERVERADMIN><PASSWORD_SHA256>{xml.cdata(user.password)}</PASSWORD_SHA256>"
        f"<PASSWORD>{xml.cdata(services.password(call.reader))}</PASSWORD></SERVERADMIN>"
    )
