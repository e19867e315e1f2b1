"""Replacing a zone's CA while its servers go on.

There are three stages. Every server has to have the files of one before the next one begins:

1. a new CA is trusted beside the old one, which still issues;
2. the new one issues, and the old key is gone;
3. the new one alone is trusted: whatever the old one issued opens nothing any more.

The files tell the stage: ``next.key`` is there between the first two, and ``ca.crt`` holds both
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
    """What a call of ``rotate`` has done."""

    TRUSTED = 1
    ISSUING = 2
    ALONE = 3


def rotate(directory: Path) -> Stage:
    """Go one stage on with the CA in ``directory``. Interrupted, it can be called again.

    Raises:
        PeerError: a file is missing, unusable or cannot be written.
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
