"""Checks that the given ``one_key`` opens the source's encrypted attributes."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from pathlib import Path

from oned import textfiles
from oned.importing.findings import Finding, Severity
from oned.importing.staging import SourceError
from oned.model.pools import encryption
from oned.model.pools.encryption import AttributeCipher
from oned.model.pools.objects import PoolObject

OF_OPENNEBULA = {
    "VM": ("CONTEXT/PASSWORD", "ONEAPP_ONEKS_CLUSTER_SPEC"),
    "DOCUMENT": ("PROVISION_BODY",),
    "USER": ("SSH_PRIVATE_KEY", "SSH_PASSPHRASE"),
    "DATASTORE": ("RESTIC_PASSWORD", "NETAPP_PASS", "PUREFA_API_TOKEN"),
}
"""What its packaged oned.conf encrypts."""

_KEY_BYTES_MAX = 4096
_WHERE = "Give --one-key with the old front-end's /var/lib/one/.one/one_key."
# Whole blocks of 16 bytes in base64.
_CIPHERTEXT = re.compile(r"(?=.)(?:[\w+/]{64})*(?:[\w+/]{22}==|[\w+/]{43}=)?", re.ASCII)


def read_key(path: Path) -> str:
    """Return the first word of a key file, as OpenNebula reads it."""
    try:
        key = next(iter(textfiles.read_text(path, _KEY_BYTES_MAX).split()), "")
        AttributeCipher(key)
    except OSError as error:
        raise SourceError(f"{path}: {error.strerror}") from None
    except ValueError as error:
        raise SourceError(f"{path} is no one_key: {error}") from None
    return key


class KeyCheck:
    """Tries the key on each value that the old daemon has encrypted."""

    def __init__(
        self, cipher: AttributeCipher | None, paths: Mapping[str, tuple[str, ...]]
    ) -> None:
        self._cipher, self._paths = cipher, paths
        self._has_opened = False
        self._closed: list[Finding] = []

    def examine(self, found: PoolObject) -> None:
        for path in self._paths.get(found.KIND.setting_prefix, ()):
            parts = found.template, getattr(found, "spec", None)
            for value in (it for part in parts if part for it in encryption.values(part, [path])):
                if not _CIPHERTEXT.fullmatch(value):
                    continue
                if self._cipher and self._cipher.open(value) is not None:
                    self._has_opened = True
                    continue
                subject = found.KIND.root, found.oid, found.name
                problem = f"The key does not open {path}, so the value counts as clear text."
                self._closed.append(Finding(Severity.NOTE, *subject, problem, "Set it again."))

    def findings(self) -> Iterator[Finding]:
        """A key that opens no value is the wrong one. Single values may predate the right one."""
        if self._has_opened or not self._closed:
            yield from self._closed
            return
        first = self._closed[0].subject
        cause = "This key opens none of them" if self._cipher else "No key is given"
        problem = f"{len(self._closed)} values are encrypted, the first in {first}. {cause}."
        yield Finding(Severity.ERROR, "KEY", None, "", problem, _WHERE)
