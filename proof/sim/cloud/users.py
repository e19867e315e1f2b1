"""The simulated users' API calls. They read the committed tables to choose and to wait."""

import asyncio
from collections import Counter
from collections.abc import Callable
from itertools import count

from proof.chaos.clients import Answer
from proof.linearizability import Outcome
from proof.sim.clients import SimCaller
from proof.sim.cloud import uploads
from proof.sim.cloud.catalogue import VERBS
from proof.sim.cloud.declarations import CEPH, LOCAL, LVM, MIXED, OS_IMAGE, THICK, THIN
from proof.sim.cloud.operations.backups import VAULT
from proof.sim.cloud.storage import STORAGE_HOST
from proof.sim.cloud.tables import IMAGE_DATASTORE, SYSTEM_DATASTORES, Vm
from proof.sim.cloud.world import HYPERVISORS, UPLOAD, CloudWorld
from proof.sim.world import SESSION

POLL_SECONDS = 0.02
_NOT_ENABLED = ("4", "8")
_VAULT = f"NAME=vault TYPE=BACKUP_DS DS_MAD=rsync RSYNC_USER=oneadmin RSYNC_HOST={STORAGE_HOST}"
_DRIVERS = {
    CEPH: "ceph CEPH_USER = libvirt",
    MIXED: "shared",
    THICK: "fs_lvm_ssh",
    THIN: "fs_lvm_ssh LVM_THIN_ENABLE = YES",
}
_NETWORK = (
    'NAME = "net"\nVN_MAD = "bridge"\nBRIDGE = "br0"\nBRIDGE_FILTERING = NO\n'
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
        self._alice = SimCaller(world, "alice:a-secret")
        self._numbers = count()

    async def set_up(self) -> None:
        """Hosts, a user, a network, a template and two images, in a zone without faults."""
        # It must be refused, since the datastore has no storage host yet: the judge sees its order.
        early = 'NAME = "early"\nTYPE = "DATABLOCK"\nSIZE = 1'
        await self._admin.call(self._leader(), "one.image.allocate", early, IMAGE_DATASTORE, True)
        hosts = (self._must("one.host.allocate", name, "kvm", "kvm", -1) for name in HYPERVISORS)
        await asyncio.gather(
            self._add_datastores(),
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
        shared = {LOCAL: (), MIXED: SYSTEM_DATASTORES[1:]}.get(
            self._world.storage, SYSTEM_DATASTORES
        )
        await until(lambda: all(map(self._is_measured, (IMAGE_DATASTORE, *shared))))
        await self.create_image(empty=False)
        await self.create_image(empty=True)

    def _is_measured(self, oid: int) -> bool:
        return self._judge.tables.datastores[oid].findtext("FREE_MB") != "0"

    async def _add_datastores(self) -> None:
        storage = self._world.storage
        driver = f"TM_MAD = {_DRIVERS.get(storage, storage)}\n"
        images = f"BRIDGE_LIST = {STORAGE_HOST}\n"
        if storage in (CEPH, LVM):
            images += f"DS_MAD = {storage}"
        await self._must("one.datastore.update", IMAGE_DATASTORE, driver + images, 1)
        # A shared datastore is measured at once only if a host is monitored.
        await until(
            lambda: any(it.findtext("STATE") == "2" for it in self._judge.tables.hosts.values())
        )
        if storage != MIXED:
            await self._must("one.datastore.update", 0, driver, 1)
        await self._must("one.datastore.allocate", f"{driver}NAME = other\nTYPE = SYSTEM_DS", -1)

    async def _add_user(self) -> None:
        uid = await self._must("one.user.allocate", "alice", "a-secret", "core", [])
        await self._must("one.user.quota", uid, "VM = [ VMS = 2, CPU = 6 ]")

    async def create(
        self,
        *,
        images: tuple[int, ...] = (OS_IMAGE,),
        cpu: float = 1,
        hold: bool = False,
        as_admin: bool = False,
        resize_mode: str = "BALLOONING",
        extra: str = "",
    ) -> str:
        """Ask for a VM; its name. oneadmin creates it directly, the user from the template."""
        name = f"vm{next(self._numbers)}"
        text = f'NAME = "{name}"\nCPU = {cpu}\nMEMORY = 1024\nNIC = [ NETWORK_ID = 0 ]\n'
        text += "".join(f"DISK = [ IMAGE_ID = {oid} ]\n" for oid in images) + extra
        if resize_mode:
            text += f"VCPU_MAX = 2\nMEMORY_MAX = 2048\nMEMORY_RESIZE_MODE = {resize_mode}\n"
        text += "BACKUP_CONFIG = [ MODE = INCREMENT, KEEP_LAST = 2, FS_FREEZE = AGENT ]\n"
        operation = "create-on-hold" if hold else "create"
        if as_admin:
            text += 'DISK = [ TYPE = "swap", SIZE = 4 ]\nGRAPHICS = [ TYPE = "vnc" ]'
            await self._request(name, operation, self._admin, "one.vm.allocate", text, hold)
        else:
            method = "one.template.instantiate"
            await self._request(name, operation, self._alice, method, 0, name, hold, text, False)
        return name

    async def instantiate(self, template: object, name: str, text: str) -> None:
        arguments = (template, name, False, text, False)
        await self._request(name, "create", self._admin, "one.template.instantiate", *arguments)

    async def add_vault(self) -> None:
        await self.call("add-vault", "one.datastore.allocate", _VAULT, -1)

    async def call(self, operation: str, method: str, *arguments: object) -> Answer:
        """One call of oneadmin, of which the judge expects nothing."""
        return await self._call(operation, self._admin, method, *arguments)

    async def act(self, vm: Vm, operation: str, *, as_admin: bool = False) -> Outcome:
        """Call a verb: as the VM's owner, unless only oneadmin may."""
        verb, caller = VERBS[operation], self._admin
        if operation == "backup" and VAULT not in self._judge.tables.datastores:
            await self.add_vault()
        if verb.method:
            method, arguments = verb.method, (vm.oid, *verb.arguments(self._judge.tables, vm))
        else:
            method, arguments = "one.vm.action", (operation, vm.oid)
        if vm.xml.findtext("UID") != "0" and not (verb.needs_admin or as_admin):
            caller = self._alice
        return await self._request(vm.name, operation, caller, method, *arguments)

    async def administer(self, method: str, *arguments: object) -> None:
        """Repeat an idempotent call of oneadmin until it succeeds."""
        while True:
            leader = self._world.leader()
            answer = leader and await self._admin.call(leader.endpoint, method, *arguments)
            if answer and answer.outcome is Outcome.OK:
                return
            await asyncio.sleep(POLL_SECONDS)

    async def create_image(self, *, empty: bool) -> None:
        """An empty one is a persistent data block, the other is imported."""
        kind = 'TYPE = "DATABLOCK"\nSIZE = 8\nPERSISTENT = "YES"' if empty else f'PATH = "{UPLOAD}"'
        text = f'NAME = "image{next(self._numbers)}"\n{kind}'
        operation = "image-create" if empty else "image-import"
        await self._call(operation, self._alice, "one.image.allocate", text, IMAGE_DATASTORE)

    async def upload_image(self) -> None:
        uploads.keep_sending(self._world)
        text = f'NAME = "image{next(self._numbers)}"\n{uploads.TEMPLATE}'
        await self._call("image-upload", self._alice, "one.image.allocate", text, IMAGE_DATASTORE)

    async def create_pinned(self, extra: str = "") -> None:
        await self._must("one.cluster.update", 0, 'PIN_POLICY = PINNED PCI_FILTER = "*"', 1)
        extra += "TOPOLOGY = [ PIN_POLICY = CORE, HUGEPAGE_SIZE = 2 ]\n"
        await self.create(as_admin=True, resize_mode="", extra=extra)

    async def pack(self) -> None:
        """Ask for a plan that empties a host, and is applied at once."""
        settings = "ONE_DRS = [ POLICY = pack, AUTOMATION = full ]"
        await self.administer("one.cluster.update", 0, settings, 1)
        await self._call("optimize", self._admin, "one.cluster.optimize", 0)

    async def maintain(self, word: str) -> None:
        """Flush the first VM's host, or enable that host again. The judge checks the outcome."""
        vm = self._judge.tables.vms[0]
        requests = self._judge.requests[vm.name]
        requests.maintenance.append(word)
        requests.maintained_host = requests.maintained_host or vm.host
        hosts = self._judge.tables.hosts
        host = next(oid for oid in hosts if hosts[oid].findtext("NAME") == requests.maintained_host)
        if word == "flush":
            await self.administer("one.host.flush", host)
        while word != "flush" and self._judge.tables.hosts[host].findtext("STATE") in _NOT_ENABLED:
            await self.call(word, "one.host.status", host, 0, word == "bring-back")
            await asyncio.sleep(POLL_SECONDS)

    async def add_files(self) -> None:
        """Import a kernel and a context file, each named after its type."""
        files = 2
        await self._must("one.datastore.update", files, f"BRIDGE_LIST = {STORAGE_HOST}", 1)
        for kind in ("KERNEL", "CONTEXT"):
            text = f"NAME = {kind}\nTYPE = {kind}\nPATH = {UPLOAD}"
            await self._call("image-import", self._alice, "one.image.allocate", text, files)

    async def clone_image(self, oid: int) -> None:
        name = f"image{next(self._numbers)}"
        await self._call("image-clone", self._alice, "one.image.clone", oid, name, -1)

    async def flatten_image(self, oid: int) -> None:
        await self._call("image-flatten", self._alice, "one.image.snapshotflatten", oid, 0)

    async def restore_image(self, oid: int) -> None:
        await self._call(
            "image-restore", self._alice, "one.image.restore", oid, IMAGE_DATASTORE, ""
        )

    async def delete_image(self, oid: int) -> None:
        await self._call("image-delete", self._alice, "one.image.delete", oid)

    async def _request(
        self, name: str, operation: str, caller: SimCaller, method: str, *arguments: object
    ) -> Outcome:
        requests = self._judge.requests[name]
        vm = self._judge.tables.vm_named(name)
        before = None if vm and self._judge.tables.step_of(vm).kind else vm
        requests.begin(operation)
        outcome = (await self._call(operation, caller, method, *arguments)).outcome
        requests.end(outcome, before)
        return outcome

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


async def until(condition: Callable[[], object], seconds: float = POLL_SECONDS) -> None:
    while not condition():  # noqa: ASYNC110 (in simulated time)
        await asyncio.sleep(seconds)
