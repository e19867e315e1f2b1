"""Resets oneadmin's login, once ``oned.server.admin_reset`` has authorized the request.

A standby, a slave without a master, and a master that waits after a restore cannot change shared
accounts, yet need an administrator to promote or resume them. They change only their own copy of
oneadmin, as a restore does: see ``oned.resources.federation.rebuilds``.
"""

from dataclasses import replace

import msgspec

from oned.model import standby
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import protection
from oned.model.accounts.users import CORE_DRIVER, User, stored_password
from oned.model.calls.call import AuditEvent, Call
from oned.model.calls.draft import Draft, save
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Method, boolean, string
from oned.model.federation import log
from oned.model.pools import names
from oned.model.tables import attributes
from oned.resources.accounts import password_hashes, revocations, second_factors
from oned.resources.federation import rebuilds


def _reset(call: Call, _server: str, name: str, password: str, removes_factor: bool) -> int:
    """Give oneadmin the driver ``core`` and this password, delete its tokens, and return its ID.

    ``name`` must be oneadmin's. MIN_PASSWORD_LENGTH applies unless oneadmin has this password
    already. ``_server`` is only for the audit record.
    """
    user = call.load(User, ONEADMIN)
    if name != user.name:
        raise action_error(f"one_auth must hold {user.name}:PASSWORD, not another user's login")
    fault = names.check_password(password, call.config.min_password_length)
    digest = stored_password(CORE_DRIVER, password)
    if fault and not password_hashes.matches_digest(call, user.password, digest):
        raise action_error(f"{fault}. Write another one into one_auth")
    user.driver = CORE_DRIVER
    user.set_password(password)
    if removes_factor:
        second_factors.remove_from(user)
    call.audit_event = AuditEvent(call.caller)
    if call.membership.writes_shared and not standby.read(call.reader):
        save(call, user)
    else:
        _save_own_copy(call, user)
    return ONEADMIN


def _save_own_copy(call: Call, user: User) -> None:
    """Store oneadmin in this zone only. A slave will copy all shared rows from its next master.

    No reactions run, because their rows could collide with those that a standby replays.

    Raises:
        Failure: this is a slave whose master would undo the change at once.
    """
    draft = Draft(call)
    if call.membership.is_slave and not standby.read(call.reader):
        if (call.reader.observed.federation() or {}).get("is_in_step"):
            raise action_error("This zone is a slave: run this on a server of the master")
        replica = msgspec.structs.replace(log.replica(call.reader), scan=log.Scan())
        draft.put(attributes.ROWS, replica.row())
    if protection.is_on(call.reader):
        password_hashes.replace_digests(call, [user])
    user.stamp = revocations.new_stamp(call)
    call.replicates = True
    draft.commit(*rebuilds.noted(call.reader, None), user.update())


RESET = replace(
    Method.internal("user.resetadmin", _reset),
    parameters=(
        *(string("from"), string("username")),
        *(string("password", secret=True), boolean("second_factor")),
    ),
)
"""The server's own method. No client can call it."""
