"""Two busy tenants, an idle one and oneadmin, on a simulated or a real zone."""

import asyncio
import random
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from lxml import etree

from oned.model.access.acl import ObjectType
from oned.model.vm_states import State
from proof.chaos.clients import Answer, Calls
from proof.linearizability import Outcome
from proof.tenants import census, isolation, recount
from proof.tenants.census import METHODS, NOUNS, Census, number, numbers
from proof.tenants.users import OPERATOR, PUBLIC, Owners, User
from proof.tenants.vocabulary import PASSWORD, TEMPLATES, VAULT

TENANTS = (100, 101, 102)
IDLE = TENANTS[-1]
CALLS_PER_ROUND = 50
"""Of each user."""

_OWNED = {
    "vn": ObjectType.NET,
    **{
        noun: ObjectType[noun.upper()]
        for noun in "image secgroup vntemplate vmgroup template document vrouter vm".split()  # noqa: SIM905
    },
    "marketapp": ObjectType.MARKETPLACEAPP,
    "backupjob": ObjectType.BACKUPJOB,
}
_NOT_FOR_ONEADMIN = ("zone.", "federation.", "acl.", "userquota.", "groupquota.")
"""These would change what tenants may do. Tenants try them, and must be refused."""
_FREQUENT = ("allocate", "instantiate", "reserve", "attachnic", "detachnic", "unlock")
_USER, _GROUP, _ALL = 1 << 32, 2 << 32, 4 << 32
_FAILURES = [state.value[1] for state in State if state.is_failure]
_TRIES = 30


class Violation(Exception):
    """The zone is wrong, or does not answer."""


def _weight(method: str) -> int:
    noun, verb = method.split(".")
    if noun not in _OWNED or not METHODS[method].writes or verb == "lock":
        return 1
    return 80 if verb == "action" else 12 if verb in _FREQUENT else 4


