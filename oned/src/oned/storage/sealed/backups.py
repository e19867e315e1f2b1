"""Seals (encrypts and signs) and unseals backups.

Besides the database, a sealed backup has a manifest with the files of the zone's identity, such as
its keys.
"""

from collections.abc import Mapping
from pathlib import Path

import msgspec
lazy import pyrage

from oned.base.errors import StorageError
from oned.storage.sealed import envelope
from oned.storage.sealed.keys import FOLDER, Keyring, RecoveryKey, SealingKey

DEPOSIT_SUFFIX = ".age"
_PURPOSE = "a backup"


class File(msgspec.Struct, frozen=True):
    """A file of the zone's identity. ``is_roots``: it belongs to root, not to the server's user."""

    content: bytes
    mode: int = 0o600
    is_roots: bool = False


class Manifest(msgspec.Struct):
    """What a sealed backup has besides the database.

    Attributes:
        origin: identifies the zone's creation, also for a solo server.
        server: the name of the server that sealed it.
        etc: the directory of that server's oned.conf.
        files: by a relative name, whose first part says where the file belongs.
        named: the names of the files that settings refer to, by their paths on that server.
        left_out: the reason for each file that is missing, by the same names.
    """

    zone_uuid: str = ""
    origin: str = ""
    index: int = 0
    server: str = ""
    etc: str = ""
    files: dict[str, File] = {}
    named: dict[str, str] = {}
    left_out: dict[str, str] = {}

    def warnings(self) -> list[str]:
        """Return a warning for each file that was left out of the backup."""
        return [f"the backup lacks {name}: {reason}" for name, reason in self.left_out.items()]


def seal(path: Path, target: Path, manifest: Manifest, *keys: SealingKey) -> None:
    """Encrypt and sign the plain backup ``path`` with its ``manifest``, and write the result to
    ``target``, for one or two ``keys``.

    Raises ``StorageError`` if a key is damaged or I/O fails.
    """
    envelope.seal(path, target, *keys, purpose=_PURPOSE, details=manifest)


def unseal(path: Path, target: Path, key: RecoveryKey) -> Manifest:
    """Write the plain backup to ``target``, and return the manifest, with its deposits' files.

    Raises:
        StorageError: the key or the author is wrong, or the file is damaged.
    """
    details = envelope.unseal(path, target, key, purpose=_PURPOSE)
    try:
        manifest = msgspec.json.decode(details, type=Manifest)
    except msgspec.MsgspecError as error:
        raise StorageError(f"{path.name} has an invalid manifest: {error}") from None
    for name in sorted(manifest.files):
        if name.startswith(f"etc/{FOLDER}/") and name.endswith(DEPOSIT_SUFFIX):
            _open_deposit(manifest, name, key)
    for name in manifest.files:
        if {"", ".", ".."} & set(name.split("/")) or not name.isprintable():
            raise StorageError(f"{path.name} has a file with the invalid name {name!a}")
        manifest.left_out.pop(name, None)
    return manifest


def opened(path: Path, keyring: Keyring) -> Manifest | None:
    """Unseal the backup at ``path`` in place, and return its manifest; None if it is not sealed.

    Raises:
        StorageError: see ``unseal``. A plain file is refused if the user has named a key, because
            anyone who can replace a sealed file could otherwise avoid the signature.
    """
    if envelope.is_sealed(path):
        return unseal(path, path, keyring.opening_key(path.name))
    if keyring.given:
        raise StorageError(
            f"{path.name} is not a sealed backup, so the recovery key cannot verify its author."
            " If it is a plain backup that you trust, give no key"
        )
    return None


def build_deposit(files: Mapping[str, File], key: SealingKey) -> bytes:
    """Encrypt files that a server must put into its backups, but may not read."""
    return bytes(pyrage.encrypt(msgspec.json.encode(files), key.recipients()))


def read_deposit(deposit: bytes, key: RecoveryKey) -> dict[str, File] | None:
    """Decrypt the result of ``build_deposit``; None if it is damaged or for another key."""
    try:
        return msgspec.json.decode(pyrage.decrypt(deposit, key.identities), type=dict[str, File])
    except pyrage.DecryptError, OSError, msgspec.MsgspecError:
        return None


def _open_deposit(manifest: Manifest, name: str, key: RecoveryKey) -> None:
    """Replace the deposit ``name`` in ``manifest.files`` with its decrypted files.

    Files already in the manifest are newer, and are kept. An unreadable deposit is recorded in
    ``manifest.left_out``.
    """
    files = read_deposit(manifest.files.pop(name).content, key)
    if files is None:
        manifest.left_out[name] = "it is damaged, or was encrypted to another recovery key"
    else:
        manifest.files = files | manifest.files
