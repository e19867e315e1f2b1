"""Lists and reclaims the differences through the API, as ``onezone reclaim`` does."""

import asyncio
from collections import Counter
from collections.abc import Callable
from xml.etree import ElementTree as ET

from proof.linearizability import Outcome
from proof.sim.cloud.users import Users

_PAUSE_SECONDS = 0.3


def listed_vms(differences: ET.Element) -> list[int]:
    entries = (*differences.iterfind("VM/ID"), *differences.iterfind("BACKUPS/VM_ID"))
    return sorted({int(entry.text or "") for entry in entries})


class Administrator:
    """``obstacles`` has what the last attempt was told, for each VM that it could not reclaim."""

    def __init__(self, users: Users, reached: Counter[str], note: Callable[[str], None]) -> None:
        self.obstacles: dict[int, str] = {}
        self._users = users
        self._reached = reached
        self._note = note

    async def differences(self, *states: str) -> ET.Element:
        """Wait until the comparison is in one of these states, and return its result."""
        while True:
            answer = await self._insist("one.zone.differences")
            if answer.findtext("STATE") in states:
                return answer
            await asyncio.sleep(_PAUSE_SECONDS)

    async def reclaim(self, *states: str) -> None:
        """Reclaim all VMs, and try the blocked ones again for as long as others succeed."""
        has_progressed = True
        while has_progressed:
            has_progressed = False
            self.obstacles.clear()
            differences = await self.differences(*states)
            for oid in listed_vms(differences):
                answer = await self._insist("one.zone.reclaim", oid, False)
                if answer.findtext("RESULT") == "blocked":
                    self.obstacles[oid] = " | ".join(answer.itertext())
                else:
                    has_progressed = True
                    kind = differences.findtext(f"VM[ID='{oid}']/KIND", "backups")
                    self._reached[f"reclaimed {kind}"] += 1

    async def dismiss(self, oid: int) -> None:
        """Keep the database's version of a VM, whatever its host has."""
        await self.differences("COMPARED")
        await self._insist("one.zone.reclaim", oid, False, "dismiss")
        self.obstacles.pop(oid, None)

    async def _insist(self, method: str, *arguments: object) -> ET.Element:
        while True:
            answer = await self._users.call(method, method, 0, *arguments)
            if answer.outcome is Outcome.OK:
                self._note(str(answer.value))
                return ET.fromstring(str(answer.value))
            await asyncio.sleep(_PAUSE_SECONDS)
