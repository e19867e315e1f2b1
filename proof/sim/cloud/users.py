"""What people do through the API. They look at the committed tables to choose and to wait."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable
from itertools import count

from proof.chaos.clients import Answer
from proof.linearizability import Outcome
from proof.sim.clients import SimCaller
from proof.sim.cloud.storage import STORAGE_HOST
from proof.sim.cloud.tables import Vm
from proof.sim.cloud.world import HYPERVISORS, UPLOAD, CloudWorld
from proof.sim.world import SESSION

OS_IMAGE, PERSISTENT_IMAGE = 0, 1
RECOVERIES = tuple(
    f"recover-{name}" for name in ("failure", "success", "retry", "delete", "recreate", "delete-db")
)
"""By their number in the API."""

POLL_SECONDS = 0.02
_DATASTORE = 1
_NETWORK = (
    'NAME = "net"\nVN_MAD = "bridge"\nBRIDGE = "br0"\n'
    'AR = [ TYPE = "IP4", IP = "10.0.0.1", SIZE = 4 ]'
)


class Users:
    """oneadmin and an ordinary user with a quota, who owns the images and most VMs.

    Attributes:
        outcomes: of all calls.
        accepted: how often each operation was.
    """

    def __init__(self, world: CloudWorld) -> None:
        self.outcomes: Counter[Outcome] = Counter()
        self.accepted: Counter[str] = Counter()
        self._world = world
        self._judge = world.judge
        self._chance = world.chance("users")
        self._admin = SimCaller(world, SESSION)
        self._alice = SimCaller(world, "alice:secret")
        self._numbers = count()

    async def set_up(self) -> None:
        """Hosts, a user, a network, a template and two images, in a zone without faults."""
        # It must be refused, since the datastore has no storage host yet: the judge sees its order.
        early = 'NAME = "early"\nTYPE = "DATABLOCK"\nSIZE = 1'
        await self._admin.call(self._leader(), "one.image.allocate", early, _DATASTORE, True)
        hosts = (self._must("one.host.allocate", name, "kvm", "kvm", -1) for name in HYPERVISORS)
        await asyncio.gather(
            self._must("one.datastore.update", _DATASTORE, f'BRIDGE_LIST = "{STORAGE_HOST}"', 1),
            self._must("one.vn.allocate", _NETWORK, -1),
            self._must("one.template.allocate", 'NAME = "vm"\nCONTEXT = [ NETWORK = "YES" ]'),
            self._add_user(),
            *hosts,
        )
        everybody = (1, 1, 0, 1, 0, 0, 1, 0, 0)
        await asyncio.gather(
            self._must("one.vn.chmod", 0, *everybody),
            self._must("one.template.chmod", 0, *everybody),
        )
        await until(lambda: self._judge.tables.datastores[_DATASTORE].findtext("FREE_MB") != "0")
        await self.create_image(empty=False)
        await self.create_image(empty=True)

    async def _add_user(self) -> None:
        uid = await self._must("one.user.allocate", "alice", "secret", "core", [])
        await self._must("one.user.quota", uid, "VM = [ VMS = 2, CPU = 6 ]")

    async def create(
        self,
        *,
        images: tuple[int, ...] = (OS_IMAGE,),
        cpu: float = 1,
        hold: bool = False,
        as_admin: bool = False,
    ) -> str:
        """Ask for a VM; its name. oneadmin creates it directly, the user from the template."""
        name = f"vm{next(self._numbers)}"
        text = f'NAME = "{name}"\nCPU = {cpu}\nMEMORY = 1024\nNIC = [ NETWORK_ID = 0 ]\n'
        text += "".join(f"DISK = [ IMAGE_ID = {oid} ]\n" for oid in images)
        operation = "create-on-hold" if hold else "create"
        if as_admin:
            text += 'DISK = [ TYPE = "swap", SIZE = 4 ]\nGRAPHICS = [ TYPE = "vnc" ]'
            await self._request(name, operation, self._admin, "one.vm.allocate", text, hold)
        else:
            method = "one.template.instantiate"
            await self._request(name, operation, self._alice, method, 0, name, hold, text, False)
        return name

    async def act(self, vm: Vm, operation: str) -> None:
        """An action of its owner; or ``deploy`` or one of ``RECOVERIES`` by oneadmin."""
        caller, arguments = self._admin, tuple[object, ...]()
        if operation == "deploy":
            host = self._chance.randrange(len(HYPERVISORS))
            method, arguments = "one.vm.deploy", (vm.oid, host, True)
        elif operation in RECOVERIES:
            method, arguments = "one.vm.recover", (vm.oid, RECOVERIES.index(operation))
        else:
            method, arguments = "one.vm.action", (operation, vm.oid)
            caller = self._admin if vm.xml.findtext("UID") == "0" else self._alice
        await self._request(vm.name, operation, caller, method, *arguments)

    async def create_image(self, *, empty: bool) -> None:
        """An empty one is a persistent data block, the other is imported."""
        kind = 'TYPE = "DATABLOCK"\nSIZE = 8\nPERSISTENT = "YES"' if empty else f'PATH = "{UPLOAD}"'
        text = f'NAME = "image{next(self._numbers)}"\n{kind}'
        operation = "image-create" if empty else "image-import"
        await self._call(operation, self._alice, "one.image.allocate", text, _DATASTORE)

    async def clone_image(self, oid: int) -> None:
        name = f"image{next(self._numbers)}"
        await self._call("image-clone", self._alice, "one.image.clone", oid, name, -1)

    async def delete_image(self, oid: int) -> None:
        await self._call("image-delete", self._alice, "one.image.delete", oid)

    async def _request(
        self, name: str, operation: str, caller: SimCaller, method: str, *arguments: object
    ) -> None:
        requests = self._judge.requests[name]
        requests.begin(operation)
        requests.end((await self._call(operation, caller, method, *arguments)).outcome)

    async def _call(
        self, operation: str, caller: SimCaller, method: str, *arguments: object
    ) -> Answer:
        """Mostly to the leader, as through a floating IP."""
        leader = self._world.leader()
        endpoint = self._chance.choice(caller.endpoints)
        if leader is not None and self._chance.random() < 0.8:
            endpoint = leader.endpoint
        answer = await caller.call(endpoint, method, *arguments)
        self._world.note(f"{method}{arguments}: {answer.outcome.value} {answer.text}")
        self.outcomes[answer.outcome] += 1
        self.accepted[operation] += answer.outcome is Outcome.OK
        return answer

    def _leader(self) -> str:
        leader = self._world.leader()
        assert leader is not None
        return leader.endpoint

    async def _must(self, method: str, *arguments: object) -> object:
        answer = await self._admin.call(self._leader(), method, *arguments)
        if answer.outcome is not Outcome.OK:
            self._world.rules.broken("a healed zone takes writes", answer.text)
        return answer.value


async def until(condition: Callable[[], object]) -> None:
    while not condition():  # noqa: ASYNC110 (in simulated time)
        await asyncio.sleep(POLL_SECONDS)
