"""The data migration that shortens the login tokens of LDAP and OpenID Connect users.

Up to release 0.5, an account could keep endless tokens when it was linked to its identity provider.
"""

from dataclasses import replace

from oned.model.accounts.users import User
from oned.model.audit import describing
from oned.model.calls.data_migrations import DataMigration
from oned.model.calls.draft import Draft
from oned.model.tables.levels import Level
from oned.resources.accounts.logins import TIME_MAX


def _shorten(draft: Draft, uid: int) -> None:
    """Make the tokens of a provider's user expire no later than a new one would.

    A slave zone leaves this to its master.
    """
    call = draft.call
    user = call.load(User, uid)
    if not (user.has_provider and call.membership.writes_shared):
        return
    latest = call.now + round(call.clock_offsets().expiry) + TIME_MAX[user.driver]
    if any(token.is_valid(latest) for token in user.tokens):
        call.audit_event = describing.by_leader("user.shorten_tokens")
        draft.edit(User, uid).tokens = [
            replace(token, expires=latest) if token.is_valid(latest) else token
            for token in user.tokens
        ]


DATA_MIGRATION = DataMigration("provider-tokens", Level.SHARED_FAULTS, User.KIND.rows, _shorten)
