"""Clients that change users, tokens, groups and ACL rules through any zone, and own documents."""

import asyncio
import random

from oned.federation.forwarding import COPY_SECONDS
from oned.model.access import acl
from oned.model.access.acl import ObjectType
from oned.model.access.callers import USERS_GROUP
from oned.model.accounts.users import NEVER, NO_EGID
from oned.model.federation.membership import Membership
from proof.chaos.clients import DOCUMENT_TYPE, Answer, Calls
from proof.linearizability import Outcome
from proof.sim.clients import SimCaller
from proof.sim.faults import DRIFT
from proof.sim.federation.judge import Judge, Write
from proof.sim.federation.rights import logins
from proof.sim.federation.world import ZoneWorld

PAUSE_SECONDS = 0.4
"""The longest that a client rests between two calls."""

_POOLS = {"user_pool": "one.user", "group_pool": "one.group"}
_PASSWORD = "password"
_NOBODY = 50_000
"""ACL rules name users from this ID on, whom nobody creates or deletes."""


class Person:
    """Changes only the objects that it has created, so it knows what it must see."""

    def __init__(
        self, world: ZoneWorld, caller: Calls, judge: Judge, chance: random.Random
    ) -> None:
        self._world, self._caller, self._judge, self._chance = world, caller, judge, chance
        self._own: list[Write] = []
        self._tokens: list[tuple[Write, str]] = []

    async def work(self, until: float, home: int) -> None:
        chance, sites = self._chance, self._world.sites
        actions = (self._change, self._change, self._delete, self._revoke, self._revoke, self._use)
        while self._world.agenda.now < until:
            await asyncio.sleep(PAUSE_SECONDS * chance.random())
            zone = sites.zones[home] if chance.random() < 0.8 else chance.choice(sites.alive)
            if zone.membership.credentials is None:  # Accounts would keep it from its first join.
                continue
            if len(self._own) < chance.randint(1, 6):
                await self.create(zone, chance.choice(("user_pool", *_POOLS, "acl")))
            else:
                await chance.choice(actions)(zone)

    async def create(self, zone: ZoneWorld, table: str) -> Write:
        number = len(self._judge.writes)
        if table == "acl":
            user = acl.INDIVIDUAL | _NOBODY + number
            write = Write("one.acl.addrule", table, str(user), -1)
            await self._write(zone, write, f"{user:x}", f"{ObjectType.VM | acl.ALL:x}", "1")
        else:
            write = Write(f"{_POOLS[table]}.allocate", table, f"name-{number}-", -1)
            gids = [*(it.oid for it in self._of("group_pool")[: number % 2]), USERS_GROUP]
            rest: tuple[object, ...] = (_PASSWORD, "", gids) if table == "user_pool" else ()
            await self._write(zone, write, write.mark, *rest)
        if write.outcome is Outcome.OK:
            self._own.append(write)
            if table == "user_pool":
                await self._use(zone, write)
        return write

    def _of(self, table: str) -> list[Write]:
        return [each for each in self._own if each.table == table]

    async def _use(self, zone: ZoneWorld, user: Write | None = None) -> None:
        """Give a user a token, and a document of their own."""
        if not (users := [user] if user else self._of("user_pool")):
            return
        user, name = self._chance.choice(users), self._world.token(6)
        self._tokens.append((user, f"token-{name}"))
        await self._call(zone, "one.user.login", user.mark, f"token-{name}", NEVER, USERS_GROUP)
        server = self._chance.choice(list(zone.machines.values()))
        answer = await SimCaller(self._world, f"{user.mark}:{_PASSWORD}").call(
            server.endpoint, "one.document.allocate", f"NAME = owned-{name}", DOCUMENT_TYPE
        )
        zone.note(f"through {zone}: owned-{name} of {user.mark} {answer.text or answer.value}")

    async def _revoke(self, zone: ZoneWorld) -> None:
        """Revoke a token, or disable a user. Half of those are enabled again, through any zone."""
        chance, enabled = self._chance, self._judge.accounts.enabled
        if not self._tokens:
            return
        user, token = self._tokens.pop(-chance.randint(1, min(len(self._tokens), 3)))
        began, before, disables = zone.agenda.now, zone.membership, chance.random() < 0.6
        if disables:
            answer = await self._call(zone, "one.user.enable", user.oid, False)
        else:
            answer = await self._call(zone, "one.user.login", user.mark, token, 0, NO_EGID)
        zone.note(f"through {zone}: {disables=} {user.mark} {token} {answer}")
        if answer.outcome is Outcome.OK and _must_show(zone, began, before):
            login = user.oid, user.mark, "" if disables else token
            if login in logins(zone) and not (disables and user.oid in enabled):
                self._world.rules.broken("callers see their writes", f"{zone} accepts {login}")
        if disables and chance.random() < 0.5:
            enabled.add(user.oid)
            await self._call(chance.choice(zone.sites.zones), "one.user.enable", user.oid, True)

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
        began, before = zone.agenda.now, zone.membership
        answer = await self._call(zone, write.method, *arguments)
        write.outcome = answer.outcome
        if answer.outcome is Outcome.OK and write.oid < 0:
            write.oid = answer.value
        after = zone.membership
        is_same = not zone.is_gone and after.credentials == before.credentials
        write.is_local = not (is_same and before.epoch and after.epoch)
        zone.note(f"through {zone}: {write} {answer.text}")
        if write.outcome is Outcome.OK and _must_show(zone, began, before):
            if not write.is_shown_by(zone):
                self._world.rules.broken("callers see their writes", f"{zone}: {write}")

    async def _call(self, zone: ZoneWorld, method: str, *arguments: object) -> Answer:
        server = self._chance.choice(list(zone.machines.values()))
        return await self._caller.call(server.endpoint, method, *arguments)


def _must_show(zone: ZoneWorld, began: float, before: Membership) -> bool:
    """After ``COPY_SECONDS``, a slave answers with a warning that it lacks the change yet."""
    is_prompt, after = zone.agenda.now - began < COPY_SECONDS / (1 + DRIFT), zone.membership
    is_same = (after.epoch, after.credentials) == (before.epoch, before.credentials)
    return is_prompt and is_same and not zone.is_gone
