"""The processes that emulate TPMs. Each is identified by the socket that QEMU connects to."""

from __future__ import annotations

from typing import Protocol

from oned.agent.system import Facet


class Tpms(Protocol):
    async def start(self, socket: str, directory: str, domain: str) -> None:
        """Start an emulator that listens on ``socket`` and keeps its state in ``directory``.

        The emulator exits when the libvirt domain named ``domain`` stops.
        """

    async def stop(self, socket: str) -> None:
        """End the emulator, if there is one, and wait for that. No domain may be using it."""

    async def fault(self, datastores: str) -> str:
        """Return why the installed emulator does not work; "" if no fault is known or none is
        installed.

        This starts a trial emulator with its state below ``datastores``, unless one has worked
        since the installation last changed. If no trial is possible, the last verdict is returned.
        """


TPMS: Facet[Tpms] = Facet("tpms")
