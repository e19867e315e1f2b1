"""Imports all VMs, in several processes if there are many, and records the resources they use."""

from collections import defaultdict
from collections.abc import Iterator

from oned.importing import workers
from oned.importing.findings import Severity
from oned.importing.steps import history, schedules
from oned.importing.steps.backups import Backups
from oned.importing.steps.leases import Leases
from oned.importing.steps.single_vm import VmConverter
from oned.importing.steps.vm_uses import Uses, VmRows
from oned.importing.workspace import NO_ACTION, Part, Workspace
from oned.resources.hosts.model import Host
from oned.resources.images import Image
from oned.resources.vms.model import Vm

PARALLEL_FROM = 256
"""With fewer VMs, starting processes costs more than it saves."""

_BATCH_CHARACTERS = 512 << 10


class Vms:
    """The VMs of a source.

    Attributes:
        images: the VMs that use each image.
        routers: the VMs of each virtual router.
    """

    def __init__(self, space: Workspace, leases: Leases) -> None:
        self.images: defaultdict[int, set[int]] = defaultdict(set)
        self.routers: defaultdict[int, set[int]] = defaultdict(set)
        self._space = space
        self._leases = leases
        self._ports: set[tuple[int, int]] = set()

    def convert(self) -> None:
        """Convert and store the VMs, backup jobs, scheduled actions and showback bills.

        Scheduled actions are left out if their VM or job is missing, or the VM is DONE.

        Also collect the IDs of each image's VMs in ``self.images``, and of each virtual router's in
        ``self.routers``. Address leases and the hosts' usage are updated in memory, for later steps
        to write.
        """
        space = self._space
        oids = self._space.ids(Vm.KIND)
        actions = schedules.read(space)
        converter = VmConverter(space, self._leases, Backups(space, actions), actions)
        deferred = []
        is_large = len(oids) >= PARALLEL_FROM
        for batch in workers.mapped(converter.convert, self._batches(), is_large=is_large):
            for oid, part, uses in batch:
                if uses.has_new_port or (uses.home and _port(uses) in self._ports):
                    deferred.append(oid)
                else:
                    self._book(oid, part, uses)
                space.count(Vm.KIND.root, len(oids))
        # These need a free port, which is known only when all others have theirs.
        for oid in deferred:
            ((_, body),) = space.staging.rows(Vm.KIND.table, oid)
            self._book(*converter.convert([self._rows(oid, body)], sees_ports=True)[0])
        history.convert_bills(space)
        for (kind, oid), scheduled in actions.items():
            for action in scheduled if kind != Vm.KIND.root or oid not in oids else ():
                problem = f"Its {kind} {oid} does not exist, so it is left out"
                space.add(Severity.NOTE, "SCHED_ACTION", action.id, problem, NO_ACTION)

    def _rows(self, oid: int, body: str) -> VmRows:
        """Return a VM's XML together with its history records from the source."""
        return VmRows(oid, body, [row[1:] for row in self._space.staging.rows("history", oid)])

    def _batches(self) -> Iterator[list[VmRows]]:
        """Yield the source's VMs with their history, in batches of about 512 KiB of XML."""
        batch = list[VmRows]()
        size = 0
        for oid, body in self._space.staging.rows(Vm.KIND.table):
            batch.append(rows := self._rows(oid, body))
            size += len(body) + sum(len(text) for _, text in rows.history)
            if size >= _BATCH_CHARACTERS:
                yield batch
                batch = []
                size = 0
        yield batch

    def _book(self, oid: int, part: Part, uses: Uses) -> None:
        """Write the converted VM ``oid``, whose SQL statements, problems and quota usage are in
        ``part``.

        Then record in memory the images, leases, router, host and console port that ``uses`` lists.
        The VM's backup images get their disk IDs, if the source lacks them.
        """
        space = self._space
        with space.reading(Vm.KIND.root, oid):
            space.merge(part)
        for image_id in uses.images:
            self.images[image_id].add(oid)
        for lease in uses.leases:
            self._leases.take(Vm.KIND, oid, lease)
        if uses.router is not None:
            self.routers[uses.router].add(oid)
        if uses.home:
            space.held(Host)[uses.home.host_id].book(oid, uses.home.booked, arrives=True)
            if uses.home.port:
                self._ports.add(_port(uses))
        for image_id, disks in uses.saved_disks.items():
            space.held(Image)[image_id].backup_disk_ids = disks


def _port(uses: Uses) -> tuple[int, int]:
    """Return the host ID and console port of a VM that is on a host."""
    assert uses.home is not None
    return uses.home.host_id, uses.home.port
