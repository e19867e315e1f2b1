"""Reads and derives the keys of sealed (encrypted and signed) files.

No error quotes a key file's content.
"""

import os
import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Self

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
lazy import pyrage

from oned.base import textfiles
from oned.base.errors import StorageError
from oned.storage.engine import sync_path, translated

FOLDER = "sealing"
"""Beside oned.conf, where only root can write: otherwise a server could choose the recipient."""

SEALING_KEY = "sealing_key"
RECOVERY_KEY = "recovery_key"
FILE_BYTES = 16 * 1024

_SIGNING_PREFIX = "ONEZONE-SIGNING-KEY-"
_SIGNING_INFO = b"onezone signing key 1"
_SEALING_LINES = re.compile(rf"(age1[0-9a-z]{{58}})\n{_SIGNING_PREFIX}([0-9A-Fa-f]{{64}})")


class KeyMissing(StorageError):
    """The recovery key for a file is not available. The file itself may be intact."""


@dataclass(frozen=True, slots=True)
class SealingKey:
    """What servers hold. It encrypts and signs, but cannot decrypt."""

    recipient: str
    seed: bytes = field(repr=False)

    @classmethod
    def read(cls, path: Path) -> Self:
        """Read a key file; raises StorageError."""
        match = _SEALING_LINES.fullmatch("\n".join(_read_lines(path, "sealing key").values()))
        if match is None:
            raise StorageError(f"{path} is not a sealing key: write it again with 'onedb seal'")
        return cls(match[1], bytes.fromhex(match[2]))

    def text(self) -> str:
        """Return the content of this key's file, including the secret signing key."""
        return (
            "# OneZone sealing key. It signs backups and cannot open them. Keep it secret.\n"
            f"{self.recipient}\n{_SIGNING_PREFIX}{self.seed.hex()}\n"
        )

    def signer(self) -> Ed25519PrivateKey:
        """Return the Ed25519 private key that signs sealed files."""
        return Ed25519PrivateKey.from_private_bytes(self.seed)

    def recipients(self) -> list[Any]:
        """Return the public key to encrypt to, as a list of one recipient for pyrage.

        Raises:
            StorageError: the key is malformed.
        """
        try:
            return [pyrage.x25519.Recipient.from_str(self.recipient)]
        except pyrage.RecipientError:
            raise StorageError(
                "the sealing key is damaged: write it again with 'onedb seal'"
            ) from None


@dataclass(frozen=True, slots=True)
class RecoveryKey:
    """The identities in an age key file. The first is the current one, and all of them decrypt."""

    identities: list[Any] = field(repr=False)

    @classmethod
    def generate(cls) -> Self:
        return cls([pyrage.x25519.Identity.generate()])

    @classmethod
    def read(cls, path: Path) -> Self:
        """Read a key file; raises StorageError."""
        identities = []
        for number, line in _read_lines(path, "recovery key").items():
            try:
                identities.append(pyrage.x25519.Identity.from_str(line.upper()))
            except pyrage.IdentityError:
                is_public = line.startswith(("age1", _SIGNING_PREFIX))
                cause = "it can only seal" if is_public else "it must be AGE-SECRET-KEY-1…, whole"
                raise StorageError(f"{path}:{number} is not a recovery key: {cause}") from None
        if not identities:
            raise StorageError(f"{path} holds no recovery key: a line AGE-SECRET-KEY-1… is needed")
        return cls(identities)

    def text(self) -> str:
        """Return the content of this key's file, with each secret identity and its public key."""
        return "# OneZone recovery key. With a sealed backup, it gives the whole zone.\n" + "".join(
            f"# public key: {identity.to_public()}\n{identity}\n" for identity in self.identities
        )

    def save(self, path: Path) -> None:
        """Write the key to a new file with mode 0600, and sync it; raises StorageError."""
        try:
            with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
                file.write(self.text())
            sync_path(path)
            sync_path(path.parent)
        except FileExistsError:
            raise StorageError(
                f"{path} exists, and is never overwritten. To use that key, give --recovery-key"
            ) from None
        except OSError as error:
            raise translated(error, f"write the recovery key {path}") from error

    def sealing_keys(self) -> list[SealingKey]:
        """Derive one sealing key from each age private key in this recovery key, the current one
        first.
        """
        return [
            SealingKey(
                str(identity.to_public()),
                HKDF(SHA256(), 32, None, _SIGNING_INFO).derive(str(identity).upper().encode()),
            )
            for identity in self.identities
        ]


@dataclass(frozen=True, slots=True)
class Keyring:
    """Says where the keys are. They are read at each use, so a new one needs no restart.

    Attributes:
        folder: the server's ``FOLDER``; empty if there is no server.
        given: the path of a recovery key that the user has named, or empty.
    """

    folder: str = ""
    given: str = ""

    @classmethod
    def of(cls, config_path: Path, given: Path | None = None) -> Self:
        """Return the keyring in the folder beside oned.conf.

        ``given``, or else ``ONED_RECOVERY_KEY``, names a recovery key file to use instead of the
        folder's.
        """
        named = str(given or os.environ.get("ONED_RECOVERY_KEY", ""))
        return cls(str(config_path.absolute().with_name(FOLDER)), named)

    def seals(self) -> bool:
        """Return True if there is a sealing key file, which turns sealing on.

        An unusable key counts too, so that sealing fails instead of leaving files unencrypted.
        """
        return self._has(SEALING_KEY)

    def opens(self) -> bool:
        """Return True if the user has named a recovery key, or the key folder has one."""
        return bool(self.given) or self._has(RECOVERY_KEY)

    def sealing_key(self) -> SealingKey:
        """Read the sealing key; raises StorageError."""
        path = Path(self.folder, SEALING_KEY)
        if not self.seals():
            raise StorageError(f"there is no sealing key {path}: see 'onedb seal --help'")
        return SealingKey.read(path)

    def recovery_key(self, needed_for: str) -> RecoveryKey:
        """Read the recovery key that the user has named, or else the one in the key folder.

        Raises ``KeyMissing`` if there is none or it is invalid. ``needed_for`` names the sealed
        file in that error.
        """
        path = Path(self.given or Path(self.folder, RECOVERY_KEY))
        if not self.opens():
            raise KeyMissing(
                f"{needed_for} is sealed: give --recovery-key FILE. A standby needs it in {path}"
            )
        try:
            return RecoveryKey.read(path)
        except StorageError as error:
            raise KeyMissing(str(error)) from None

    def _has(self, name: str) -> bool:
        """Return True if the key folder has the file ``name``, or exists but cannot be searched."""
        try:
            return bool(self.folder and Path(self.folder, name).lstat())
        except FileNotFoundError, NotADirectoryError:
            return False
        except OSError:
            return os.path.lexists(self.folder)


NO_KEYS = Keyring()


def _read_lines(path: Path, what: str) -> dict[int, str]:
    """Return the lines of a key file by number, without blank lines and comments."""
    if path.name.upper().startswith("AGE-SECRET-KEY-1"):
        raise StorageError(f"give the {what} as the name of its file, not as text")
    try:
        text = textfiles.read_text(path, FILE_BYTES)
    except OSError as error:
        raise StorageError(f"the {what} {path} cannot be read: {error.strerror}") from None
    lines = enumerate(map(str.strip, text.split("\n")), 1)
    return {number: line for number, line in lines if line and not line.startswith("#")}
