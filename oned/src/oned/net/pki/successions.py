"""Each CA signs its successor, so that a server which has missed a rotation can trust the new one.

Dates do not matter here: the former CA may have expired.
"""

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

import msgspec
from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from oned.base.errors import PeerError
from oned.net.pki.authority import Authority
from oned.net.pki.files import PUBLIC, read_file, write

FILE = "successions.json"
KEPT = 64
"""How many rotations a server may miss."""

_PURPOSE = b"OneZone CA succession\n"
_ALGORITHM = ec.ECDSA(hashes.SHA256())


class Succession(msgspec.Struct, frozen=True):
    """Two CA certificates (PEM), and the former's signature of the successor."""

    former: bytes
    successor: bytes
    signature: bytes


def read(directory: Path) -> list[Succession]:
    """Return the successions in a CA's directory, oldest first.

    Raises:
        PeerError: the file is unreadable or damaged.
    """
    path = directory / FILE
    try:
        return msgspec.json.decode(read_file(path), type=list[Succession]) if path.exists() else []
    except msgspec.MsgspecError as error:
        raise PeerError(f"{path} is damaged: restore or delete it ({error})") from None


def endorse(directory: Path, former: Authority, successor: x509.Certificate) -> None:
    """Sign the next CA with the current one's key, and add the result to the successions file."""
    text = successor.public_bytes(serialization.Encoding.PEM)
    signed = Succession(former.certificate_pem, text, former.key.sign(_PURPOSE + text, _ALGORITHM))
    write(directory / FILE, msgspec.json.encode([*read(directory), signed][-KEPT:]), PUBLIC)


def follow(
    trusted: Iterable[x509.Certificate], successions: list[Succession]
) -> list[x509.Certificate]:
    """Return the ``trusted`` CAs, and those to which a chain of signed successions leads from them.

    ``successions`` must be oldest first, and only the last ``KEPT`` count. The signatures are
    verified, so the successions may come from an untrusted source.
    """
    known = list(trusted)
    for succession in successions[-KEPT:]:
        if any(_has_signed(authority, succession) for authority in known):
            known.append(x509.load_pem_x509_certificate(succession.successor))
    return known


def _has_signed(authority: x509.Certificate, succession: Succession) -> bool:
    """Return True if the succession's signature was made with the key of ``authority``."""
    if isinstance(key := authority.public_key(), ec.EllipticCurvePublicKey):
        with suppress(InvalidSignature):
            key.verify(succession.signature, _PURPOSE + succession.successor, _ALGORITHM)
            return True
    return False
