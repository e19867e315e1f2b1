"""Brings a host's gateways into the state that its leader wants.

A *wiring* is a gateway's ports and their networks. It is stored before the ports are created, so
that their bridges are cleaned up even after a reboot.
"""

from __future__ import annotations

import asyncio
import json
from contextlib import suppress
from dataclasses import dataclass
from itertools import islice
from typing import TypedDict

from oned.agent import files, network
from oned.agent.backoff import Backoff
from oned.agent.errors import AgentError, Failed, Unavailable
from oned.agent.execution import journal
from oned.agent.execution.attempt import clock
from oned.agent.execution.leader_token import LeaderToken
from oned.agent.facets.bridges import BRIDGES
from oned.agent.facets.gateways import GATEWAYS
from oned.agent.formats import gateway_layout as layout
from oned.agent.network.bridge import LinuxBridge, OpenVSwitch
from oned.agent.protocol import Nic, Result
from oned.agent.protocol.gateways import Gateway, KeepGateways, Status, port
from oned.agent.system import Lock, System

_REVIVAL = Backoff(first=1, most=30)
"""The pauses between checks that the keeper runs. They grow while it cannot be started."""
_REASON_MAX = 500
"""The reasons of all gateways have to fit into one report."""
_SURVEYED_MAX = 8


class _Wiring(TypedDict):
    rank: int
    nics: list[Nic]


@dataclass(frozen=True)
class _Actor:
    """What the network backends need, in place of an order's attempt."""

    system: System
    leader: LeaderToken
    lock: Lock

    @property
    def history(self) -> str:
        return self.leader.token["history"]

    async def check(self) -> None:
        await self.leader.check()

    async def say(self, line: str) -> None:
        """Drop a line of progress, which a query does not have."""


class Reconciler:
    """Applies one connection's queries about gateways, and tells their state."""

    def __init__(self, system: System, leader: LeaderToken) -> None:
        self._system = system
        self._leader = leader
        self._directory = f"{journal.directory(system)}/gateways"
        self._errors: dict[str, str] = {}
        """Why a gateway's wanted state was not passed to the keeper, by ID."""
        self._keeper_error = ""
        self._revival: asyncio.Task[None] | None = None
        self._pause = 0.0
        self._due = 0.0

    def statuses(self) -> dict[str, Status]:
        """Return the state of the host's gateways by ID, with those that could not be built."""
        statuses = dict(self._system.facet(GATEWAYS).statuses())
        errors = dict.fromkeys(statuses, self._keeper_error) if self._keeper_error else {}
        for key, error in {**errors, **self._errors}.items():
            known = statuses.get(key, Status(generation="", role="failed", reason=""))
            statuses[key] = {**known, "reason": error[:_REASON_MAX]}
        return statuses

    def survey(self, after: int) -> Result:
        """Answer ``SurveyGateways``."""
        keeper = self._system.facet(GATEWAYS)
        stored = (
            keeper.stored(str(it)) for it in sorted(map(int, keeper.statuses())) if it > after
        )
        page = [{**it, "leases": []} for it in islice(filter(None, stored), _SURVEYED_MAX)]
        return {"outcome": "done", "details": {"gateways": page}}

    def poll(self) -> None:
        """Restart a dead keeper in the background. The first call replaces another version."""
        is_idle = self._revival is None or self._revival.done()
        if is_idle and clock() >= self._due and self._system.facet(GATEWAYS).statuses():
            self._revival = asyncio.create_task(self._revive(replaces=self._revival is None))

    async def _revive(self, *, replaces: bool) -> None:
        """Start the keeper unless it runs, note the error if any, and plan the next check."""
        try:
            await self._system.facet(GATEWAYS).start(replaces=replaces)
        except (AgentError, OSError) as error:
            self._keeper_error = str(error)
            self._pause = _REVIVAL.after(self._pause)
        else:
            self._keeper_error = ""
            self._pause = _REVIVAL.first
        self._due = clock() + self._pause

    async def keep(self, query: KeepGateways) -> Result:
        """Remove the gateways that are not wanted, apply those of the query, and return all states.

        If this leader has already sent a later query, nothing changes and the outcome is
        ``cancelled``. A gateway that cannot be applied stays as it was, and its state says why.
        """
        protected = layout.networks(query["protected"])
        await self._system.make_directory(self._directory)
        async with files.locked(self._system, f"{self._directory}.lock") as lock:
            await self._leader.check()
            if not await self._admit(query["serial"]):
                return {"outcome": "cancelled"}
            actor = _Actor(self._system, self._leader, lock)
            wanted = query["wanted"]
            self._errors = {key: error for key, error in self._errors.items() if key in wanted}
            stored = filter(str.isdecimal, await self._system.names(self._directory))
            await self._remove(actor, sorted({*stored, *self.statuses()} - wanted.keys()))
            current = [
                it for it in query["gateways"] if wanted.get(str(it["id"])) == it["generation"]
            ]
            await self._apply_all(actor, current, protected)
        return {"outcome": "done", "details": {"gateways": self.statuses()}}

    async def _admit(self, serial: int) -> bool:
        """Store a query's serial and return True, unless this leader has sent a higher one."""
        path = f"{self._directory}.json"
        with suppress(ValueError):
            token, highest = json.loads(await self._system.read(path) or b"")
            if token == self._leader.token and highest > serial:
                return False
        await self._system.write(path, json.dumps([self._leader.token, serial]).encode())
        return True

    async def _apply_all(
        self, actor: _Actor, gateways: list[Gateway], protected: list[str]
    ) -> None:
        """Give the keeper the protected networks and these gateways, and wait for it."""
        keeper = self._system.facet(GATEWAYS)
        if not gateways and not keeper.statuses():
            return
        try:
            await keeper.start(replaces=True)
        except Failed as error:
            self._errors.update({str(it["id"]): str(error) for it in gateways})
            if keeper.statuses():  # They would go on without the new protected networks.
                raise
            return
        await keeper.protect(protected)
        for gateway in gateways:
            await actor.check()
            try:
                await self._apply(actor, gateway)
            except (Failed, Unavailable) as error:
                self._errors[str(gateway["id"])] = str(error)
            else:
                self._errors.pop(str(gateway["id"]), None)
        await keeper.settle()

    async def _apply(self, actor: _Actor, gateway: Gateway) -> None:
        """Connect a gateway's ports, and give it to the keeper.

        One that has other ports than before, has lost one, or was never built is built anew.
        """
        layout.check(gateway)
        key = str(gateway["id"])
        keeper, bridges = self._system.facet(GATEWAYS), self._system.facet(BRIDGES)
        old, new = await self._wiring(key), _wiring_of(gateway)
        status = keeper.statuses().get(key)
        is_built = bool(status and status["generation"] and old and _shape(old) == _shape(new))
        is_built = is_built and all([await bridges.inspect(it["tap"]) for it in new["nics"]])
        path = f"{self._directory}/{key}"
        if not is_built:
            await self._remove(actor, [key] if old or status else [])
            await files.replace(self._system, path, json.dumps(new).encode())
            for nic in new["nics"]:
                await _plug(actor, nic)
        elif old and old != new:
            former = {it["tap"]: it["link"]["uplink"] for it in old["nics"] if "link" in it}
            await network.update(actor, new["nics"], former)
            await files.replace(self._system, path, json.dumps(new).encode())
        await keeper.put(await self._fitted(gateway))

    async def _fitted(self, gateway: Gateway) -> Gateway:
        """Return a copy of a gateway whose MTUs are no larger than its ports can carry."""
        fitted: Gateway = json.loads(json.dumps(gateway))
        for name, side in layout.sides(fitted).items():
            if interface := await self._system.facet(BRIDGES).inspect(port(gateway["id"], name)):
                side["mtu"] = min(side["mtu"], interface.mtu)
        return fitted

    async def _remove(self, actor: _Actor, keys: list[str]) -> None:
        """End these gateways, delete their ports, and clean up the bridges that are left unused."""
        keeper = self._system.facet(GATEWAYS)
        for key in keys:
            await keeper.remove(key)
        try:
            if keeper.statuses().keys() & keys:
                await keeper.settle()
        finally:  # Without its ports, a gateway is silent even if the keeper does not answer.
            for key in keys:
                wiring = await self._wiring(key)
                for nic in wiring["nics"] if wiring else ():
                    await _unplug(actor, nic)
                await self._system.remove(f"{self._directory}/{key}")

    async def _wiring(self, key: str) -> _Wiring | None:
        """Return a gateway's stored wiring, or None if it is missing or damaged."""
        try:
            wiring: _Wiring = json.loads(await self._system.read(f"{self._directory}/{key}") or b"")
        except ValueError:
            return None
        return wiring


