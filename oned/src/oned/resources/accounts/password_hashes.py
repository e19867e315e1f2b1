"""Stores slow hashes instead of digests in a zone that protects its credentials.

Handlers set a user's password to its digest, a plain SHA-256, in every zone. It is replaced here
when the user is written. ``oned.model.accounts.passwords`` describes both forms.

A function that needs a hash may abort the handler, which runs again once the server has computed
the hash in a thread: see ``Call.slow_hashes``.
"""

import hmac
from collections.abc import Iterable

from oned.model.accounts import passwords, protection
from oned.model.accounts.passwords import HashInput
from oned.model.accounts.users import CORE_DRIVER, User
from oned.model.calls.call import Call
from oned.model.calls.draft import WRITTEN, Draft


def has_digest(user: User) -> bool:
    """Return True if the user logs in with a password that has no slow hash yet."""
    return user.driver == CORE_DRIVER and passwords.is_digest(user.password)


def matches_digest(call: Call, stored: str, digest: str) -> bool:
    """Return True if the password ``stored`` is ``digest``, or a slow hash of it."""
    candidate = digest
    if passwords.is_slow_hash(stored):
        (candidate,) = call.slow_hashes([HashInput.salted_like(digest, stored)])
    return hmac.compare_digest(candidate.encode(), stored.encode())


def replace_digests(call: Call, users: Iterable[User]) -> list[User]:
    """Replace the digests in these objects by slow hashes, and return the changed users.

    Nothing is stored. A handler that creates many users calls this first, so that it is repeated
    once, and not once for each user.
    """
    changed = [user for user in users if has_digest(user)]
    # A new user's ID may differ when the handler is repeated, so the salt depends on the name.
    inputs = [HashInput.seeded(user.password, f"{call.fresh} {user.name}") for user in changed]
    for user, slow_hash in zip(changed, call.slow_hashes(inputs), strict=True):
        user.password = slow_hash
    return changed


def convert(draft: Draft, users: Iterable[User]) -> None:
    """Store these users with slow hashes instead of digests. Users without a digest are skipped.

    The rows are written directly: reactions would see a new password, and end the users' logins.
    """
    table = User.KIND.rows
    for user in replace_digests(draft.call, users):
        key = (user.oid,)
        draft.replace(table, key, table.read(draft.call.reader, key), user.row())


@WRITTEN.of(User, is_first=True)
def _hash_new_password(draft: Draft, user: User) -> None:
    """In a protected zone, replace a newly set digest by its slow hash before the user is stored.

    If the password is the same as before, the stored form is kept, so that later reactions see no
    change. A dry run, which stores nothing, hashes nothing.
    """
    call = draft.call
    is_dry_run = call.charges is not None
    if is_dry_run or not has_digest(user) or not protection.is_on(call.reader):
        return
    before = None if draft.is_new(User, user.oid) else User.load(call.reader, user.oid)
    stored = before.password if before and before.driver == CORE_DRIVER else ""
    if matches_digest(call, stored, user.password):
        user.password = stored
    else:
        replace_digests(call, [user])
