"""The certificates, settings and credentials that the CA's server hands out."""

from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec

from oned.base import textfiles
from oned.base.clock_and_rng import SYSTEM
from oned.base.errors import JoinError
from oned.config import Config, Environment, for_member
from oned.fitness.clocks import JUMP_SECONDS, ZoneClock
from oned.leader_hooks.addresses import named_addresses
from oned.net import pki
from oned.net.pki import successions
from oned.net.pki.files import read_file
from oned.net.pki.latest_keys import LatestKeys
from oned.server import identity
from oned.server.enrolment.messages import CertificateRequest, Certified
from oned.server.installation import network
from oned.storage import clock_file

CREDENTIAL_BYTES = 64 * 1024
_CREDENTIALS = ("*_auth", "*_key")


def check_clock(database: Path) -> None:
    """Check that this machine's clock is close enough to the zone's time to date a certificate.

    Raises:
        JoinError: they differ by more than ``JUMP_SECONDS``, according to the time that the server
            has saved beside ``database``.
    """
    if (time := _differing_time(database)) is not None:
        raise JoinError(
            f"no certificate is issued while this machine's clock differs from the zone's time,"
            f" {datetime.fromtimestamp(time, UTC):%Y-%m-%d %H:%M} UTC: see 'onezone check'."
            f" If the clock is right and the server cannot start, delete {database}.clock"
        )


def _differing_time(database: Path) -> float | None:
    """Return the zone's time if it is over ``JUMP_SECONDS`` from this machine's clock; else None.

    It is also None unless the server had already seen such a difference when it last saved its
    time.
    """
    memory = clock_file.read(database)
    if memory is None or abs(memory.own - memory.time) <= JUMP_SECONDS:
        return None
    time = ZoneClock("", SYSTEM, memory).wall()
    return time if abs(time - SYSTEM.wall()) > JUMP_SECONDS else None


