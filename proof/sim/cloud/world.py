"""Three servers with the shipped controller, two hypervisors and a storage host."""

from dataclasses import replace
from pathlib import Path
from typing import override

from oned.agent.protocol import Token
from oned.api.dispatcher import Dispatcher
from oned.controller import FOLLOWED, Controller
from oned.controller.host_probe import HostProbe
from oned.model.tables import zone_history
from oned.model.tables.entry import Change
from oned.node import Node, Observers, Settings
from oned.raft.timing import Options
from oned.raft.types import Member
from proof.sim.cloud import ceph, lvm
from proof.sim.cloud.declarations import CEPH, MIXED, ON_SAN, SHARED
from proof.sim.cloud.driver import SimDriver
from proof.sim.cloud.files import Directory, DiskImage
from proof.sim.cloud.hypervisor import DATASTORES, Hypervisor
from proof.sim.cloud.judge import Judge
from proof.sim.cloud.storage import STORAGE_HOST
from proof.sim.cloud.tables import IMAGE_DATASTORE, SYSTEM_DATASTORES
from proof.sim.ledger import Reference
from proof.sim.machine import CONFIG, Machine, newest_level
from proof.sim.world import World

SERVERS = 3
HYPERVISORS = ("kvm-0", "kvm-1")
UPLOAD = "/var/tmp/linux.qcow2"
"""A user's file on the storage host."""


class FrontEnd(Machine):
    """A server whose controller is wired as in ``oned.server.assembly``."""

    world: CloudWorld
    config = replace(CONFIG, shutdown_timeout_seconds=5)

    @override
    def _release(self) -> type[Options]:
        return Options

    @override
    def _settings(self) -> Settings:
        """The other seeds test purges and digests; here they would only take time."""
        return replace(super()._settings(), purge_interval=5.0, digest_pass_seconds=3600.0)

    @override
    def _observers(self) -> Observers:
        return Observers(followed=FOLLOWED)

    @override
    def _wire(self, node: Node, dispatcher: Dispatcher) -> None:
        changes, peers = dispatcher.changes, node.fitness.exchange.peers
        host_probe = HostProbe(changes.services, self.world.driver, self.name, peers)
        node.fitness.add(host_probe)
        controller = Controller(changes, {}, shell=self.world.driver.shell, host_probe=host_probe)
        node.observers.leading = controller.leading
        node.observers.following = controller.following
        node.observers.changed = controller.changed

    @override
    def appended(self) -> None:
        if self.world.leader() is self:
            self.world.judge.boundaries.append("the leader has written an entry")


class CloudWorld(World):
    """A zone that was restored from a backup, so that its hosts have seen another history.

    Attributes:
        former_token: of its last leader before that.
        reinstalled: the hosts that have lost their journal.
        storage: the kind of its datastores.
    """

    machine_type = FrontEnd
    judge_type = Judge

    def __init__(
        self,
        seed: int,
        directory: Path,
        storage: str,
        *,
        tells: bool = False,
        servers: int = SERVERS,
    ) -> None:
        super().__init__(seed, servers, directory, tells=tells)
        self.key_file = directory / "one_key"
        self.key_file.write_text(self.chance("one_key").randbytes(16).hex())
        for machine in self.machines.values():
            machine.keys = [self.key_file]
        names, ledger = (*HYPERVISORS, STORAGE_HOST), self.rules.ledger
        self.hosts = {name: Hypervisor(name, self.outside, seed) for name in names}
        self.judge = self.judge_type(self, self.hosts)
        self.driver = SimDriver(self, self.hosts, self.judge)
        self.former_token = Token(
            history=zone_history.read(ledger.reference).split(".")[0], term=1000
        )
        self.reinstalled: set[str] = set()
        ledger.on_commit = self.judge.committed
        for host in self.hosts.values():
            host.peers, host.observer = self.hosts, self.judge
        self.storage = storage
        mounted = {SHARED: SYSTEM_DATASTORES, MIXED: SYSTEM_DATASTORES[1:]}.get(storage)
        for oid in (IMAGE_DATASTORE, *mounted) if mounted else ():
            export = Directory(is_shared=True)
            for name in names if oid == IMAGE_DATASTORE else HYPERVISORS:
                self.hosts[name].files.mount(f"{DATASTORES}/{oid}", export)
        if storage == CEPH:
            ceph.connect(host.files for host in self.hosts.values())
        if storage in ON_SAN:
            groups = (f"vg-one-{oid}" for oid in (IMAGE_DATASTORE, *SYSTEM_DATASTORES))
            lvm.connect((host.files for host in self.hosts.values()), groups)
        self.hosts[STORAGE_HOST].files.put(UPLOAD, DiskImage("qcow2", size_mb=16))

    @override
    def _first_change(self, members: tuple[Member, ...]) -> Change:
        change = super()._first_change(members)
        return change + Change((zone_history.rebuilt(Reference(b"", 0), now=2, token=self.token),))

    @property
    def is_upgraded(self) -> bool:
        """Whether all servers have the last level, and so an open zone."""
        return [node.store.state.level for _, node in self.nodes()] == [newest_level()] * len(
            self.machines
        )
