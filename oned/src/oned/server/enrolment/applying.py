"""Joins a machine with an open invitation: it checks itself, and chooses its name and address."""

import os
import time
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec

from oned import __version__
from oned.base.errors import PeerError
from oned.config import Config, load_environment, parse_config
from oned.net import pki
from oned.net.endpoint import is_own
from oned.net.pki.files import load_key
from oned.server.enrolment import calls, joining, messages
from oned.server.enrolment.calls import Address
from oned.server.enrolment.open_invitations import Applicant
from oned.server.enrolment.tokens import Token
from oned.server.installation import checks, network, settings
from oned.server.installation.choices import Choices
from oned.server.sealing import adapting


@dataclass(frozen=True, slots=True)
class Application:
    """A join that the zone would accept. Nothing has been changed for it yet.

    Attributes:
        key: the key of an earlier attempt, or of an earlier membership in this zone.
        offer: its ``settings`` are adapted to this machine, and ``config`` is their result.
        asked: when the request for the offer began and ended, by this machine's clock.
    """

    address: Address
    token: Token
    authority: x509.Certificate
    applicant: Applicant
    key: ec.EllipticCurvePrivateKey | None
    offer: messages.Offer
    config: Config
    asked: tuple[float, float]

    @property
    def registration(self) -> dict[str, str]:
        """The new server's SERVER vector, for ``one.zone.addserver``."""
        config = self.config
        host = self.applicant.host
        scheme = urlsplit(self.offer.endpoint).scheme  # http while release 0.7 may need it
        return {
            "NAME": self.applicant.name,
            "ENDPOINT": f"{scheme}://{network.with_port(host, config.port)}/RPC2",
            "ENDPOINT_PEER": network.with_port(host, config.peer.port),
        }


def apply(
    address: Address,
    token: Token,
    authority: x509.Certificate,
    path: Path,
    choices: Choices,
) -> Application | None:
    """Ask the CA whether the token admits this machine. Return None if it names its server.

    Raises:
        OnedError: the CA is unreachable or refuses, or this machine lacks a floating IP's network.
    """
    environment = load_environment(Config())
    former, key = former_identity(path, pki.zone_of(authority))
    name = choices.name or former or environment.server_name
    host = choices.host(environment) or network.source_address(address.host)
    applicant = Applicant(name, host, pki.key_fingerprint(key.public_key()) if key else "")
    begun = time.time()
    question = messages.OfferRequest(token.secret.hex(), applicant)
    offer = calls.get_offer(address, joining.trusting(authority), question)
    asked = (begun, time.time())
    if offer is None:
        return None
    offer = msgspec.structs.replace(offer, settings=_adapted(offer, path, host, choices))
    config = parse_config(offer.settings, path=path, environ=os.environ)
    return Application(address, token, authority, applicant, key, offer, config, asked)


def former_identity(path: Path, zone_uuid: str) -> tuple[str, ec.EllipticCurvePrivateKey | None]:
    """Return the name and key that this machine has from an earlier attempt to join this zone."""
    name = ""
    key_path = path.with_name(joining.PENDING_KEY)
    peers = parse_config("", path=path, environ=os.environ).peer.directory
    for certificate in sorted(peers.glob("*.crt")):
        with suppress(PeerError):
            holder = pki.identity(certificate)
            if holder.name and holder.zone_uuid == zone_uuid:
                name = holder.name
                key_path = key_path if key_path.exists() else certificate.with_suffix(".key")
                break
    try:
        return name, load_key(key_path)
    except PeerError:
        return name, None


def _adapted(offer: messages.Offer, path: Path, host: str, choices: Choices) -> str:
    """Return the zone's oned.conf with this machine's directory, listen address and interfaces."""
    text = offer.settings.replace(f'"{offer.etc}/', f'"{path.parent}/')
    text = adapting.move_listeners(
        text,
        lambda former: former if former in ("0.0.0.0", "::") or is_own(former) else host,  # noqa: S104
    )
    config = parse_config(text, path=path)
    if ":" in host:
        text = settings.with_ipv6(text, config)
    return settings.with_own_interfaces(
        text, config, network.observe_interfaces(), choices.interface
    )


def check(application: Application, ignored: Collection[str], *, runs: bool) -> list[str]:
    """Check that the server could work on this machine, and return warnings.

    ``runs`` says that this machine's own server is running, and so holds the ports.

    Raises:
        JoinError: it could not.
    """
    config = application.config
    ports = checks.ports_of(config, has_authority=False)
    var = load_environment(config).var
    begun, ended = application.asked
    theirs = urlsplit(application.offer.endpoint)

    def faults() -> Iterator[checks.Fault]:
        """Run all checks."""
        yield from checks.of_release(__version__, application.offer.release)
        yield from checks.of_clock(begun, application.offer.time, ended)
        yield from checks.of_own_address(application.applicant.host)
        yield from checks.of_disk(var)
        yield from checks.of_ports([] if runs else ports)
        yield from checks.of_reach(theirs.hostname or "", [theirs.port or config.port])
        yield from checks.of_reach(application.address.host, [config.peer.port])
        for floating in settings.floating_of(config):
            if not runs:
                network.require_unassigned(floating, network.observe_interfaces())
            yield from checks.of_link(floating)

    return [*checks.require(faults(), ignored), *checks.doubts(config, ports)]


def admit(application: Application, api_key: ec.EllipticCurvePrivateKey) -> messages.Joined:
    """Take a seat of the invitation, and return the server's files. The zone does not list it yet.

    Raises:
        OnedError: the CA refuses. The join can be repeated.
    """
    path = application.config.path
    name = application.applicant.name
    host = application.applicant.host
    question = messages.AdmitRequest(
        secret=application.token.secret.hex(),
        name=name,
        host=host,
        request=pki.create_request(joining.pending_key(path, application.key)),
        api_request=pki.create_request(api_key),
        api_hosts=network.own_hosts(name, host, network.observe_interfaces()),
    )
    context = joining.trusting(application.authority)
    joined = calls.call(application.address, context, messages.ADMIT, question, messages.Joined)
    return msgspec.structs.replace(joined, settings=application.offer.settings)