def _wiring_of(gateway: Gateway) -> _Wiring:
    """Return the wiring that a gateway needs, with each side as a NIC whose tap is the port."""
    nics = []
    for name, side in layout.sides(gateway).items():
        nic = Nic(
            backend=side["backend"],
            bridge=side["bridge"],
            phydev=side["phydev"],
            mac=side["mac"],
            tap=port(gateway["id"], name),
        )
        if "link" in side:
            nic["link"] = side["link"]
        if "tags" in side:
            nic["tags"] = side["tags"]
        nics.append(nic)
    return _Wiring(rank=gateway["rank"], nics=nics)


def _shape(wiring: _Wiring) -> object:
    """Return the parts of a wiring that cannot change while its gateway runs."""
    return wiring["rank"], [(it["backend"], it["bridge"], it["mac"]) for it in wiring["nics"]]


async def _plug(actor: _Actor, nic: Nic) -> None:
    """Prepare a NIC's bridge, and create its port there, as libvirt does for a guest."""
    await network.before(actor, [nic])
    bridge = await actor.system.facet(BRIDGES).inspect(nic["bridge"])
    if bridge is None:
        raise Failed(f"The bridge {nic['bridge']} is missing. To see why, run: onehost check")
    await _delete_port(actor, nic["tap"])
    # A smaller MTU would become the bridge's, which the host itself may use.
    await actor.system.facet(GATEWAYS).create_port(nic["tap"], bridge.mtu, actor.lock)
    kind = LinuxBridge if bridge.kind == "bridge" else OpenVSwitch
    await kind(actor, nic["bridge"], actor.lock).add(nic["tap"])
    await network.after(actor, [nic])


async def _unplug(actor: _Actor, nic: Nic) -> None:
    """Delete a NIC's port, and its bridge if that is now unused."""
    bridges = actor.system.facet(BRIDGES)
    await _delete_port(actor, nic["tap"])
    with suppress(Failed):  # The bridge's name may be invalid, or Open vSwitch may be gone.
        bridge = await bridges.inspect(nic["bridge"])
        if bridge and bridge.kind != "bridge":
            await bridges.remove_port(nic["tap"], actor.lock)
    await network.clean(actor, [nic])


async def _delete_port(actor: _Actor, name: str) -> None:
    """Delete a port, if it exists. The kernel may be deleting it too, with its namespace."""
    bridges = actor.system.facet(BRIDGES)
    if await bridges.inspect(name):
        try:
            await bridges.delete(name, actor.lock)
        except Failed:
            if await bridges.inspect(name):
                raise
