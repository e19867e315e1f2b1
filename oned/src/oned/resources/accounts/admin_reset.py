"""Resets oneadmin's login, once ``oned.server.admin_reset`` has authorized the request."""

from __future__ import annotations

from dataclasses import replace

from oned.model.access.callers import ONEADMIN
from oned.model.accounts.users import CORE_DRIVER, User
from oned.model.calls.call import AuditEvent, Call
from oned.model.calls.draft import save
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Method, boolean, string
from oned.model.pools import names
from oned.resources.accounts import second_factors


def _reset(call: Call, _server: str, name: str, password: str, removes_factor: bool) -> int:
    """Give oneadmin the driver ``core`` and this password, delete its tokens, and return its ID.

    ``name`` must be oneadmin's. MIN_PASSWORD_LENGTH does not apply, because the password in a
    server's one_auth may be older than that setting. ``_server`` is only for the audit record.
    """
    if not call.membership.writes_shared:
        raise action_error(
            "Only the federation's master changes accounts: run this on one of its servers"
        )
    user = call.load(User, ONEADMIN)
    if name != user.name:
        raise action_error(f"one_auth must hold {user.name}:PASSWORD, not another user's login")
    if fault := names.check_password(password):
        raise action_error(fault)
    user.driver = CORE_DRIVER
    user.set_password(password)
    if removes_factor:
        second_factors.remove_from(user)
    call.audit_event = AuditEvent(call.caller)
    save(call, user)
    return ONEADMIN


RESET = replace(
    Method.internal("user.resetadmin", _reset),
    parameters=(
        *(string("from"), string("username")),
        *(string("password", secret=True), boolean("second_factor")),
    ),
)
"""The server's own method. No client can call it."""
