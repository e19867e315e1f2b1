"""Starts the keeper of the host's gateways, and talks to it through ``keeper.mailbox``."""

from __future__ import annotations

import asyncio
import json
import secrets
import sys
from collections.abc import Sequence
from functools import cache
from ipaddress import ip_network

from oned.agent.errors import Failed, Unavailable
from oned.agent.execution.attempt import clock
from oned.agent.facets.gateways import Gateways
from oned.agent.formats import gateway_layout as layout
from oned.agent.linux import bridges, programs
from oned.agent.linux.keeper import mailbox
from oned.agent.protocol.gateways import Gateway, Status
from oned.agent.protocol.requirements import GATEWAY_PROGRAMS, KEEPER_ARGUMENTS, SUDO_GATEWAYS
from oned.agent.system import Lock

_SECONDS = 45
_POLL_SECONDS = 0.02


class _Gateways:
    def __init__(self) -> None:
        self._state = mailbox.Watched(mailbox.STATE)

    def statuses(self) -> dict[str, Status]:
        state: mailbox.State | None = self._state.read()
        return state["gateways"] if state else {}

    def stored(self, gateway_id: str) -> Gateway | None:
        gateway: Gateway | None = mailbox.read(mailbox.WANTED / gateway_id)
        return gateway

    async def start(self, *, replaces: bool) -> None:
        """Start the keeper unless it runs, or with ``replaces`` unless this version of it runs."""
        version = mailbox.running_version()
        if version == mailbox.VERSION or (version is not None and not replaces):
            return
        for program in GATEWAY_PROGRAMS:
            programs.find(program)
        command = "sudo", "-n", sys.executable, *KEEPER_ARGUMENTS
        try:
            await programs.run(*command, directory=mailbox.VERSION, seconds=_SECONDS)
        except programs.ProgramFailed as error:
            is_refused = "sudo" in str(error)
            advice = f". To allow it, run on the host: {SUDO_GATEWAYS.fix}" if is_refused else ""
            raise Failed(f"Cannot start the keeper of gateways: {error}{advice}") from error

    async def create_port(self, name: str, mtu: int, lock: Lock) -> None:
        """Create a veth pair whose end ``name`` is up, and has no address."""
        # A bridge takes the lowest MAC address of its ports, so libvirt's taps begin with fe too.
        mac = f"fe:{secrets.token_bytes(5).hex(':')}"
        peer = "type", "veth", "peer", "name", layout.loose_end(name)
        await bridges.link(lock, "add", "name", name, "address", mac, "mtu", str(mtu), "up", *peer)

    async def protect(self, networks: Sequence[str]) -> None:
        """Store these networks and the host's own addresses for the keeper."""
        query = "-json", "address", "show", "scope", "global"
        links = json.loads(await programs.run("ip", *query, seconds=_SECONDS))
        own = (info["local"] for link in links for info in link.get("addr_info", ()) if info)
        mailbox.write(mailbox.PROTECTED, sorted({*networks, *map(str, map(ip_network, own))}))

    async def put(self, gateway: Gateway) -> None:
        mailbox.write(mailbox.WANTED / str(gateway["id"]), gateway)

    async def remove(self, gateway_id: str) -> None:
        (mailbox.WANTED / gateway_id).unlink(missing_ok=True)

    async def settle(self) -> None:
        """Leave a mark for the keeper, and wait until its state repeats it."""
        mark = secrets.token_hex(8)
        mailbox.write(mailbox.MARK, mark)
        deadline = clock() + _SECONDS
        while (self._state.read() or {}).get("mark") != mark:
            if clock() > deadline:
                raise Unavailable(f"The keeper of gateways does not answer. See {mailbox.LOG}")
            await self.start(replaces=False)
            await asyncio.sleep(_POLL_SECONDS)


@cache
def facet() -> Gateways:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Gateways()
