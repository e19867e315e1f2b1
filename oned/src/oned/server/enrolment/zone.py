"""What the CA's own server knows of the zone, and gives to others."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from cryptography.hazmat.primitives.asymmetric import ec

from oned import textfiles
from oned.config import Config, Environment, for_member
from oned.errors import JoinError
from oned.net import pki
from oned.net.pki.files import read_file
from oned.server import identity
from oned.server.enrolment.messages import CertificateRequest, Certified

CREDENTIAL_BYTES = 64 * 1024
_CREDENTIALS = ("*_auth", "*_key")


@dataclass(frozen=True, slots=True)
class Zone:
    """The zone of this server.

    Attributes:
        config: its oned.conf.
        environment: who it is.
        authority: directory of the CA.
    """

    config: Config
    environment: Environment
    authority: Path

    @property
    def database(self) -> Path:
        return self.environment.var / "one.db"

    def certify(self, name: str, question: CertificateRequest) -> Certified | None:
        """A new certificate for a server; None when it is no member.

        Raises:
            PeerError: the request is none, or the CA cannot be used.
        """
        authority = pki.load_authority(self.authority)
        hosts = self._hosts_of(name)
        if hosts is None:
            return None
        key: ec.EllipticCurvePublicKey = pki.requested_key(question.request)
        if question.api:
            named = pki.named_hosts(authority, question.replaces)
            if not set(named) & set(hosts):  # none, or another server's, which anybody can see
                named = self._api_hosts(hosts)
            certificate = pki.sign_api(authority, hosts=named, key=key)
        else:
            certificate = pki.sign_server(authority, name, hosts=hosts, key=key)
        return Certified(certificate.decode(), authority.trusted_pem.decode())

    def settings(self) -> str:
        """oned.conf for another server: the same, but for its id, which it learns from the zone."""
        try:
            return for_member(textfiles.read_text(self.config.path))
        except OSError as error:
            raise JoinError(f"{self.config.path} cannot be read: {error}") from error

    def credentials(self) -> dict[str, str]:
        """oneadmin's, those of OpenNebula's services, and the key of encrypted attributes."""
        own = self.environment.auth_file
        if not own.is_file():
            raise JoinError(f"{own} is missing on the CA's server")
        found = {path for pattern in _CREDENTIALS for path in own.parent.glob(pattern)} - {own}
        files = [path for path in sorted(found) if path.is_file()]
        small = [path for path in files if path.stat().st_size <= CREDENTIAL_BYTES]
        # oneadmin's may have another name here, by ONE_AUTH.
        named = {path.name: path for path in small} | {"one_auth": own}
        return {name: _credential(name, path) for name, path in named.items()}

    def _hosts_of(self, name: str) -> tuple[str, ...] | None:
        """Where a member is reached."""
        owner = identity.read(self.database)
        member = None if owner is None else owner.configuration.named(name)
        if member is None:
            return None
        places = (urlsplit(member.endpoint), urlsplit(f"//{member.peer_endpoint}"))
        return tuple(dict.fromkeys(place.hostname for place in places if place.hostname))

    def _api_hosts(self, own: tuple[str, ...]) -> tuple[str, ...]:
        """Where clients reach a server: its own addresses, and the zone's floating one."""
        floating = urlsplit(identity.zone_endpoint(self.database)).hostname
        return own if floating in (None, "localhost", *own) else (*own, str(floating))


def _credential(name: str, path: Path) -> str:
    """A login as text. Anything else is a key, and must arrive byte for byte."""
    content = read_file(path)
    try:
        return textfiles.decode(content) if name.endswith("_auth") else content.decode()
    except (textfiles.NotText, UnicodeDecodeError):
        raise JoinError(f"{path} on the CA's server is not UTF-8") from None