@dataclass(frozen=True, slots=True)
class Zone:
    """The zone of this server.

    Attributes:
        config: this server's oned.conf.
        environment: this server's identity.
        authority: the CA's directory.
        backdates: certificates begin with the CA, so they stay valid if the clock is set back.
    """

    config: Config
    environment: Environment
    authority: Path
    backdates: bool = False

    @property
    def database(self) -> Path:
        return self.environment.var / "one.db"

    def certify(
        self, name: str, question: CertificateRequest, presented: x509.Certificate | None = None
    ) -> Certified | None:
        """Sign the peer or API certificate that the server ``name`` requests; None for a
        non-member.

        The key of a peer certificate is recorded as that server's latest. ``presented`` is the
        certificate with which the server has authenticated itself.

        Raises:
            PeerError: the signing request is invalid, or the CA cannot be loaded or may not issue.
            JoinError: this machine's clock is behind the zone's time.
        """
        # After a long stop, the zone's time lags until an administrator accepts the date, which
        # needs a quorum, and so certificates. Backdated ones are valid by either time.
        zone_time = _differing_time(self.database)
        is_ahead = zone_time is not None and zone_time < SYSTEM.wall()
        if not is_ahead:
            check_clock(self.database)
        is_lasting = self.backdates or is_ahead
        authority = pki.load_authority(self.authority)
        hosts = self._hosts_of(name)
        if hosts is None:
            return None
        key: ec.EllipticCurvePublicKey = pki.requested_key(question.request)
        if question.api:
            if name == self.environment.server_name:
                own = network.own_hosts(name, hosts[0], network.observe_interfaces())
                hosts = tuple(dict.fromkeys((*hosts, *own)))
            named = pki.named_hosts(self._with_retired(authority), question.replaces)
            replaced = x509.load_pem_x509_certificate(question.replaces.encode()) if named else None
            if replaced and replaced.public_key() == key:  # Its owner asks for new addresses.
                named = tuple(
                    dict.fromkeys((*named, *api_hosts(self.config, self.database, hosts)))
                )
            # Either there is no certificate, or it is another server's, which anyone can obtain.
            elif not set(named) & set(hosts):
                named = api_hosts(self.config, self.database, hosts)
            certificate = pki.sign_api(authority, hosts=named, key=key, is_lasting=is_lasting)
        else:
            certificate = pki.sign_server(
                authority, name, hosts=hosts, key=key, is_lasting=is_lasting
            )
            self.note_issued(name, certificate, presented)
        return Certified(certificate.decode(), authority.trusted_pem.decode())

    def note_issued(self, name: str, text: bytes, replaced: x509.Certificate | None = None) -> None:
        """Record the key of a new certificate (PEM) as the server's latest."""
        certificate = x509.load_pem_x509_certificate(text)
        LatestKeys(self.authority).note_issued(name, certificate, self.server_id(name), replaced)

    def server_id(self, name: str) -> int | None:
        """Return the ID of a member, or None if there is none of this name."""
        member = identity.members(self.environment).named(name)
        return None if member is None else member.server_id

    def _with_retired(self, authority: pki.Authority) -> pki.Authority:
        """Return a copy of ``authority`` that also trusts the zone's former CAs.

        So a member that missed a rotation keeps the names in its API certificate.
        """
        history = successions.read(self.authority)
        retired = [x509.load_pem_x509_certificate(succession.former) for succession in history]
        return replace(authority, trusted=(*authority.trusted, *retired))

    def settings(self) -> str:
        """Return oned.conf for another server: the same, except that its ID comes from the zone."""
        try:
            return for_member(textfiles.read_text(self.config.path))
        except OSError as error:
            raise JoinError(f"{self.config.path} cannot be read: {error}") from error

    def credentials(self) -> dict[str, str]:
        """Return the text of the login and key files of oneadmin and the services, by file name.

        Files over ``CREDENTIAL_BYTES`` are left out, except oneadmin's login. Raise ``JoinError``
        if that is missing, or a file cannot be decoded.
        """
        own = self.environment.auth_file
        if not own.is_file():
            raise JoinError(f"{own} is missing on the CA's server")
        candidates = {path for pattern in _CREDENTIALS for path in own.parent.glob(pattern)} - {own}
        files = [path for path in sorted(candidates) if path.is_file()]
        small = [path for path in files if path.stat().st_size <= CREDENTIAL_BYTES]
        # ONE_AUTH may give oneadmin's file another name here.
        named = {path.name: path for path in small} | {"one_auth": own}
        return {name: _credential(name, path) for name, path in named.items()}

    def _hosts_of(self, name: str) -> tuple[str, ...] | None:
        """Return the hosts in a member's endpoints, or None if it is not a member.

        For a solo server, return the host of its endpoint.
        """
        if self.config.federation.solo:
            return (urlsplit(self.environment.server_endpoint).hostname or name,)
        member = identity.members(self.environment).named(name)
        if member is None:
            return None
        places = (urlsplit(member.endpoint), urlsplit(f"//{member.peer_endpoint}"))
        return tuple(dict.fromkeys(place.hostname for place in places if place.hostname))


def api_hosts(config: Config, database: Path, own: tuple[str, ...]) -> tuple[str, ...]:
    """Return the hosts at which clients reach a server: its ``own``, and the zone's."""
    words = config.leader_hook.arguments.split() if config.leader_hook else []
    floating = [str(named.address.ip) for named in named_addresses(words)]
    public = identity.read(database) and urlsplit(identity.zone_endpoint(database)).hostname
    others = [host for host in (public, *floating) if host and host != "localhost"]
    return tuple(dict.fromkeys((*own, *others, *config.api_tls.names)))


def _credential(name: str, path: Path) -> str:
    """Return the text of a credential file, or raise ``JoinError`` if it cannot be decoded.

    A login (``*_auth``) is decoded like any text file. Any other file is a key, and must arrive
    byte for byte.
    """
    content = read_file(path)
    try:
        return textfiles.decode(content) if name.endswith("_auth") else content.decode()
    except textfiles.NotText, UnicodeDecodeError:
        raise JoinError(f"{path} on the CA's server is not UTF-8") from None
