"""Both ends of a join: the new zone's application, and the master's checks of it."""

from __future__ import annotations

import hmac

from oned.constants import WRONG_MASTER_PASSWORD
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import users
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.effects import JoinFederation
from oned.model.calls.failures import action_error
from oned.model.common import sealing
from oned.model.federation import log, membership
from oned.model.federation.joining import Accounts, Application, Inquiry, Overview, Referral, Token
from oned.model.federation.messages import Admission, Applicant
from oned.model.tables import zone_history
from oned.model.zones import Zone
from oned.resources.federation import (
    certificates,
    comparison,
    inventories,
    joining,
    roles,
    settings,
    welcoming,
)

_INQUIRY = b"OneZone inquiry"


def invite(call: Call, name: str, seconds: int) -> Token:
    """Make a token. A zone that stands alone becomes a master."""
    cipher = sealing.zones_key(call)
    own = call.membership
    addresses = _addresses(call)
    # The random digits themselves become public, as the federation's UUID.
    secret = cipher.sign(f"token {call.fresh}")[:32]
    new = certificates.create(cipher.sign(f"certificate {call.fresh}"), cipher)
    credentials = own.credentials if own.epoch and own.credentials else new
    roles.invite(call, name, secret, call.now + seconds, first=(credentials, addresses))
    return Token(secret, certificates.fingerprint(credentials.certificate), addresses)


def apply(
    call: Call,
    token: Token,
    password: str,
    accounts: Accounts = Accounts.UNDECIDED,
    *,
    new_id: bool = False,
) -> JoinFederation | None:
    """Return what to ask the master; None if this token has made the zone a member already."""
    cipher = sealing.zones_key(call)
    own = call.membership
    # Two zones may have one key, but they began differently. A restore adds to the history.
    beginning = zone_history.read(call.reader).partition(".")[0]
    credentials = certificates.create(cipher.sign(f"federation {beginning} {token.secret}"), cipher)
    if own.epoch and own.credentials:
        is_out = (call.reader.observed.federation() or {}).get("is_out")
        if own.credentials.certificate == credentials.certificate:
            if is_out:
                raise action_error("The zone has used this token. Create another one in the master")
            return None
        if token.fingerprint == certificates.fingerprint(own.credentials.certificate):
            raise action_error("A zone cannot join itself")
    joining.check_joinable(call)
    applicant = Applicant(
        secret=token.secret,
        certificate=credentials.certificate,
        addresses=_addresses(call),
        endpoint=call.view(Zone, call.zone_id).template.get("ENDPOINT"),
        level=membership.supported(call.reader),
        former=joining.claim(call),
        wants_new_id=new_id,
    )
    inquiry = Inquiry(
        application=Application(applicant, users.stored_password(users.CORE_DRIVER, password)),
        proof=certificates.sign(credentials, cipher, _INQUIRY),
        wants_inventory=comparison.has_own(call),
    )
    return JoinFederation(token, inquiry, credentials, accounts)


def inquire(call: Call, inquiry: Inquiry) -> Overview | Referral:
    """Check an application, which anyone can send, and tell its zone what the master has."""
    applicant = inquiry.application.applicant
    own = call.membership
    _check_certificate(applicant)
    # A member needs no token, so this alone keeps others from testing passwords here.
    if not certificates.has_signed(applicant.certificate, _INQUIRY, inquiry.proof):
        raise action_error("The application is not signed with its certificate's key")
    members = sorted(membership.members(call.reader), key=lambda it: it.zone_id != own.zone_id)
    if own.epoch and own.is_slave and welcoming.member_with(call, applicant.certificate):
        known = {it.zone_id: it for it in members}
        return Referral(known.get(own.epoch.master.zone_id, own.epoch.master))
    welcoming.prepare(Draft(call), applicant)
    call.ids.clear()  # Nothing is written.
    _check_password(call, inquiry.application)
    return Overview(
        is_kin=welcoming.has_common_history(call, applicant.former),
        branch=log.replica(call.reader).branch,
        members=tuple(members),
        inventory=inventories.take(call) if inquiry.wants_inventory else None,
    )


def admit(call: Call, application: Application) -> Admission:
    """On the master: validate an application, which anyone can send, and admit its zone."""
    applicant = application.applicant
    _check_certificate(applicant)
    is_member = welcoming.member_with(call, applicant.certificate) is not None
    admitted = welcoming.admit(call, applicant)
    # Only after the token's check, and never for a member's certificate, which is public and needs
    # no token: otherwise anyone could test passwords here.
    if not is_member:
        _check_password(call, application)
    return admitted


def _check_certificate(applicant: Applicant) -> None:
    if not certificates.is_valid(applicant.certificate):
        raise action_error("The application has no zone's certificate")


def _check_password(call: Call, application: Application) -> None:
    stored = call.view(User, ONEADMIN).password
    if not hmac.compare_digest(stored.encode(), application.password.encode()):
        raise action_error(
            f"{WRONG_MASTER_PASSWORD}. Give that one, or set it in this zone first",
            attribute="password",
        )


def _addresses(call: Call) -> tuple[str, ...]:
    if not (found := settings.addresses(call)):
        raise action_error(
            "The zone's ENDPOINT names no host: set FEDERATION/ADDRESSES in oned.conf"
        )
    return found
