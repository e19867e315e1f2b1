"""A CA that stands for a public one, such as Let's Encrypt: a root, and an intermediate."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID

PEM = serialization.Encoding.PEM

type Key = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey


@dataclass(frozen=True)
class Issued:
    """A certificate, its key, and the CA that has issued it."""

    certificate: x509.Certificate
    private: Key
    issuer: Issued | None

    @property
    def pem(self) -> str:
        """The certificate alone."""
        return self.certificate.public_bytes(PEM).decode()

    @property
    def chain(self) -> str:
        """The certificate and its issuers, without the root."""
        return self.pem + self.issuer.chain if self.issuer else ""

    @property
    def key(self) -> str:
        """The private key, unencrypted."""
        form = serialization.PrivateFormat.TraditionalOpenSSL
        return self.private.private_bytes(PEM, form, serialization.NoEncryption()).decode()

    @property
    def fingerprint(self) -> str:
        """The certificate's SHA-256."""
        return self.certificate.fingerprint(hashes.SHA256()).hex()

    def save(self, directory: Path) -> Path:
        """Write the files of certbot's live directory, and return that directory."""
        directory.mkdir(exist_ok=True)
        (directory / "fullchain.pem").write_text(self.chain)
        (directory / "privkey.pem").write_text(self.key)
        return directory


class PublicAuthority:
    """Issues certificates, with dates that count from ``now``."""

    def __init__(self, now: datetime | None = None) -> None:
        self._now = now or datetime.now(UTC)
        is_authority = [x509.BasicConstraints(ca=True, path_length=None)]
        self.root = self._sign("Root", None, is_authority, (-400, 400), None)
        self.intermediate = self._sign("Intermediate", self.root, is_authority, (-400, 400), None)

    def issue(
        self,
        *names: str,
        days: tuple[float, float] = (-1, 89),
        key: Key | None = None,
        usage: x509.ObjectIdentifier = ExtendedKeyUsageOID.SERVER_AUTH,
    ) -> Issued:
        """Return a certificate for the DNS ``names``, valid between these ``days``."""
        named = [x509.SubjectAlternativeName(map(x509.DNSName, names))] if names else []
        extensions = [*named, x509.ExtendedKeyUsage([usage])]
        return self._sign("Server", self.intermediate, extensions, days, key)

    def _sign(
        self,
        subject: str,
        issuer: Issued | None,
        extensions: Sequence[x509.ExtensionType],
        days: tuple[float, float],
        key: Key | None,
    ) -> Issued:
        key = key or ec.generate_private_key(ec.SECP256R1())
        name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, subject)])
        start, end = (self._now + timedelta(days=each) for each in days)
        signer = issuer.certificate.subject if issuer else name
        serial = x509.random_serial_number()
        builder = x509.CertificateBuilder(signer, name, key.public_key(), serial, start, end)
        for extension in extensions:
            builder = builder.add_extension(extension, critical=False)
        return Issued(builder.sign(issuer.private if issuer else key, hashes.SHA256()), key, issuer)
