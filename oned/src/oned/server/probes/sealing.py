"""Reports a server without a sealing key, which encrypts backups with the zone's keys in them."""

import asyncio
from collections.abc import Iterator, Mapping
from pathlib import Path

from oned.base.background import until_tick
from oned.fitness.impairments import Finding
from oned.fitness.probe import Probe
from oned.fitness.problems import UNSEALED
from oned.server.probes.files import Background
from oned.storage.sealed.keys import Keyring

PAUSE_SECONDS = 2.0


class Sealing(Probe[None]):
    """Looks for the sealing key. A damaged one shows as a failed backup.

    ``step`` is the remedy that fits the installation.
    """

    name = "sealing"

    def __init__(self, config_path: Path, step: str = "") -> None:
        self._step = step
        self._keyring = Keyring.of(config_path)
        self._background: Background[bool] = Background()
        self._seals: bool | None = None

    async def run(self) -> None:
        """Check for the sealing key every ``PAUSE_SECONDS``, until cancelled."""
        while True:
            self._seals = await self._background.result(self._keyring.seals)
            await asyncio.sleep(until_tick(PAUSE_SECONDS))

    def judge(self, peers: Mapping[str, None]) -> Iterator[Finding]:  # noqa: ARG002
        """Yield a finding if the last check found no sealing key."""
        if self._seals is False:
            text = "Not every server seals its backups (adds the zone's keys, and encrypts them)"
            yield UNSEALED.found(text, remedy=self._step)
