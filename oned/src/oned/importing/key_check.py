"""Checks that the given ``one_key`` decrypts the source's encrypted attributes."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from oned.base import textfiles
from oned.importing.findings import Finding, Severity
from oned.importing.staging import SourceError
from oned.model.pools import encryption
from oned.model.pools.encryption import AttributeCipher
from oned.model.pools.objects import PoolObject
from oned.resources.vms.model import Vm

OF_OPENNEBULA = {
    "VM": ("CONTEXT/PASSWORD", "ONEAPP_ONEKS_CLUSTER_SPEC"),
    "DOCUMENT": ("PROVISION_BODY",),
    "USER": ("SSH_PRIVATE_KEY", "SSH_PASSPHRASE"),
    "DATASTORE": ("RESTIC_PASSWORD", "NETAPP_PASS", "PUREFA_API_TOKEN"),
}
"""The attributes that OpenNebula's packaged oned.conf encrypts."""

_KEY_BYTES_MAX = 4096
_WHERE = "Give --one-key with the old front-end's /var/lib/one/.one/one_key."
# Whole blocks of 16 bytes in base64.
_CIPHERTEXT = re.compile(r"(?=.)(?:[\w+/]{64})*(?:[\w+/]{22}==|[\w+/]{43}=)?", re.ASCII)


def read_key(path: Path) -> str:
    """Return the first word of a key file, as OpenNebula reads it.

    Raise ``SourceError`` if the file is unreadable, or that word is not a usable key.
    """
    try:
        key = next(iter(textfiles.read_text(path, _KEY_BYTES_MAX).split()), "")
        AttributeCipher(key)
    except OSError as error:
        raise SourceError(f"{path}: {error.strerror}") from None
    except ValueError as error:
        raise SourceError(f"{path} is no one_key: {error}") from None
    return key


@dataclass(slots=True)
class Trials:
    """Whether the key has decrypted any value, and a finding for each that it could not."""

    has_opened: bool = False
    closed: list[Finding] = field(default_factory=list)

    def add(self, other: Trials) -> None:
        """Merge the decryption results of ``other`` into this object."""
        self.has_opened |= other.has_opened
        self.closed += other.closed


class KeyCheck:
    """Tries the key on each value that the old daemon has encrypted."""

    def __init__(
        self, cipher: AttributeCipher | None, paths: Mapping[str, tuple[str, ...]]
    ) -> None:
        """Prepare to test ``cipher``, which is None if no key was given.

        ``paths`` names the encrypted attributes by resource, as in ``{"VM":
        ("CONTEXT/PASSWORD",)}``.
        """
        self._cipher = cipher
        self._paths = paths
        self.trials = Trials()

    def fresh(self) -> KeyCheck:
        """Return a new check with the same key and attributes, and no results yet."""
        return KeyCheck(self._cipher, self._paths)

    def examine(self, found: PoolObject) -> None:
        """Try to decrypt an object's encrypted attributes, and record the results in ``trials``."""
        parts = [found.template, *([found.spec] if isinstance(found, Vm) else [])]
        for path in self._paths.get(found.KIND.setting_prefix, ()):
            for value in (it for part in parts for it in encryption.values(part, [path])):
                if not _CIPHERTEXT.fullmatch(value):
                    continue
                if self._cipher and self._cipher.open(value) is not None:
                    self.trials.has_opened = True
                    continue
                subject = found.KIND.root, found.oid, found.name
                problem = f"The key does not open {path}, so the value counts as clear text."
                self.trials.closed.append(
                    Finding(Severity.NOTE, *subject, problem, "Set it again.")
                )

    def findings(self) -> Iterator[Finding]:
        """Yield a note for each value that could not be decrypted, or one error if all failed.

        Failures are tolerated if the key decrypts any other value, because those values may predate
        the key.
        """
        if self.trials.has_opened or not self.trials.closed:
            yield from self.trials.closed
            return
        first = self.trials.closed[0].subject
        cause = "This key opens none of them" if self._cipher else "No key is given"
        problem = f"{len(self.trials.closed)} values are encrypted, the first in {first}. {cause}."
        yield Finding(Severity.ERROR, "KEY", None, "", problem, _WHERE)
