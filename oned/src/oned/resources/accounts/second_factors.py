"""Enrols and resets second factors, and verifies their one-time (TOTP) and recovery codes.

Each zone records the last used code and counts the wrong ones, so a login needs the zone's leader
but not the federation's master. The master also records the last code if it can be reached, and it
alone consumes recovery codes.
"""

import re
from enum import IntEnum
from typing import NamedTuple

from oned.base.advice import Advice, here
from oned.model.access.callers import ONEADMIN
from oned.model.access.permissions import Right
from oned.model.accounts import second_factors as factors
from oned.model.accounts.users import Factor, User
from oned.model.calls.call import AuditEvent, Call
from oned.model.calls.draft import DELETED, Draft, save
from oned.model.calls.failures import action_error, unauthorized, wrong_parameter
from oned.model.calls.registry import Registry, integer, string
from oned.model.common import restrictions, verbs
from oned.model.tables.table import Table
from oned.resources.accounts import credential_rules
from oned.template import Template, Vector

FREE = 5
PAUSE_SECONDS, PAUSE_MAX_SECONDS = 5, 3600
"""After ``FREE`` wrong codes in a row, any attempt waits for a pause that doubles each time."""

_DIGESTS = re.compile(rf"[0-9a-f]{{64}}( [0-9a-f]{{64}}){{0,{factors.RECOVERY_CODES - 1}}}")
_SECRET = re.compile("[A-Z2-7]{32}")
_CODE_MAX = 64
_RESET_ADMIN = Advice(
    "run 'oned reset-admin --second-factor' on a server",
    kubernetes="run 'kubectl exec {zone}-0 {in_namespace} -- oned reset-admin --second-factor'",
    local="run 'ONED_SERVER_NAME=server-0 ONED_VAR={directory}/server-0/var"
    " ONE_AUTH={directory}/one_auth oned reset-admin --second-factor"
    " -c {directory}/server-0/oned.conf'",
)


def _use_console(uid: int) -> str:
    """Return the refusal for a user who tries to remove their own second factor through the API.

    Only oneadmin gets a command, which names the zone's namespace or directory.
    """
    remedy = _RESET_ADMIN.fit(here()) if uid == ONEADMIN else "ask an administrator"
    return f"Remove your own second factor in the web console. If it is lost, {remedy}"


class Verdict(IntEnum):
    """The result of checking a code. A wrong code raises nothing, since it must be counted."""

    RIGHT = 0
    RECOVERY_CODE = 1
    WRONG_CODE = 2
    USED_CODE = 3
    TOO_MANY_GUESSES = 4


class Attempts(NamedTuple):
    """The attempts at the secret with this ``digest``: the last right one, and wrong ones since."""

    uid: int
    digest: str
    step: int = 0
    wrong: int = 0
    wrong_at: int = 0

    def pause(self, now: int) -> int:
        """Return the seconds that the user must still wait after too many wrong codes, or 0.

        A wrong code that is dated far in the future is ignored: the clock may have been set back.
        """
        if self.wrong < FREE or self.wrong_at > now + PAUSE_MAX_SECONDS:
            return 0
        pause = min(PAUSE_SECONDS << min(self.wrong - FREE, 32), PAUSE_MAX_SECONDS)
        return max(self.wrong_at + pause - now, 0)


ATTEMPTS = Table("user_codes", Attempts, shared=False)


def register(registry: Registry) -> None:
    """Register ``one.user.enrollfactor``, ``checkcode``, ``spendcode`` and ``resetfactor``."""
    registry.write(
        "one.user.enrollfactor",
        _enroll,
        *(string("secret", secret=True), string("recovery_digests", secret=True)),
        at_master=True,
        summary="Give the caller a second factor, for the console (not in OpenNebula)",
    )
    registry.write(
        "one.user.checkcode",
        _check,
        string("code", secret=True),
        when_disabled=True,
        summary="Use a code up in this zone, for the console (not in OpenNebula)",
    )
    registry.write(
        "one.user.spendcode",
        _spend,
        string("code", secret=True),
        when_disabled=True,
        at_master=True,
        summary="Use a code up in all zones, for the console (not in OpenNebula)",
    )
    registry.write(
        "one.user.resetfactor",
        _reset,
        integer("id"),
        at_master=True,
        rights=verbs.needed(Right.ADMIN, User.KIND),
        summary="Remove a user's second factors, also Sunstone's (not in OpenNebula)",
    )


def check_change(call: Call, user: User, new: Template) -> None:
    """Refuse a new factor of oneadmin in Sunstone's vectors, or an expiring token's own change."""
    if (after := _sunstones(new)) == _sunstones(user.template):
        return
    credential_rules.require_lasting_session(call, user.oid, "second factor")
    if user.oid == ONEADMIN and any(after):
        raise action_error(factors.NOT_FOR_ONEADMIN)


def _sunstones(template: Template) -> list[list[str]]:
    """Return the factors in a user's template, for each place that can hold one."""
    places = (restrictions.values(template, path) for path in factors.SUNSTONE_PATHS)
    return [[text for text in map(str, values) if factors.is_factor(text)] for values in places]


def _own(call: Call) -> User:
    """Return the calling user. Refuse a call that does not come from the web console.

    Otherwise somebody who has only a token could bypass the console's login through the API.
    """
    if call.caller.via != "console":
        raise unauthorized(call.caller.uid, "Only the web console may call this")
    return call.load(User, call.caller.uid)


