"""Implements the handshake by which a zone joins a federation, on both sides.

The master creates a token. With it, the new zone sends an inquiry, which is a dry run, and then its
application. This module checks the certificate and the password. ``welcoming`` checks the token,
and stores the new member.
"""

from oned.base.advice import Advice, here
from oned.base.constants import WRONG_MASTER_PASSWORD
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import protection, users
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
from oned.resources.accounts import password_hashes
from oned.resources.federation import (
    certificates,
    comparison,
    inventories,
    joining,
    roles,
    settings,
    welcoming,
)

_SET_ADDRESS = Advice(
    "set FEDERATION/ADDRESSES in oned.conf", kubernetes="set spec.federation.address"
)

_INQUIRY = b"OneZone inquiry"


def invite(call: Call, name: str, seconds: int) -> Token:
    """Store an invitation for the zone ``name``, and return its token, valid for ``seconds``.

    A standalone zone becomes the master of a new federation.
    """
    cipher = sealing.zones_key(call)
    own = call.membership
    addresses = _addresses(call)
    # The random digits themselves become public, as the federation's UUID.
    secret = cipher.sign(f"token {call.fresh}")[:32]
    new_credentials = certificates.create(cipher.sign(f"certificate {call.fresh}"), cipher)
    credentials = own.credentials if own.epoch and own.credentials else new_credentials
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
    """In the joining zone: build the request to join with ``token``. Nothing is stored yet.

    ``password`` is that of oneadmin in the master. ``accounts`` says whether to keep or replace
    this zone's own users and groups. ``new_id`` asks for a new zone ID instead of a former one.

    Returns:
        The instruction for the server to contact the master, or None if the zone has already joined
        with this token.

    Raises:
        Failure: the zone cannot join now, it created the token itself, or it has lost the
            membership that the token gave it.
    """
    cipher = sealing.zones_key(call)
    own = call.membership
    # Two zones may share a one_key, but the first part of their history differs. A restore only
    # appends to the history, so it does not change the certificate.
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
    if protection.is_on(call.reader):
        call.warn("This zone protects its credentials, so every zone of the federation will.")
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
    """Validate an application as a dry run, and return an overview of the master's state.

    Anyone can send an inquiry. If this zone has become a slave, an applicant that is already a
    member gets a referral to the current master.

    Raises:
        Failure: the signature or password is wrong, or the application would be refused.
    """
    applicant = inquiry.application.applicant
    own = call.membership
    _check_certificate(applicant)
    # A member needs no token, so this alone keeps others from testing passwords here.
    if not certificates.has_signed(applicant.certificate, _INQUIRY, inquiry.proof):
        raise action_error("The application is not signed with its certificate's key")
    members = sorted(membership.members(call.reader), key=lambda zone: zone.zone_id != own.zone_id)
    if own.epoch and own.is_slave and welcoming.member_with(call, applicant.certificate):
        known = {zone.zone_id: zone for zone in members}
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
    """In the master: validate an application, store its zone as a member, and return the reply.

    Anyone can send an application. An invalid one raises ``Failure``.
    """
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
    """Raise ``Failure`` unless the applicant has a valid self-signed zone certificate."""
    if not certificates.is_valid(applicant.certificate):
        raise action_error("The application has no zone's certificate")


def _check_password(call: Call, application: Application) -> None:
    """Raise ``Failure`` unless the application has the password hash of this zone's oneadmin."""
    stored = call.view(User, ONEADMIN).password
    if not password_hashes.matches_digest(call, stored, application.password):
        raise action_error(
            f"{WRONG_MASTER_PASSWORD}. Give that one, or set it in this zone first",
            attribute="password",
        )


def _addresses(call: Call) -> tuple[str, ...]:
    """Return each ``host:port`` where other zones reach this one. Raise ``Failure`` if none."""
    if not (addresses := settings.addresses(call)):
        raise action_error(f"The zone's ENDPOINT names no host: {_SET_ADDRESS.fit(here())}")
    return addresses
