"""How every HTTPS, LDAPS and S3 client verifies a server. It is here for the agent to use too."""

from __future__ import annotations

import ssl
from functools import cache
from pathlib import Path


def client_context(cafile: str | Path | None = None, capath: str | None = None) -> ssl.SSLContext:
    """Return a TLS context that trusts the CAs in ``cafile`` and ``capath``, or else the system's.

    Strict X.509 checks are turned off. With them, Python 3.13 and later would refuse a CA without
    the key usage extension, which is what a plain ``openssl req -x509`` creates.

    Raises:
        OSError: the file cannot be read, or has no certificate.
    """
    context = ssl.create_default_context(cafile=cafile, capath=capath)  # noqa: TID251
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


@cache
def system_context() -> ssl.SSLContext:
    """Return one shared context for the system's CAs, which take a while to load."""
    return client_context()