def _enroll(call: Call, secret: str, digests: str) -> int:
    """Store the caller's TOTP secret and recovery code digests, and return the caller's ID.

    Repeating the call changes nothing. Refuses oneadmin, and a user who has another second factor.
    """
    user = call.load_authorized(User, _own(call).oid, Right.MANAGE)
    credential_rules.require_lasting_session(call, user.oid, "second factor")
    if user.oid == ONEADMIN:
        raise action_error(factors.NOT_FOR_ONEADMIN)
    if not (_SECRET.fullmatch(secret) and _DIGESTS.fullmatch(digests)):
        raise wrong_parameter("The secret or the recovery codes are malformed")
    if user.factor.secret != secret:
        if factors.has_one(user):
            raise action_error("You have a second factor already")
        user.factor = Factor(secret, tuple(digests.split()))
        save(call, user)
    return user.oid


def _read(call: Call, user: User, code: str) -> tuple[int, str]:
    """Match ``code`` against the user's second factor, without consuming it.

    Returns:
        Its time step if it is a valid TOTP code (else 0), and its digest if it is an unused
        recovery code (else "").
    """
    if len(code) > _CODE_MAX:
        raise wrong_parameter(f"A code has {_CODE_MAX} characters at most", attribute="CODE")
    times = call.clock_offsets().candidates(call.now)
    step = factors.step_of(factors.secret_of(user, call.reader.cipher), code, *times)
    digest = factors.digest(code)
    return step, digest if digest in user.factor.recovery else ""


def _check(call: Call, code: str) -> int:
    """Verify the caller's TOTP or recovery code in this zone, and return a ``Verdict``.

    A wrong code is counted, and a right TOTP code is recorded as used. A recovery code resets the
    count, but is not consumed here. During the pause after too many wrong codes, only recovery
    codes are accepted.
    """
    user = _own(call)
    step, recovery = _read(call, user, code)
    digest = factors.digest(factors.secret_of(user, call.reader.cipher))
    with Draft(call) as draft:
        row = draft.get(ATTEMPTS, user.oid)
        if row is None or row.digest != digest:
            row = Attempts(user.oid, digest)
        if recovery:  # These cannot be guessed, so the owner gets in while somebody else guesses.
            draft.put(ATTEMPTS, row._replace(wrong=0, wrong_at=0))
            return int(Verdict.RECOVERY_CODE)
        if row.pause(call.now):
            return _refuse(call, Verdict.TOO_MANY_GUESSES)
        if not step:
            draft.put(ATTEMPTS, row._replace(wrong=row.wrong + 1, wrong_at=call.now))
            return _refuse(call, Verdict.WRONG_CODE)
        if factors.is_used(step, row.step) or factors.is_used(step, user.factor.step):
            return _refuse(call, Verdict.USED_CODE)
        draft.put(ATTEMPTS, Attempts(user.oid, digest, step))
    return int(Verdict.RIGHT)


def _refuse(call: Call, verdict: Verdict) -> int:
    """Mark the call as refused in its audit record, and return ``verdict`` as its answer."""
    call.audit_event = AuditEvent(call.caller, error=verdict.name)
    return int(verdict)


def _spend(call: Call, code: str) -> int:
    """Consume the caller's TOTP or recovery code for all zones, and return ``Verdict.RIGHT``.

    For a wrong or used code, leave the user unchanged and return ``WRONG_CODE`` or ``USED_CODE``.
    """
    user = _own(call)
    step, recovery = _read(call, user, code)
    if recovery:
        left = tuple(it for it in user.factor.recovery if it != recovery)
        user.factor = user.factor._replace(recovery=left)
    elif step and not factors.is_used(step, user.factor.step):
        user.factor = user.factor._replace(step=step)
    else:
        return _refuse(call, Verdict.USED_CODE if step else Verdict.WRONG_CODE)
    save(call, user)
    return int(Verdict.RIGHT)


def _reset(call: Call, oid: int) -> int:
    """Remove a user's second factors, including Sunstone's, and return ``oid``.

    If there was one, the user's console logins end. Users can reset their own only in the console,
    which has asked for a code. This includes oneadmin, which may have one from an earlier release.
    """
    is_own = oid == call.caller.uid
    if is_own and call.caller.via != "console":
        raise unauthorized(oid, _use_console(oid))
    user = call.load_authorized(User, oid, Right.MANAGE if is_own else Right.ADMIN)
    credential_rules.require_lasting_session(call, oid, "second factor")
    if factors.has_one(user):
        remove_from(user)
        save(call, user)
    return oid


def remove_from(user: User) -> None:
    """Remove the console's and Sunstone's second factors from ``user``, which is not saved here."""
    user.factor = Factor()
    for name in factors.SUNSTONE_SECRETS:  # Sunstone's copies outside its vectors
        user.template.remove(name)
    for name in factors.SUNSTONE_VECTORS:
        if vector := user.template.vector(name):
            gone = factors.SUNSTONE_ITEMS
            user.template.remove(name)
            if kept := {item: value for item, value in vector.items() if item not in gone}:
                user.template.add(name, Vector(kept))


@DELETED.of(User)
def _forget(draft: Draft, user: User) -> None:
    """Delete the recorded code attempts of a deleted user."""
    if draft.get(ATTEMPTS, user.oid):
        draft.delete(ATTEMPTS, user.oid)
