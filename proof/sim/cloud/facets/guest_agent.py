"""A simulated QEMU guest agent. Like the real one, it gives a command's result only once."""

import json
from base64 import b64encode
from dataclasses import dataclass
from typing import Any

from oned.agent.facets.guest_agent import REFUSED, GuestAgent
from oned.agent.system import Lock
from proof.sim.cloud.system import COMMAND_SECONDS, SimSystem, lock_path

ENDLESS = "sleep"
"""This program runs until it is killed. Others print their name at once."""


@dataclass(frozen=True)
class _GuestAgent:
    system: SimSystem

    async def ask(self, uuid: str, request: str, lock: Lock) -> str:
        replies: list[str] = []

        def ask() -> None:
            replies.append(self._reply(uuid, request))

        if "guest-ping" in request:
            await self.system.step("ping the guest agent", COMMAND_SECONDS)
            ask()
        else:
            await self.system.virsh("qemu-agent-command", COMMAND_SECONDS, ask, lock)
        return replies[0]

    async def ask_into(self, uuid: str, request: str, path: str, lock: Lock) -> None:
        host = self.system.host
        host.files.write(path, b"")
        file = host.files.open(path)

        def ask() -> None:
            file.content = self._reply(uuid, request).encode()

        await host.run_program(COMMAND_SECONDS, ask, lock_path(lock))

    def _reply(self, uuid: str, request: str) -> str:
        host = self.system.host
        domain = host.domains.get(uuid)
        if host.health.libvirt_is_down or domain is None or not host.is_running(domain):
            return json.dumps({"error": "Guest agent is not responding"})
        try:
            return json.dumps({"return": _execute(domain.commands, **json.loads(request))})
        except LookupError:
            return json.dumps({"error": f"{REFUSED}: Invalid parameter 'pid'"})


def _execute(commands: list[dict[str, Any]], execute: str, arguments: dict[str, Any]) -> object:
    if execute == "guest-ping":
        return {}
    if execute == "guest-exec-status":
        command = commands[arguments["pid"]]
        status = dict(command)
        if command["exited"]:
            command.clear()
        return status
    program = arguments["path"]
    if program == "/bin/sh":
        commands[int(arguments["arg"][-1])].update(exited=True, signal=9)
    else:
        output = b64encode(program.encode()).decode()
        commands.append({"exited": program != ENDLESS, "exitcode": 0, "out-data": output})
    return {"pid": len(commands) - 1}


def facet(system: SimSystem) -> GuestAgent:
    return _GuestAgent(system)
