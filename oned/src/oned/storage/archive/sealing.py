"""Decides for which keys the archive's new files are sealed, and seals them.

Both the recovery key and ``one_key`` open them, so that a standby needs no recovery key.
"""

import hashlib
from pathlib import Path
from typing import NamedTuple, Self

from oned.config.archive import ArchiveSettings
from oned.model.tables import levels
from oned.model.tables.entry import Reader
from oned.storage import snapshot
from oned.storage.archive.catalog import Base, File, Name, Segment
from oned.storage.sealed import envelope
from oned.storage.sealed.keys import NO_KEYS, Keyring, SealingKey


class Seal(NamedTuple):
    """The keys for new files; none for plain ones.

    Attributes:
        mark: identifies the keys in the names of bases. Empty below level 9, because release 0.7
            would overlook such a base.
    """

    keys: tuple[SealingKey, ...] = ()
    mark: str = ""

    @classmethod
    def choose(cls, zone: Reader, settings: ArchiveSettings, keyring: Keyring) -> Self:
        """Return the seal of a zone's next files. Below level 9, release 0.7 can read them.

        Raises:
            StorageError: a key is missing or damaged, or ``one_key`` is not the zone's.
        """
        is_required = levels.of(zone) >= levels.Level.SAFE_DEFAULTS
        if keyring == NO_KEYS or not (is_required or settings.encrypt):
            return cls()
        keys = [keyring.sealing_key()] if keyring.seals() or not is_required else []
        keys += keyring.derived_key(zone).sealing_keys()
        digest = hashlib.sha256(" ".join(key.recipient for key in keys).encode()).hexdigest()
        return cls(tuple(keys), digest[:8] if is_required else "")

    def apply[F: (Base, Segment)](self, name: Name, file: F, path: Path) -> F:
        """Seal the local file ``path`` in place, and return ``file`` with the new checksum."""
        if not self.keys:
            return file
        envelope.seal(path, path, *self.keys, purpose=purpose(name, file))
        return file._replace(sha256=snapshot.checksum(path))


def purpose(name: Name, file: File) -> str:
    """Return the text that is signed with a sealed file: its archive path, without the checksum.

    So one sealed file cannot be substituted for another.
    """
    return f"{name}/{file._replace(sha256='').path}"
