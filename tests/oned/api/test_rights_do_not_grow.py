"""Nobody gets at more than oneadmin gave them, whatever they call, in whatever order.

A group's administrator, an auditor who may read everything, an ordinary user and somebody with
another user's restricted token work together. They make every call that a small world allows, and
long courses of them. After each they try every secret that they set or saw, under every name: none
may open what none of them was given.
"""

import asyncio
import random
import re
import xmlrpc.client
from functools import cache
from itertools import product

import pytest

from oned.api import listings
from oned.api.logins.cipher_tokens import seal_cipher_token
from oned.api.services import Services
from oned.base.clock_and_rng import Sources
from oned.base.errors import ProposalError
from oned.config import Config
from oned.model.calls.failures import Failure
from oned.model.calls.registry import Type
from oned.model.common.lists import Listing
from oned.resources.catalogue import all_methods
from oned.transactions.changes import Changes
from oned.transactions.readers import Current
from tests.oned.api.conftest import Database, make_database  # type: ignore[import-not-found]

REGISTRY = all_methods()
ADMIN = "oneadmin:opennebula"
KEY = "k" * 64
USERS = ("boss", "auditor", "mallory", "alice", "carol", "dave", "olga", "tech", "keeper")
ATTACKERS = {("boss", "auditor", "mallory"): (0, 1, 2), ("keeper",): (0,)}
"""Who works together, and the documents that are closed to them.

The keeper manages all users and groups, and may join group b: that is what it was given.
"""

# What a call of a user, a group or the rules may be given. A parameter that is not here has to be
# added: the test then covers the method that takes it.
DOMAIN = {
    **dict.fromkeys(("is_complete", "in_parts"), (True,)),
    "id": (*range(11), 100, 101, -1),
    "user_id": tuple(range(11)),
    "group_id": (0, 1, 100, 101),
    "username": ("new", *USERS, "oneadmin", "serveradmin"),
    "name": ("new", "other"),
    "password": (KEY, ""),
    "driver": ("", "core", "server_cipher", "public"),
    "auth_driver": ("", "server_cipher"),
    "login_id": ("9999999999-0123456789abcdef",),
    "group_ids": ((), (0,), (100,), (1, 0), (101, 100)),
    "token": ("", KEY),
    "code": ("000000",),
    "recovery_digests": ("",),
    "secret": ("A" * 32,),
    "valid_period": (-1, 0, 60),
    "egid": (-1, 0, 100, 101),
    "enable": (True, False),
    "decrypt": (True,),
    "append": (0, 1),
    "template": ('A="1"', 'PASSWORD="x"', 'VM_ADMIN_OPERATIONS="all"'),
    "quota_template": ('VM=[VMS="5"]',),
    "user": ("100000002", "400000000"),
    "resource": ("4f0000000000", "10400000000"),
    "rights": ("f",),
    "zone": ("",),
}
METHODS = tuple(
    name
    for name in REGISTRY.names()
    if re.match(r"one\.(user|group|acl)[a-z]*\.", name) and name != "one.userquota.info"
)


@cache
def sealed(key: str, name: str) -> str:
    """A session in which the user ``name``, if it is a service with this key, is oneadmin."""
    token = seal_cipher_token(key, f"{name}:oneadmin", 2_000_000_000)
    return f"{name}:oneadmin:{token}"


class World:
    """A zone, and what the attackers know of it."""

    def __init__(self, content: bytes | None = None) -> None:
        self.database = Database(content) if content else make_database()
        config = Config()
        self.services = Services(
            self.database, config, sources=Sources(wall=lambda: 1_700_000_000.0)
        )
        self.changes = Changes(self.services)
        self.secrets = {KEY}
        self.closed: tuple[int, ...] = ()
        self.sessions: list[str] = []

    def caller(self, session):
        version = self.database.table_version("user_pool")
        return self.services.authenticator.caller(session, reader=self.database, version=version)

    async def call(self, session, name, *values):
        """The answer; None when the call is refused."""
        caller, method = self.caller(session), REGISTRY.get(name)
        if caller is None:
            return None
        arguments = method.bind(values)
        try:
            if method.writes:
                answer = await self.changes.carry_out(method, arguments, caller, lambda: caller)
                return xmlrpc.client.loads(answer)[0][0][1]
            answer = method.handler(
                self.services.call(name, caller, Current(self.services)), *arguments
            )
            return listings.read(answer, self.database) if isinstance(answer, Listing) else answer
        except Failure, ProposalError:
            return None

    def learn(self, answer) -> None:
        """Keep every secret in an answer, and every session that one of them opens."""
        text = str(answer)
        found = re.findall(r"<TOKEN>(.+?)</TOKEN>|<PASSWORD><!\[CDATA\[(.+?)\]\]>", text)
        self.secrets |= {secret for pair in found for secret in pair if secret}
        if re.fullmatch(r"[0-9a-f]{64}", text):
            self.secrets.add(text)
        names = (*USERS, "new", "other", "oneadmin", "serveradmin")
        for name, secret in product(names, self.secrets):
            tries = [f"{name}:{secret}"]
            if len(secret) >= 32:
                tries.append(sealed(secret, name))
            for session in tries:
                if session not in self.sessions and self.caller(session):
                    self.sessions.append(session)


