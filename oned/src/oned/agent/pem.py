"""Explains why a key or certificate file could not be loaded. OpenSSL only says "PEM lib".

Call these functions after loading has failed. Their messages never quote the file's content.
"""

from __future__ import annotations

import re
from pathlib import Path

_BYTES_MAX = 2**20
_KEY = "private key"
_CERTIFICATE = "certificate"
_LABELS = {
    _KEY: rb"[A-Z ]{0,20}PRIVATE KEY",
    _CERTIFICATE: rb"(?:TRUSTED |X509 )?CERTIFICATE",
    "certificate request": rb"(?:NEW )?CERTIFICATE REQUEST",
    "public key": rb"[A-Z ]{0,20}PUBLIC KEY",
}


def key_fault(path: str | Path) -> str:
    """Return why a file gave no private key, as words that follow its name: "is empty"."""
    return _fault(Path(path), _KEY)


def certificate_fault(path: str | Path) -> str:
    """Return why a file gave no certificate, as words that follow its name: "is empty"."""
    return _fault(Path(path), _CERTIFICATE)


def _fault(path: Path, wanted: str) -> str:
    """Read a file, and return why it holds no usable ``wanted``, which is a key of ``_LABELS``."""
    try:
        with path.open("rb") as file:
            content = file.read(_BYTES_MAX)
    except OSError as error:
        return f"cannot be read: {error.strerror}"
    if not content.strip():
        return "is empty"
    held = [name for name, label in _LABELS.items() if re.search(b"BEGIN %b-" % label, content)]
    if content.startswith((b"ssh-", b"ecdsa-")):
        held.append("public key")
    if wanted not in held:
        return f"holds no PEM {wanted}" + (f", but a {held[0]}" if held else "")
    if wanted == _KEY and re.search(rb"BEGIN ENCRYPTED|4,ENCRYPTED", content):
        return "is encrypted: store the key without a passphrase, with mode 0600"
    if wanted == _KEY and b"BEGIN OPENSSH" in content:
        return "holds an OpenSSH key, which works only for SSH, intact and without a passphrase"
    return f"holds a {wanted} that is damaged or of an unsupported type"
