"""Rotates a zone's CA without downtime.

There are three stages. Every server needs the files of one stage before the next one begins:

1. Both CAs are trusted, and the old one issues.
2. The new one issues, and the old key is deleted.
3. Only the new one is trusted, so certificates from the old one are rejected.

The files show the stage: ``next.key`` exists only in the first, and ``ca.crt`` has both
certificates until the third. If the old key is lost, the new one is ``ca.key`` from the start, and
the file ``waiting`` marks the first stage.
"""

from enum import IntEnum
from pathlib import Path

from cryptography.hazmat.primitives import serialization

from oned.base.errors import PeerError
from oned.net.pki import successions
from oned.net.pki.authority import WAITING, generate, load_authority, zone_of
from oned.net.pki.files import (
    AUTHORITY_CERTIFICATE,
    AUTHORITY_KEY,
    PRIVATE,
    PUBLIC,
    key_pem,
    load_certificates,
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
    """Advance the CA in ``directory`` by one stage, and return the stage reached.

    If no rotation is in progress, this creates a new CA and begins one. An interrupted call is safe
    to repeat.

    Raises:
        PeerError: a file is missing, invalid or cannot be written.
    """
    authority = load_authority(directory)
    if authority.is_waiting:
        try:
            (directory / WAITING).unlink()
        except OSError as error:
            raise PeerError(f"{directory / WAITING} cannot be deleted: {error.strerror}") from error
        return Stage.ISSUING
    others = [ca for ca in authority.trusted if ca != authority.certificate]
    key_path = directory / NEXT_KEY
    if key_path.exists():
        next_key = load_key(key_path).public_key()
        if any(ca.public_key() == next_key for ca in others):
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


def endorse_next(directory: Path) -> None:
    """Sign the next CA with the current CA's key, and store the signature in ``directory``.

    Do nothing outside the first stage. Call this before ``rotate`` deletes the old key.
    """
    authority = load_authority(directory)
    if (directory / NEXT_KEY).exists():
        next_key = load_key(directory / NEXT_KEY).public_key()
        for certificate in authority.trusted:
            if certificate.public_key() == next_key:
                successions.endorse(directory, authority, certificate)


def replace_lost(directory: Path, lost: Path) -> Stage:
    """Create a CA in ``directory`` to replace one whose key is lost, and return the first stage.

    ``lost`` is a file with the CA certificates that the servers trust now.

    Raises:
        PeerError: the directory has a key, or a file is invalid or cannot be written.
    """
    for key_path in (directory / AUTHORITY_KEY, directory / NEXT_KEY):
        if key_path.exists():
            raise PeerError(f"{key_path} exists: leave out --lost, or move a useless key away")
    trusted = load_certificates(lost)
    certificate, key = generate(zone_of(trusted[0]))
    bundle = b"".join(ca.public_bytes(serialization.Encoding.PEM) for ca in (*trusted, certificate))
    write(directory / WAITING, b"", PUBLIC)
    write(directory / AUTHORITY_CERTIFICATE, bundle, PUBLIC)
    write(directory / AUTHORITY_KEY, key_pem(key), PRIVATE)
    return Stage.TRUSTED
