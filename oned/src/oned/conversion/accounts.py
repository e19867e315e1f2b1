"""The steps that convert users and the other objects of the first level."""

from dataclasses import replace

from oned.model.accounts.users import User
from oned.model.audit import describing
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error
from oned.model.common import sealing
from oned.model.pools import encryption
from oned.model.pools.objects import PoolObject
from oned.resources.accounts.logins import TIME_MAX
from oned.template import Template


def encrypt(model: type[PoolObject], draft: Draft, oid: int) -> None:
    """Encrypt the secret attributes of an object, which level 1 stored as clear text.

    Raises ``Failure`` without the zone's key. A zone of level 1 may never have had one.
    """
    paths = sealing.encrypted_paths(draft.call, model.KIND)
    if paths and encryption.values(draft.call.load(model, oid).template, paths):
        if draft.call.reader.cipher is None:
            raise internal_error(
                f"{model.KIND.word} {oid} has a secret to encrypt, and this server has no one_key."
                " Copy it from another server. If none has one, write the output of"
                " 'openssl rand -hex 32' to one_key beside one_auth, the same on each server"
            )
        # Without former values, a wrong key fails the batch instead of skipping the row.
        sealing.seal(draft, model.KIND, draft.edit(model, oid).template, old=Template())


def shorten_tokens(draft: Draft, uid: int) -> None:
    """Make the tokens of an LDAP or OpenID Connect user expire no later than a new one would.

    Up to level 6, an account could keep endless tokens when it was linked to its identity provider.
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