async def found_world() -> bytes:
    """Groups a (100) and b (101), users from 2 on, and a document for each way to see one."""
    world = World()

    async def admin(name, *values):
        answer = await world.call(ADMIN, name, *values)
        assert answer is not None, (name, values)
        return answer

    assert [await admin("one.group.allocate", name) for name in ("a", "b")] == [100, 101]
    groups = {"boss": (100,), "alice": (100,), "carol": (100, 101), "dave": (100,)}
    groups |= {"olga": (100, 0)}
    ids = {
        name: await admin("one.user.allocate", name, f"password-{name}", "", groups.get(name, (1,)))
        for name in USERS
    }
    await admin("one.group.addadmin", 100, ids["boss"])
    everything_read = ("10400000000", "40400000000")  # USER/*, GROUP/*
    for resource in everything_read:
        await admin("one.acl.addrule", f"{1 << 32 | ids['auditor']:x}", resource, "1")
    documents = f"{0x4000 << 32 | 4 << 32:x}"
    await admin("one.acl.addrule", f"{1 << 32 | ids['dave']:x}", documents, "1")
    await admin("one.acl.addrule", f"{1 << 32 | ids['keeper']:x}", "50400000000", "6")
    await admin("one.user.chauth", ids["tech"], "server_cipher", "t" * 64)
    # One that only oneadmin sees, one of group b, and one of carol's own in group b.
    assert await admin("one.document.allocate", "NAME=secret", 1) == 0
    assert await admin("one.document.allocate", "NAME=of-b", 1) == 1
    await admin("one.document.chown", 1, -1, 101)
    await admin("one.document.chmod", 1, -1, -1, -1, 1, -1, -1, -1, -1, -1)
    assert await admin("one.document.allocate", "NAME=carols", 1) == 2
    await admin("one.document.chown", 2, ids["carol"], 101)
    assert await admin("one.document.allocate", "NAME=alices", 1) == 3
    await admin("one.document.chown", 3, ids["alice"], 100)
    for name in ids:
        await admin("one.user.login", name, f"token-of-{name}", -1, groups.get(name, (1,))[0])
    await admin("one.user.login", "carol", "carols-for-a", -1, 100)
    return world.database.connection.serialize()


@pytest.fixture(scope="module")
def content():
    return asyncio.run(found_world())


CALLS = [
    (name, values)
    for name in METHODS
    for values in product(*[DOMAIN[parameter.name] for parameter in REGISTRY.get(name).parameters])
]


def attacked(content: bytes, attackers: tuple) -> World:
    world = World(content)
    world.secrets.add("carols-for-a")
    world.sessions += [f"{name}:password-{name}" for name in attackers]
    world.closed = ATTACKERS[attackers]
    world.learn("")
    return world


async def act(world: World, session: str, name: str, values: tuple) -> bool:
    """Make a call; whether it was allowed. What it opened is looked at."""
    answer = await world.call(session, name, *values)
    if answer is None:
        return False
    world.learn(answer)
    for known in world.sessions:
        caller = world.caller(known)
        what = f"{session}: {name}{values}"
        assert caller is None or not caller.is_admin, f"{what} makes {known} oneadmin"
        for document in world.closed:
            body = await world.call(known, "one.document.info", document)
            assert body is None, f"{what} lets {known} read {body}"
    return True


@pytest.mark.parametrize("attackers", ATTACKERS)
def test_no_call_opens_more_than_was_given(content, attackers):
    async def try_all():
        world = attacked(content, attackers)
        allowed = 0
        for session, (name, values) in product(list(world.sessions), CALLS):
            if await act(world, session, name, values):
                allowed += 1
                world.database.close()
                world = attacked(content, attackers)
        assert allowed > 100
        world.database.close()

    asyncio.run(try_all())


@pytest.mark.parametrize("seed", range(4))
def test_no_course_of_calls_opens_more_than_was_given(content, seed):
    async def go_on():
        chance = random.Random(seed)
        world = attacked(content, chance.choice(list(ATTACKERS)))
        for _ in range(1500):
            # By method first: some have many more combinations than others.
            name = chance.choice(METHODS)
            values = [chance.choice(DOMAIN[p.name]) for p in REGISTRY.get(name).parameters]
            await act(world, chance.choice(world.sessions), name, tuple(values))
        world.database.close()

    asyncio.run(go_on())


def test_the_world_is_one_in_which_rights_matter(content):
    """The attackers have rights to begin with, and what they must not see can be seen."""

    async def look():
        world = World(content)
        assert "alice" in await world.call("boss:password-boss", "one.user.info", 5)
        assert await world.call("boss:password-boss", "one.user.passwd", 5, "reset-word") == 5
        assert "alices" in await world.call("alice:reset-word", "one.document.info", 3)
        assert "olga" in await world.call("auditor:password-auditor", "one.userpool.info")
        assert "carols" in await world.call("carol:password-carol", "one.document.info", 2)
        assert "of-b" in await world.call("carol:password-carol", "one.document.info", 1)
        assert "secret" in await world.call("dave:password-dave", "one.document.info", 0)
        assert await world.call("olga:password-olga", "one.acl.info")
        world.database.close()

    asyncio.run(look())


def test_every_parameter_has_values():
    kinds = {Type.STRING: str, Type.INT: int, Type.BOOLEAN: bool, Type.INTEGERS: tuple}
    for name in METHODS:
        for parameter in REGISTRY.get(name).parameters:
            assert all(isinstance(v, kinds[parameter.type]) for v in DOMAIN[parameter.name])
