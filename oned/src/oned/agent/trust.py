"""How every HTTPS, LDAPS and S3 client verifies a server. It is here for the agent to use too."""

from __future__ import annotations

import errno
import ssl
from functools import cache
from pathlib import Path

from oned.agent.pem import certificate_fault


class _UnusableFile(OSError):
    """A CA file cannot be loaded. The message and ``strerror`` name the file and the cause."""

    def __str__(self) -> str:
        return str(self.strerror)


def client_context(cafile: str | Path | None = None, capath: str | None = None) -> ssl.SSLContext:
    """Return a TLS context that trusts the CAs in ``cafile`` and ``capath``, or else the system's.

    Strict X.509 checks are turned off. With them, Python 3.13 and later would refuse a CA without
    the key usage extension, which is what a plain ``openssl req -x509`` creates.

    Raises:
        OSError: the file cannot be read, or has no certificate. Its text names file and cause.
    """
    try:
        context = ssl.create_default_context(cafile=cafile, capath=capath)  # noqa: TID251
    except OSError as error:
        if not cafile:
            raise
        if isinstance(error, ssl.SSLError):
            raise _UnusableFile(errno.EINVAL, f"{cafile} {certificate_fault(cafile)}") from None
        raise OSError(error.errno, f"{error.strerror}: {cafile}") from None
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


@cache
def system_context() -> ssl.SSLContext:
    """Return one shared context for the system's CAs, which take a while to load."""
    return client_context()
