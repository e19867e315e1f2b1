"""swtpm on a simulated host."""

from dataclasses import dataclass
from posixpath import basename

from oned.agent.facets.tpms import Tpms
from oned.agent.protocol.devices import TPM_STATE
from proof.sim.cloud.system import COMMAND_SECONDS, SimSystem


@dataclass(frozen=True)
class _Tpms:
    system: SimSystem

    async def start(self, socket: str, directory: str, domain: str) -> None:  # noqa: ARG002
        await self.system.step("start swtpm", COMMAND_SECONDS)
        host, uuid, path = self.system.host, basename(socket), f"{directory}/{TPM_STATE}"
        host.tpms.add(uuid)
        if host.files.read(path) != uuid.encode():
            host.files.put(path, uuid.encode())
            host.blank_tpms.append(uuid)

    async def stop(self, socket: str) -> None:
        await self.system.step("stop swtpm", COMMAND_SECONDS)
        self.system.host.tpms.discard(basename(socket))

    async def fault(self, datastores: str) -> str:  # noqa: ARG002
        return ""


def facet(system: SimSystem) -> Tpms:
    return _Tpms(system)
