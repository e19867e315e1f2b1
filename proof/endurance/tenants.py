"""Users who work at a fixed rate, and record their calls for ``ledger``.

In each *turn*, a tenant lists its objects of one kind, and then creates, changes or deletes one.
It acts only on that list, so it needs no recovery after a failed call or a restore.
"""

import asyncio
import random
import time
from collections import Counter
from dataclasses import dataclass, field
from itertools import count, cycle

from lab.processes import wait_until
from lab.zonelab.zone import Zone
from oned.cli.server.local_cloud import DemoCloud
from proof.chaos.clients import Answer, Caller
from proof.endurance.kinds import DEMO_ID, KINDS, RESERVABLE_ID, Call, Item, Kind, Tokens
from proof.endurance.ledger import ADD, DELETE, LIST
from proof.linearizability import Operation, Outcome

PASSWORD = "tenants-password"

_TURN_SECONDS = 0.5
_LOGIN_SECONDS = 60
"""A tenant gets a new token this often. It is valid twice as long, and is left to expire."""

_RESERVABLE = "NAME=spare VN_MAD=dummy BRIDGE=spare AR=[TYPE=IP4, IP=10.0.1.1, SIZE=250]"
_OTHERS_MAY_USE = (-1, -1, -1, -1, -1, -1, 1, -1, -1)


def create_cloud(zone: Zone, users: list[str]) -> None:
    """Create the cloud of ``oned demo``, a second network, and users of both. This blocks.

    The demo gets a cluster of its own, and leaves the default one to a real host.
    """
    client = zone.local.client(zone.endpoints()[zone.names[0]])
    cloud = DemoCloud(client, "GRAPHICS = [TYPE = VNC, RANDOM_PASSWD = YES]")
    wait_until(lambda: cloud.advance() is None, "running the demo's VMs")
    for noun in ("template", "image", "vn"):
        client.call(f"one.{noun}.chmod", DEMO_ID, *_OTHERS_MAY_USE)
    client.call("one.vn.allocate", _RESERVABLE, -1)
    client.call("one.vn.chmod", RESERVABLE_ID, *_OTHERS_MAY_USE)
    cloud.isolate()
    for user in users:
        client.call("one.user.allocate", user, PASSWORD, "core")


@dataclass(slots=True)
class Records:
    """The calls of all tenants, and how often each error message occurred."""

    history: list[Operation] = field(default_factory=list)
    errors: Counter[str] = field(default_factory=Counter)


class Tenant:
    """One user, who calls a random server each time.

    Attributes:
        lock: held during each turn. Acquire it to pause the tenant.
    """

    def __init__(self, number: int, caller: Caller, records: Records, seed: int) -> None:
        self.name = f"tenant{number}"
        self.lock = asyncio.Lock()
        self._number = number
        self._caller = caller
        self._records = records
        self._random = random.Random(f"{self.name} of {seed}")
        self._kinds = [kind(self.name) for kind in KINDS]
        self._serials = count()
        self._secret = PASSWORD
        self._next_login = 0.0

    async def work(self) -> None:
        """Change and list this tenant's objects until cancelled, and record the calls."""
        for kind in cycle(self._kinds):
            began = time.monotonic()
            async with self.lock:
                if began >= self._next_login:
                    await self._log_in()
                if (items := await self._list(kind)) is not None:
                    await self._write(kind, items)
            await asyncio.sleep(began + _TURN_SECONDS - time.monotonic())

    async def inspect(self) -> list[str]:
        """List all kinds, and describe each failed list, busy object and token that is refused."""
        wrong = []
        for kind in self._kinds:
            items = await self._list(kind)
            if items is None:
                wrong.append(f"{self.name} cannot list its {kind.noun}s")
            for item in items or ():
                if item.is_busy:
                    wrong.append(f"{item.name} (ID {item.oid}) is stuck or has failed")
                if isinstance(kind, Tokens):
                    answer = await self._call(kind.listing(), item.name)
                    if answer.outcome is not Outcome.OK:
                        wrong.append(f"{item.name} gives no login: {answer.text}")
        return wrong

    async def _log_in(self) -> None:
        """Get a token for the next calls."""
        self._next_login = time.monotonic() + _LOGIN_SECONDS
        answer = await self._call(("user.login", self.name, "", 2 * _LOGIN_SECONDS), PASSWORD)
        if answer.outcome is Outcome.OK:
            self._secret = answer.value

    async def _list(self, kind: Kind) -> list[Item] | None:
        """Fetch and record the objects of a kind. Return them oldest first, or None on failure."""
        called = time.monotonic()
        answer = await self._call(kind.listing(), self._secret_for(kind))
        if answer.outcome is not Outcome.OK:
            return None
        items = sorted(kind.parse(answer.value), key=lambda item: item.name)
        live = [item for item in items if not item.is_ending]
        marks = (f"{item.name}/{mark}" for item in live for mark in item.marks)
        facts = (*(item.name for item in live), *marks)
        self._record(kind, LIST, "", called, Answer(Outcome.OK, facts))
        return items

    async def _write(self, kind: Kind, items: list[Item]) -> None:
        """Create an object if there is room, or else change or delete a random idle one.

        The oldest object is never deleted, so that it lives through the whole run.
        """
        if len(items) < kind.population:
            name = f"{self.name}-{kind.noun}-{next(self._serials):08d}"
            choices = [(ADD, name, kind.creation(name))]
        else:
            choices = []
            for item in (item for item in items if not item.is_busy):
                if mark := next((mark for mark in kind.marks if mark not in item.marks), None):
                    choices.append((ADD, f"{item.name}/{mark}", kind.change(item, mark)))
                if item is not items[0]:
                    choices.append((DELETE, item.name, kind.deletion(item)))
        if choices:
            action, fact, call = self._random.choice(choices)
            called = time.monotonic()
            self._record(kind, action, fact, called, await self._call(call, self._secret_for(kind)))

    def _secret_for(self, kind: Kind) -> str:
        """Return the current login, or the password for tokens: one token cannot read others."""
        return PASSWORD if isinstance(kind, Tokens) else self._secret

    async def _call(self, call: Call, secret: str) -> Answer:
        """Make a call with a password or token, and count its error.

        After an error, the tenant uses its password until the next login, because a restore or a
        step of the clocks may have ended the token.
        """
        method, *arguments = call
        endpoint = self._random.choice(self._caller.endpoints)
        session = f"{self.name}:{secret}"
        answer = await self._caller.call_as(session, endpoint, f"one.{method}", *arguments)
        if answer.outcome is not Outcome.OK:
            self._records.errors[answer.text] += 1
            self._secret = PASSWORD
        return answer

    def _record(self, kind: Kind, action: str, fact: str, called: float, answer: Answer) -> None:
        """Append a call that has just returned to the history."""
        result = answer.text or answer.value
        now = time.monotonic()
        self._records.history.append(
            Operation(self._number, kind.noun, action, fact, result, called, now, answer.outcome)
        )
