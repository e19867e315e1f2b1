"""The paths, size limits and TLS contexts of the federation's port.

Bodies are MessagePack, and errors are plain text. A ``chain`` is this zone's certificate and key in
PEM.
"""

import hashlib
import ssl
from collections.abc import Iterable

from aiohttp import StreamReader

from oned.net import tls

HELLO = "/1/hello/"
"""GET, followed by a fingerprint: does this server lead, and is that zone a member?

It needs no certificate, since a handshake with an unknown one fails without saying why.
"""

CALL = "/1/call"
"""POST, with a member's certificate: a ``Request`` and its ``Reply``."""

JOIN = "/1/join"
"""POST, without a certificate: an ``Application`` and its ``Admission``."""

INQUIRE = "/1/inquire"
"""POST, without a certificate: an ``Inquiry``, and its ``Overview`` or ``Referral``."""

JOIN_BYTES = 16 * 1024

SUCCESSIONS = "/1/successions"
"""POST, without a certificate: the ``Successions`` that each side knows.

They certify themselves, so zones can exchange them while neither knows the other's present key.
"""

SUCCESSIONS_BYTES = 256 * 1024

UNKNOWN_OUTCOME = 500
"""The status of a request that may have run. Any other but 200 means that it did not."""


def fingerprint(der: bytes) -> str:
    """Return the SHA-256 of a certificate in DER, in hexadecimal."""
    return hashlib.sha256(der).hexdigest()


async def read(stream: StreamReader, limit: int) -> bytearray | None:
    """Read a whole body; None if it has more than ``limit`` bytes."""
    body = bytearray()
    async for chunk in stream.iter_any():
        body += chunk
        if len(body) > limit:
            return None
    return body


def server_context(chain: bytes, trusted: Iterable[str]) -> ssl.SSLContext:
    """Return a TLS context that accepts clients with a ``trusted`` certificate, or with none."""
    context = _context(ssl.PROTOCOL_TLS_SERVER, chain, trusted)
    context.verify_mode = ssl.CERT_OPTIONAL
    context.num_tickets = 0  # A resumed session would skip the check.
    return context


def client_context(chain: bytes | None, trusted: str | None) -> ssl.SSLContext:
    """Return a TLS context that presents ``chain``, if any, and accepts only ``trusted``.

    If ``trusted`` is None, any server is accepted, and the caller must verify it.
    """
    context = _context(ssl.PROTOCOL_TLS_CLIENT, chain, [trusted] if trusted else [])
    context.check_hostname = False
    context.verify_mode = ssl.CERT_REQUIRED if trusted else ssl.CERT_NONE
    return context


def _context(protocol: int, chain: bytes | None, trusted: Iterable[str]) -> ssl.SSLContext:
    """Return a TLS 1.3 context that presents ``chain``, if any, and trusts these certificates."""
    context = ssl.SSLContext(protocol)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    if bundle := "".join(trusted):
        context.load_verify_locations(cadata=bundle)
    if chain is not None:
        tls.load_chain_from_memory(context, chain)
    return context