class Workload:
    """One run.

    Attributes:
        succeeded: calls by method.
        refusals: the last error of each method.
    """

    def __init__(self, connect: Callable[[str], Calls], admin: str, seed: int) -> None:
        self._connect, self._chance = connect, random.Random(seed)
        self._owners: Owners = {noun: {} for noun in NOUNS}
        self._admin = self._user(admin, OPERATOR)
        self._users = [self._admin]
        self._public: Census = {}
        self._untouched: set[str] = set()
        self.succeeded: Counter[str] = Counter()
        self.refusals: dict[str, str] = {}

    async def run(self, rounds: int, fail_over: Callable[[], Awaitable[None]]) -> Census:
        """``fail_over`` runs during each round's calls, and must leave the zone healthy."""
        await self._prepare_zone()
        for tenant in TENANTS:
            await self._add_tenant(tenant)
        self._untouched = isolation.belongings(await self._audit(), self._owners, IDLE)
        await self._try_every_method(self._users[1])
        for _ in range(rounds):
            await self._audit()
            await asyncio.gather(fail_over(), *map(self._work, self._users))
        return await self._audit()

    def _user(self, session: str, tenant: int) -> User:
        return User(session, tenant, self._owners, random.Random(self._chance.random()))

    async def _send(self, user: User, method: str, *arguments: object) -> Answer:
        caller = self._connect(user.session)
        return await caller.call(user.chance.choice(caller.endpoints), f"one.{method}", *arguments)

    async def _must(self, method: str, *arguments: object, user: User | None = None) -> Any:
        for _ in range(_TRIES):
            answer = await self._send(user or self._admin, method, *arguments)
            if answer.outcome is Outcome.OK:
                return answer.value
            await asyncio.sleep(0.3)
        raise Violation(f"{method}{arguments}: {answer}")

    async def _allow(self, who: int, what: int, rights: int) -> None:
        await self._must("acl.addrule", *(f"{part:x}" for part in (who, what, rights)))

    async def _prepare_zone(self) -> None:
        for tenant in TENANTS:
            await self._must("group.allocate", f"tenant-{tenant}")
        for rule in sorted(numbers(etree.fromstring(await self._must("acl.info")), "ACL/ID")):
            await self._must("acl.delrule", rule)
        await self._must("datastore.update", 1, "DS_MAD=dummy TM_MAD=dummy", 1)
        for oid in (0, 1):
            await self._must("host.allocate", f"host-{oid}", "dummy", "dummy", -1)
            await self._allow(_ALL, ObjectType.HOST.value | _USER | oid, 0b11)
            await self._allow(_ALL, ObjectType.DATASTORE.value | _USER | oid, 0b1)
        await self._must("datastore.allocate", "NAME=vault TYPE=BACKUP_DS DS_MAD=dummy", -1)
        await self._allow(_ALL, ObjectType.DATASTORE.value | _USER | VAULT, 0b1)
        network = TEMPLATES["vn.allocate"][0].format(name="public").replace("=12", "=60")
        for noun in ("vn", "vntemplate"):
            oid = await self._must(f"{noun}.allocate", network)
            await self._allow(_ALL, _OWNED[noun].value | _USER | oid, 0b1)
        market = await self._must(
            "market.allocate", TEMPLATES["market.allocate"][0].format(name="a")
        )
        await self._allow(_ALL, ObjectType.MARKETPLACE.value | _USER | market, 0b1)
        self._public = await census.take(self._must)
        self._learn(self._public)

    async def _add_tenant(self, tenant: int) -> None:
        """Its first user administers all of the group's objects, and creates one of each kind."""
        kinds, users = sum(kind.value for kind in _OWNED.values()), []
        await self._allow(_GROUP | tenant, kinds | _ALL, 0b1000)
        await self._must("group.quota", tenant, "VM=[VMS=12] NETWORK=[ID=0, LEASES=15]")
        for role, rights in (("boss", 0b111), ("member", 0b11)):
            uid = await self._must("user.allocate", f"{role}-{tenant}", PASSWORD, "", [tenant])
            await self._allow(_USER | uid, kinds | _GROUP | tenant, rights)
            users.append(self._user(f"{role}-{tenant}:{PASSWORD}", tenant))
        await self._allow(_GROUP | tenant, ObjectType.USER.value | _GROUP | tenant, 0b11)
        for noun in _OWNED:
            text = users[0].fill(TEMPLATES.get(f"{noun}.allocate", TEMPLATES["allocate"])[0])
            rest = {"image": [1], "document": [0], "marketapp": [100]}.get(noun, [])
            creator = self._admin if noun in ("vn", "vntemplate") else users[0]
            oid = await self._must(f"{noun}.allocate", text, *rest, user=creator)
            await self._must(f"{noun}.chown", oid, uid, tenant)
            self._owners[noun][oid] = tenant
        for user in users if tenant != IDLE else ():
            user.curiosity = 0.15
            self._users.append(user)

    async def _try_every_method(self, user: User) -> None:
        """Aim each method at the idle tenant's object, or else at a public one."""
        for method in METHODS:
            given, owners = user.arguments(method), self._owners.get(method.split(".")[0], {})
            if "id" in given:
                given["id"] = max(owners, key=owners.__getitem__, default=0)
            await self._call(user, method, given)

    async def _work(self, user: User) -> None:
        is_admin = user is self._admin
        methods = [it for it in METHODS if not (is_admin and it.startswith(_NOT_FOR_ONEADMIN))]
        weights = [6 if it.endswith("allocate") else 1 for it in methods]
        weights = weights if is_admin else list(map(_weight, methods))
        for method in user.chance.choices(methods, weights, k=CALLS_PER_ROUND):
            await self._call(user, method, user.arguments(method))
            await asyncio.sleep(user.chance.choice((0, 0, 0.05)))

    async def _call(self, user: User, method: str, given: Mapping[str, object]) -> None:
        answer = await self._send(user, method, *given.values())
        for violation in isolation.of_call(user, method, given, answer):
            raise Violation(violation)
        noun, verb = method.split(".")
        if answer.outcome is not Outcome.OK:
            self.refusals[method] = answer.text
            return
        self.succeeded[method] += 1
        if verb in ("allocate", "clone"):
            self._owners[noun][answer.value] = user.tenant

    def _learn(self, found: Census) -> None:
        def owner(noun: str, oid: int) -> int:
            group = oid if noun == "group" else number(found[noun][oid], "GID")
            return group if group in TENANTS else PUBLIC if oid in self._public[noun] else OPERATOR

        self._owners |= {noun: {oid: owner(noun, oid) for oid in found[noun]} for noun in found}

    async def _audit(self) -> Census:
        """A census takes many calls, while operations finish. Only a lasting difference counts."""
        for seconds in (0.5, 1, 2, 4, 16):
            await asyncio.sleep(seconds)
            found = await census.take(self._must)
            self._learn(found)
            wrong = [*recount.violations(found), *isolation.of_objects(found, self._owners)]
            idle = isolation.belongings(found, self._owners, IDLE)
            wrong += [f"changed: {it}" for it in idle ^ (self._untouched or idle)]
            for oid, vm in found["vm"].items():
                at_rest = (3,) if number(vm, "GID") == IDLE else (0, 3, *_FAILURES)
                if (state := number(vm, "LCM_STATE")) not in at_rest:
                    wrong.append(f"VM {oid} stays in LCM_STATE {state}")
            if not wrong:
                return found
        raise Violation("\n".join(wrong))
