"""Loads the CA certificates of ONE_CERT_DIR, which may also hold keys and other files."""

from __future__ import annotations

import re
import ssl
from collections.abc import Mapping
from pathlib import Path

from oned import textfiles
from oned.agent.pem import certificate_fault

_SUFFIXES = (".cer", ".cert", ".crt", ".der", ".pem")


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
    except (ssl.SSLError, ValueError, textfiles.NotText):
        return False
    return True


def _is_meant_as_certificate(path: Path, content: bytes) -> bool:
    """Return True if a file has a certificate's suffix, and is no other kind of PEM file."""
    labels = re.findall(rb"BEGIN ([A-Z0-9 ]{1,40})-", content)
    if path.suffix == ".pem" and labels:
        return any(label.endswith(b"CERTIFICATE") for label in labels)
    return path.suffix.lower() in _SUFFIXES
