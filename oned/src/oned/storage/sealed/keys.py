"""Reads and derives the keys of sealed (encrypted and signed) files.

No error quotes a key file's content.
"""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Self

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
lazy import pyrage

from oned.base import textfiles
from oned.base.errors import ConfigError, StorageError
from oned.config import Config, environment_file, load_config, load_environment
from oned.model.common import sealing
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables.entry import Reader
from oned.model.tables.levels import Level
from oned.storage.engine import sync_path, translated

FOLDER = "sealing"
"""Beside oned.conf, where only root can write: otherwise a server could choose the recipient."""

SEALING_KEY = "sealing_key"
RECOVERY_KEY = "recovery_key"
LOOSE_RECOVERY_KEY = "recovery.key"
"""A demo's key, or the one that 0.7 left beside oned.conf. It never gets into a backup."""

FILE_BYTES = 16 * 1024
GIVE_A_KEY = (
    "give --recovery-key FILE, with the recovery key that the zone had then, or if it had none, a"
    " copy of its .one/one_key of that time"
)

_SIGNING_PREFIX = "ONEZONE-SIGNING-KEY-"
_SIGNING_INFO = b"onezone signing key 1"
_IDENTITY_INFO = b"onezone identity 1"
_IDENTITY = re.compile(r"AGE-SECRET-KEY-1[0-9A-Z]{58}", re.IGNORECASE)
_AGE_LINE = re.compile(rf"age1|AGE-SECRET|{_SIGNING_PREFIX}", re.IGNORECASE)
_SEALING_LINES = re.compile(rf"(age1[0-9a-z]{{58}})\n{_SIGNING_PREFIX}([0-9A-Fa-f]{{64}})")


