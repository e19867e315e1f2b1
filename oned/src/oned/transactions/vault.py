"""The key of encrypted attributes: OpenNebula's ``one_key``, a file beside each server."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

import structlog

from oned.base import textfiles
from oned.model.pools.encryption import AttributeCipher

_log = structlog.get_logger()


class Vault:
    """Loads the key.

    Args:
        places: files that may hold it; the first usable one is taken.

    Attributes:
        reloaded: called with each key that is passed to ``use``.
    """

    def __init__(self, places: Sequence[Path]) -> None:
        """Remember the paths of the files that may hold the key. Nothing is read yet."""
        self.reloaded: Callable[[AttributeCipher], None] = lambda _cipher: None
        self._places = places
        self._cipher: AttributeCipher | None = None
        self._has_warned = False

    def read(self) -> AttributeCipher | None:
        """Return a cipher for the first usable key file, or None.

        This blocks, bypasses the cached key, and logs nothing.
        """
        for place in self._places:
            with suppress(OSError, ValueError):
                return AttributeCipher(textfiles.read_key(place))
        return None

    def use(self, cipher: AttributeCipher) -> None:
        """Replace the key that was loaded, so that a corrected file needs no restart."""
        self._cipher = cipher
        self.reloaded(cipher)

    def cipher(self) -> AttributeCipher | None:
        """Return the cached cipher, or None if no key file is usable.

        The key is loaded on demand, since it may appear after startup. Unusable files are logged.
        """
        if self._cipher is None:
            for place in self._places:
                try:
                    self._cipher = AttributeCipher(textfiles.read_key(place))
                    break
                except FileNotFoundError:
                    continue
                except (OSError, ValueError) as error:
                    _log.error("a key cannot be used", file=str(place), error=str(error))
            if self._cipher is None and not self._has_warned:
                self._has_warned = True
                _log.warning("no key for encrypted attributes", places=[*map(str, self._places)])
        return self._cipher
