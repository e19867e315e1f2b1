"""Both ends of a join: the new zone's application, and the master's checks of it."""

from __future__ import annotations

import hmac

from oned.constants import WRONG_MASTER_PASSWORD
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import users
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.effects import JoinFederation
from oned.model.calls.failures import action_error
from oned.model.common import sealing
from oned.model.federation import membership
from oned.model.federation.joining import Application, Token
from oned.model.federation.messages import Admission, Applicant
from oned.model.tables import zone_history
from oned.model.zones import Zone
from oned.resources.federation import certificates, imported, roles, settings


def invite(call: Call, name: str, seconds: int) -> Token:
    """Make a token. A zone that stands alone becomes a master."""
    cipher, own, addresses = sealing.zones_key(call), call.membership, _addresses(call)
    # The random digits themselves become public, as the federation's UUID.
    secret = cipher.sign(f"token {call.fresh}")[:32]
    new = certificates.create(cipher.sign(f"certificate {call.fresh}"), cipher)
    credentials = own.credentials if own.epoch and own.credentials else new
    roles.invite(call, name, secret, call.now + seconds, first=(credentials, addresses))
    return Token(secret, certificates.fingerprint(credentials.certificate), addresses)


def apply(call: Call, token: Token, password: str) -> JoinFederation | None:
    """Return what to ask the master; None if this token has made the zone a member already."""
    cipher, own = sealing.zones_key(call), call.membership
    # Two zones may have one key, but they have different histories.
    seed = cipher.sign(f"federation {zone_history.read(call.reader)} {token.secret}")
    credentials = certificates.create(seed, cipher)
    if own.epoch and own.credentials == credentials:
        return None
    roles.check_joinable(call)
    applicant = Applicant(
        secret=token.secret,
        certificate=credentials.certificate,
        addresses=_addresses(call),
        endpoint=call.view(Zone, call.zone_id).template.get("ENDPOINT"),
        level=membership.supported(call.reader),
        former=imported.claim(call),
    )
    hashed = users.stored_password(users.CORE_DRIVER, password)
    return JoinFederation(token, Application(applicant, hashed), credentials)


def admit(call: Call, application: Application) -> Admission:
    """On the master: validate an application, which anyone can send, and admit its zone."""
    applicant = application.applicant
    if not certificates.is_valid(applicant.certificate):
        raise action_error("The application has no zone's certificate")
    is_member = any(
        it.certificate == applicant.certificate for it in membership.members(call.reader)
    )
    admitted = roles.admit(call, applicant)
    # Only after the token's check, and never for a member's certificate, which is public and needs
    # no token: otherwise anyone could test passwords here.
    stored = call.view(User, ONEADMIN).password
    if not is_member and not hmac.compare_digest(stored.encode(), application.password.encode()):
        raise action_error(
            f"{WRONG_MASTER_PASSWORD}. Give that one, or set it in this zone first",
            attribute="password",
        )
    return admitted


def _addresses(call: Call) -> tuple[str, ...]:
    if not (found := settings.addresses(call)):
        raise action_error(
            "The zone's ENDPOINT names no host: set FEDERATION/ADDRESSES in oned.conf"
        )
    return found
