"""Clients that create, change and delete users, groups and ACL rules through any zone."""

from __future__ import annotations

import asyncio
import random

from oned.federation.forwarding import COPY_SECONDS
from oned.model.access import acl
from oned.model.access.acl import ObjectType
from proof.chaos.clients import Answer, Calls
from proof.linearizability import Outcome
from proof.sim.faults import DRIFT
from proof.sim.federation.judge import Judge, Write
from proof.sim.federation.world import ZoneWorld

PAUSE_SECONDS = 0.4
"""The longest that a client rests between two calls."""

_POOLS = {"user_pool": "one.user", "group_pool": "one.group"}
_NOBODY = 50_000
"""ACL rules name users from this ID on, whom nobody creates or deletes."""


class Person:
    """Changes only the objects that it has created, so it knows what it must see."""

    def __init__(
        self, world: ZoneWorld, caller: Calls, judge: Judge, chance: random.Random
    ) -> None:
        self._world, self._caller, self._judge, self._chance = world, caller, judge, chance
        self._own: list[Write] = []

    async def work(self, until: float, home: ZoneWorld) -> None:
        chance = self._chance
        while self._world.agenda.now < until:
            await asyncio.sleep(PAUSE_SECONDS * chance.random())
            zone = home if chance.random() < 0.8 else chance.choice(self._world.zones)
            if not zone.branch:
                continue
            if len(self._own) < chance.randint(1, 6):
                await self.create(zone, chance.choice((*_POOLS, "acl")))
            else:
                await chance.choice((self._change, self._change, self._delete))(zone)

    async def create(self, zone: ZoneWorld, table: str) -> Write:
        number = len(self._judge.writes)
        if table == "acl":
            user = acl.INDIVIDUAL | _NOBODY + number
            write = Write("one.acl.addrule", table, str(user), -1)
            await self._write(zone, write, f"{user:x}", f"{ObjectType.VM | acl.ALL:x}", "1")
        else:
            write = Write(f"{_POOLS[table]}.allocate", table, f"name-{number}-", -1)
            rest: tuple[object, ...] = ("password", "", []) if table == "user_pool" else ()
            await self._write(zone, write, write.mark, *rest)
        if write.outcome is Outcome.OK:
            self._own.append(write)
        return write

    async def _change(self, zone: ZoneWorld) -> None:
        one, other = self._chance.choice(self._own), self._chance.choice(self._own)
        if (one.table, other.table) == ("user_pool", "group_pool"):
            verb = self._chance.choice(("addgroup", "delgroup"))
            await self._call(zone, f"one.user.{verb}", one.oid, other.oid)
        elif one.table in _POOLS:
            mark = f"MARK_{len(self._judge.writes)}_"
            write = Write(f"{_POOLS[one.table]}.update", one.table, mark, one.oid)
            await self._write(zone, write, one.oid, f"{mark} = 1", 1)

    async def _delete(self, zone: ZoneWorld) -> None:
        one = self._own.pop(self._chance.randrange(len(self._own)))
        method = "one.acl.delrule" if one.table == "acl" else f"{_POOLS[one.table]}.delete"
        await self._write(zone, Write(method, one.table, "", one.oid), one.oid)

    async def _write(self, zone: ZoneWorld, write: Write, *arguments: object) -> None:
        self._judge.writes.append(write)
        began, branch = zone.agenda.now, zone.branch
        answer = await self._call(zone, write.method, *arguments)
        write.outcome = answer.outcome
        if answer.outcome is Outcome.OK and write.oid < 0:
            write.oid = answer.value
        zone.note(f"through {zone.prefix}: {write} {answer.text}")
        # After that long, a slave answers with a warning that it does not show the change yet.
        is_prompt = zone.agenda.now - began < COPY_SECONDS / (1 + DRIFT)
        if write.outcome is Outcome.OK and is_prompt and zone.branch == branch:
            if not write.is_shown_by(zone):
                self._world.rules.broken("callers see their writes", f"{zone.prefix}: {write}")

    async def _call(self, zone: ZoneWorld, method: str, *arguments: object) -> Answer:
        server = self._chance.choice(list(zone.machines.values()))
        return await self._caller.call(server.endpoint, method, *arguments)
