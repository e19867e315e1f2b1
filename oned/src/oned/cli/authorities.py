"""Finds and loads the CA certificates that a client trusts.

They come from ONE_CERT_DIR, which may also hold keys and other files. Without that variable, an
endpoint is verified with the CAs that ``onezone connect`` has saved for it, and with no others.
Failing that, the system's CAs count, and on a server those of its zone and its API_TLS.
"""

import os
import re
import ssl
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from urllib.parse import quote, urlsplit
lazy import ipaddress

from oned.base import textfiles
from oned.base.errors import OnedError
from oned.cli.credentials import config_path, places
lazy from oned.agent.pem import certificate_fault
lazy from oned.cli.settings import server_variables
lazy from oned.config import Config, load_config

CERTIFICATES_MAX = 1000
"""The most files that are read from ONE_CERT_DIR."""

CERTIFICATE_BYTES = 2**20

LISTINGS_MAX = 5
"""The most attempts to read a directory whose files are being replaced."""

_SUFFIXES = (".cer", ".cert", ".crt", ".der", ".pem")


def saved_name(endpoint: str) -> str | None:
    """Return the path below ``.one`` of the CAs for an https URL's host and port, else None.

    Each file has a directory to itself, which OpenNebula's own CLI can use as ONE_CERT_DIR.
    """
    try:
        url = urlsplit(endpoint.strip())
        host = (url.hostname or "").encode("idna").decode()
        host = str(ipaddress.IPv6Address(host)) if ":" in host else host
        port = url.port or 443
    except ValueError:
        return None
    return f"trusted/{quote(host, ':')}_{port}/ca.crt" if url.scheme == "https" else None


def saved(environ: Mapping[str, str], endpoint: str) -> Path | None:
    """Return the file with the CAs that were saved for ``endpoint``, if there is one."""
    name = saved_name(endpoint)
    return next(filter(os.path.isfile, places(environ, name)), None) if name else None


def context_for(environ: Mapping[str, str], endpoint: str) -> ssl.SSLContext | None:
    """Return the TLS context for ``endpoint`` without ONE_CERT_DIR, or None for the system's.

    Raises:
        OSError: the saved file is unusable.
    """
    if path := saved(environ, endpoint):
        return context_from(path)
    if saved_name(endpoint) and os.access(conf := config_path(environ).absolute(), os.R_OK):
        with suppress(OnedError, OSError):  # The handshake then reports an unknown CA.
            return of_server(load_config(conf, server_variables(conf)))
    return None


def of_server(config: Config) -> ssl.SSLContext:
    """Return a context with the system's CAs, and those of the zone and API_TLS that are usable."""
    context = context_of("")
    context.load_default_certs()
    for path in filter(None, (config.api_tls.authority, config.peer.directory / "ca.crt")):
        with suppress(OSError):
            _load(context, path.read_bytes())
    return context


def context_from(path: Path) -> ssl.SSLContext:
    """Return ``context_of`` a file. Raise ``OSError`` if it is unreadable or has no certificate."""
    context = context_of("")
    if not _load(context, path.read_bytes()):
        raise OSError(f"it {certificate_fault(path)}")
    return context


def context_of(pem: str) -> ssl.SSLContext:
    """Return a context that trusts only the certificates in ``pem``, even if they are no roots."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    if pem:
        context.load_verify_locations(cadata=pem)
    return context


def read_directory(directory: Path) -> dict[Path, bytes | None]:
    """Return the contents of a directory's files, and retry if one vanishes.

    Files beyond the limits of number and size have None. Files are replaced by renaming, or on
    Kubernetes by changing a link. In both cases, a listed name may be gone by the time it is read.

    Raises:
        OSError: the directory or a file cannot be read.
    """
    for _ in range(LISTINGS_MAX - 1):
        with suppress(FileNotFoundError):
            return _read_listed(directory)
    return _read_listed(directory)


def _read_listed(directory: Path) -> dict[Path, bytes | None]:
    """List a directory once, and return each file's content, or None if it exceeds a limit."""
    files = sorted(path for path in directory.iterdir() if path.is_file())
    small = (path for path in files[:CERTIFICATES_MAX] if path.stat().st_size <= CERTIFICATE_BYTES)
    return dict.fromkeys(files) | {path: path.read_bytes() for path in small}


def trust(context: ssl.SSLContext, files: Mapping[Path, bytes | None]) -> list[str]:
    """Add the certificates in ``files`` to ``context``, and return warnings about unusable files.

    ``files`` has each file's content, or None if it was not read. Files that are not meant to be
    certificates get a warning only if no file is usable.
    """
    skipped = {path: content for path, content in files.items() if not _load(context, content)}
    warnings = []
    for path, content in skipped.items():
        if content is None:
            warnings.append(f"{path} is skipped: it is too large, or there are too many files.")
        elif len(skipped) == len(files) or _is_meant_as_certificate(path, content):
            warnings.append(f"{path} is skipped: it {certificate_fault(path)}.")
    return warnings


def _load(context: ssl.SSLContext, content: bytes | None) -> bool:
    """Add the PEM certificates in ``content`` to ``context``. Return False if that fails."""
    try:
        # Python accepts only ASCII, but the comments in a bundle may name CAs in any script.
        text = textfiles.decode(content or b"").encode("ascii", "replace").decode()
        context.load_verify_locations(cadata=text)
    except ssl.SSLError, ValueError, textfiles.NotText:
        return False
    return True


def _is_meant_as_certificate(path: Path, content: bytes) -> bool:
    """Return True if a file has a certificate's suffix, and is no other kind of PEM file."""
    labels = re.findall(rb"BEGIN ([A-Z0-9 ]{1,40})-", content)
    if path.suffix == ".pem" and labels:
        return any(label.endswith(b"CERTIFICATE") for label in labels)
    return path.suffix.lower() in _SUFFIXES