class KeyMissing(StorageError):
    """The key that opens a file is not available. The file itself may be intact."""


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
    def derived(cls, one_key: AttributeCipher) -> Self:
        """Return the key that everybody who has this ``one_key`` can compute."""
        secret = HKDF(SHA256(), 32, None, _IDENTITY_INFO).derive(one_key.keys[0])
        return cls([pyrage.x25519.Identity.from_str(_bech32("age-secret-key-", secret).upper())])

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
        given: the path of a recovery key or ``one_key`` that the user has named, or empty.
        one_keys: the paths at which the server's ``one_key`` may be, in order.
    """

    folder: str = ""
    given: str = ""
    one_keys: tuple[str, ...] = ()

    @classmethod
    def of(cls, config_path: Path, given: Path | None = None) -> Self:
        """Return the keyring of the server with this oned.conf, which need not exist.

        ``given``, or else ``ONED_RECOVERY_KEY``, names a further key file that opens files.
        """
        named = str(given or os.environ.get("ONED_RECOVERY_KEY", ""))
        path = config_path.absolute()
        return cls(str(path.with_name(FOLDER)), named, _one_key_places(path))

    def seals(self) -> bool:
        """Return True if a sealing key is installed, so that backups need the recovery key.

        An unusable key counts too, so that sealing fails instead of falling back to ``one_key``.
        """
        return self._has(SEALING_KEY)

    def seals_at(self, level: int) -> bool:
        """Return True if a zone of this ``level`` has its backups sealed.

        Release 0.7 does not know the derived key, and a zone can return to it below level 9.
        """
        return level >= Level.SAFE_DEFAULTS or self.seals()

    def sealing_key(self) -> SealingKey:
        """Read the installed sealing key; raises StorageError."""
        path = Path(self.folder, SEALING_KEY)
        if not self.seals():
            raise StorageError(f"there is no sealing key {path}: see 'onedb seal --help'")
        return SealingKey.read(path)

    def derived_key(self, zone: Reader | None = None) -> RecoveryKey:
        """Return the key that is derived from the server's ``one_key``.

        With ``zone``, that must be the one_key of this database. A former one may then stand in,
        because the files are replaced before the zone adopts a new key.

        Raises:
            KeyMissing: there is no such file.
        """
        for one_key in self._read_one_keys(with_former=zone is not None):
            if zone is None or sealing.is_zones_key(zone, one_key):
                return RecoveryKey.derived(one_key)
        place = f" {self.one_keys[0]}" if self.one_keys else ""
        raise KeyMissing(
            f"nothing can be sealed without the zone's key{place}: copy one_key from another server"
        )

    def recovery_key(self, needed_for: str) -> RecoveryKey:
        """Read the recovery key that the user has named, or else the one in the key folder.

        Raises ``KeyMissing`` if there is none or it is invalid. ``needed_for`` names the sealed
        file in that error.
        """
        if not (self.given or self._has(RECOVERY_KEY)):
            raise KeyMissing(f"{needed_for} is sealed: {GIVE_A_KEY}")
        try:
            return RecoveryKey.read(Path(self.given or Path(self.folder, RECOVERY_KEY)))
        except StorageError as error:
            raise KeyMissing(str(error)) from None

    def opening_key(self, needed_for: str) -> RecoveryKey:
        """Return all keys that open files here: the recovery key, and those of each ``one_key``.

        Raises ``KeyMissing`` as ``recovery_key`` does, unless there is a one_key.
        """
        keys = [RecoveryKey.derived(one_key) for one_key in self._read_one_keys(with_former=True)]
        if self.given and (copy := _read_copy(Path(self.given))):
            keys.append(RecoveryKey.derived(copy))
        elif self.given or self._has(RECOVERY_KEY) or not keys:
            keys.append(self.recovery_key(needed_for))
        return RecoveryKey([identity for key in keys for identity in key.identities])

    def _read_one_keys(self, *, with_former: bool) -> Iterator[AttributeCipher]:
        """Yield the usable ``one_keys``, and ``with_former`` then files such as one_key.old."""
        paths = list(map(Path, self.one_keys))
        if with_former:
            paths += [it for path in paths for it in sorted(path.parent.glob(f"{path.name}.*"))]
        for path in paths:
            with suppress(OSError, ValueError):
                yield AttributeCipher(textfiles.read_key(path))

    def _has(self, name: str) -> bool:
        """Return True if the key folder has the file ``name``, or exists but cannot be searched."""
        try:
            return bool(self.folder and Path(self.folder, name).lstat())
        except FileNotFoundError, NotADirectoryError:
            return False
        except OSError:
            return os.path.lexists(self.folder)


NO_KEYS = Keyring()


def _one_key_places(config_path: Path) -> tuple[str, ...]:
    """Return the paths at which the server with this oned.conf may have its ``one_key``.

    ONE_AUTH may name the login of a command's user, so the server's own places count too.
    """
    own = environment_file.read(config_path)[0]
    variables = environment_file.merged(own, os.environ)
    try:
        config = load_config(config_path, variables)
    except ConfigError:
        config = Config()
    try:
        environment = load_environment(config, variables)
    except ConfigError:
        return ()
    logins = (Path(own.get("ONE_AUTH") or environment.auth_file), environment.auth_file)
    folders = (*(login.parent for login in logins), config.peer.directory, environment.var / ".one")
    return tuple(dict.fromkeys(str(it.absolute() / environment.key_file.name) for it in folders))


def _read_copy(path: Path) -> AttributeCipher | None:
    """Return the ``one_key`` in a file that the user has named; None if it has something else."""
    with suppress(StorageError, OSError, ValueError):
        lines = _read_lines(path, "key").values()
        if lines and not any(map(_AGE_LINE.match, lines)):
            return AttributeCipher(textfiles.read_key(path))
    return None


def _bech32(prefix: str, data: bytes) -> str:
    """Encode ``data`` as BIP 173 says. pyrage reads a key only in this form."""
    bits = "".join(f"{byte:08b}" for byte in data)
    words = [int(bits[at : at + 5].ljust(5, "0"), 2) for at in range(0, len(bits), 5)]
    head = [ord(it) >> 5 for it in prefix] + [0] + [ord(it) & 31 for it in prefix]
    check = 1
    for word in (*head, *words, *bytes(6)):
        top, check = check >> 25, (check & 0x1FFFFFF) << 5 ^ word
        for bit, term in enumerate((0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)):
            check ^= term * (top >> bit & 1)
    words += [(check ^ 1) >> shift & 31 for shift in range(25, -1, -5)]
    return prefix + "1" + "".join("qpzry9x8gf2tvdw0s3jn54khce6mua7l"[word] for word in words)


def _read_lines(path: Path, what: str) -> dict[int, str]:
    """Return the lines of a key file by number, without blank lines and comments."""
    if path.name.upper().startswith("AGE-SECRET-KEY-1"):
        raise StorageError(f"give the {what} as the name of its file, not as text")
    try:
        text = textfiles.read_text(path, FILE_BYTES)
    except OSError as error:
        raise StorageError(f"the {what} {path} cannot be read: {error.strerror}") from None
    if "\n" not in text.strip() and (pasted := _IDENTITY.findall(text)):
        text = "\n".join(pasted)  # Pasting has joined the lines, so its comment would hide the key.
    lines = enumerate(map(str.strip, text.split("\n")), 1)
    return {number: line for number, line in lines if line and not line.startswith("#")}
