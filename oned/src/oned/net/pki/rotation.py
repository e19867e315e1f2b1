"""Rotates a zone's CA without downtime.

There are three stages. Every server needs the files of one stage before the next one begins:

1. Both CAs are trusted, and the old one issues.
2. The new one issues, and the old key is deleted.
3. Only the new one is trusted, so certificates from the old one are rejected.

The files show the stage: ``next.key`` exists only in the first, and ``ca.crt`` has both
certificates until the third.
"""

from __future__ import annotations

from enum import IntEnum
from pathlib import Path

from cryptography.hazmat.primitives import serialization

from oned.errors import PeerError
from oned.net.pki.authority import generate, load_authority
from oned.net.pki.files import (
    AUTHORITY_CERTIFICATE,
    AUTHORITY_KEY,
    PRIVATE,
    PUBLIC,
    key_pem,
    load_key,
    write,
)

NEXT_KEY = "next.key"


class Stage(IntEnum):
    """The stage that ``rotate`` has reached."""

    TRUSTED = 1
    ISSUING = 2
    ALONE = 3


def rotate(directory: Path) -> Stage:
    """Advance the CA in ``directory`` by one stage. Safe to repeat after an interruption.

    Raises:
        PeerError: a file is missing, invalid or cannot be written.
    """
    authority = load_authority(directory)
    others = [each for each in authority.trusted if each != authority.certificate]
    key_path = directory / NEXT_KEY
    if key_path.exists():
        following = load_key(key_path).public_key()
        if any(each.public_key() == following for each in others):
            try:
                key_path.replace(directory / AUTHORITY_KEY)
            except OSError as error:
                raise PeerError(f"{key_path} cannot be renamed: {error.strerror}") from error
            return Stage.ISSUING
    elif others:
        write(directory / AUTHORITY_CERTIFICATE, authority.certificate_pem, PUBLIC)
        return Stage.ALONE
    certificate, key = generate(authority.zone_uuid)
    write(key_path, key_pem(key), PRIVATE)
    both = authority.certificate_pem + certificate.public_bytes(serialization.Encoding.PEM)
    write(directory / AUTHORITY_CERTIFICATE, both, PUBLIC)
    return Stage.TRUSTED
