"""Keeps the deliveries that the log does not have yet.

The servers tell each other about them, and each keeps them in a file. So a message is not repeated
after a failover, nor by any server while the zone has no quorum.
"""

import asyncio
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path

import msgspec

from oned.base.errors import StorageError
from oned.resources.notifications.ledgers import Delivery, Ledger
from oned.storage import backup

KEPT = 32


class Deliveries:
    """The unrecorded deliveries of this server and its peers, oldest first in ``all``."""

    def __init__(self, path: Path) -> None:
        """Load those of an earlier run. A missing or damaged file counts as empty."""
        self._path = path
        self.all: tuple[Delivery, ...] = ()
        with suppress(OSError, msgspec.DecodeError):
            self.all = msgspec.json.decode(path.read_bytes(), type=tuple[Delivery, ...])
        self._saved = self.all

    def add(self, deliveries: Iterable[Delivery]) -> None:
        known = {(it.time_ms, it.sender, it.receiver): it for it in (*self.all, *deliveries)}
        self.all = tuple(known[key] for key in sorted(known)[-KEPT:])

    def of(self, receiver: str) -> list[Delivery]:
        """Return the deliveries to the receiver with this ID."""
        return [each for each in self.all if each.receiver == receiver]

    def drop_recorded(self, ledgers: Mapping[str, Ledger]) -> None:
        """Forget what is in ``ledgers``, which has each receiver by its ID, or has no receiver."""
        self.all = tuple(
            each
            for each in self.all
            if each.receiver in ledgers and not ledgers[each.receiver].includes(each)
        )

    @property
    def is_saved(self) -> bool:
        return self._saved == self.all

    async def save(self) -> None:
        """Write the file. If the disk is full, the deliveries stay only in memory."""
        self._saved = self.all
        with suppress(StorageError):
            await asyncio.to_thread(backup.write_whole, self._path, msgspec.json.encode(self.all))
