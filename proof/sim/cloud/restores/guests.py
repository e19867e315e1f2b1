"""What guests have written, and what their users have agreed to lose.

VMs and images are known by their names, because two histories can use the same ID.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import count

from proof.sim.cloud import ceph, lvm
from proof.sim.cloud.domain import Domain, attribute
from proof.sim.cloud.evidence import Findings
from proof.sim.cloud.files import Content, DiskImage
from proof.sim.cloud.hypervisor import DATASTORES, Hypervisor
from proof.sim.cloud.operations.backups import VAULT
from proof.sim.cloud.tables import Vm


@dataclass(slots=True, eq=False)
class Consent:
    """What one call allows until its operation has ended.

    Attributes:
        vm: the VM's name.
        disks: the names of those that may be deleted or overwritten.
        is_tracked: the call was accepted in this history, so the tables show when it ends.
    """

    vm: str
    may_stop: bool
    disks: frozenset[str]
    is_tracked: bool = False


def disk_name(vm: Vm, disk: Mapping[str, str]) -> str:
    """Name a disk's data. That of a persistent image outlives the VM."""
    is_persistent = disk.get("PERSISTENT") == "YES"
    return disk["IMAGE"] if is_persistent else f"disk {disk['DISK_ID']} of {vm.name}"


def macs_of(domain: Domain) -> set[str]:
    return {attribute(nic, "mac", "address") for nic in domain.devices.iterfind("interface")}


def writes_in(content: Content | None) -> tuple[int, ...]:
    return content.writes if isinstance(content, DiskImage) and content.complete else ()


class Guests:
    """The guests of all histories.

    Attributes:
        names: of VMs, by the UUID of their domain.
        booted: the names of all domains that have ever run.
        last_writes: by the name of the disk. No two disks get the same number.
    """

    def __init__(self, hosts: Mapping[str, Hypervisor]) -> None:
        self.names: dict[str, str] = {}
        self.booted: set[str] = set()
        self.last_writes: dict[str, int] = {}
        self.consents: list[Consent] = []
        self._hosts = hosts
        self._numbers = count()
        self._disk_names: dict[tuple[str, str], str] = {}

    def running(self) -> Iterator[tuple[str, Hypervisor, Domain]]:
        """Yield the name, host and domain of each guest whose CPUs run."""
        for host in self._hosts.values():
            for domain in filter(host.is_running, host.domains.values()):
                yield self.names[domain.uuid], host, domain

    def expect_disks(self, vm: Vm) -> None:
        """Note which disk the guest will find at each target that it has not opened yet."""
        opened = {
            target
            for name, _, domain in self.running()
            if name == vm.name
            for target in domain.disks
        }
        for disk in vm.disks:
            if disk["TARGET"] not in opened:
                self._disk_names[vm.name, disk["TARGET"]] = disk_name(vm, disk)

    def write(self, domain: Domain) -> Findings:
        """Let a guest look for the last write on each of its disks, and write again."""
        name = self.names[domain.uuid]
        for target, file in domain.disks.items():
            disk = self._disk_names[name, target]
            if self._is_missing(disk, set(writes_in(file.content))):
                yield "no guest runs on an outdated disk", f"{name} has an old copy of {disk}"
            self.last_writes[disk] = next(self._numbers)
            domain.write_to(target, self.last_writes[disk])

    def lost_disks(self) -> Findings:
        """Find the disks whose last write is on no host. A backup does not count."""
        stored = {
            write
            for host in self._hosts.values()
            for root in (DATASTORES, ceph.ROOT, lvm.ROOT)
            for path, file in host.files.walk(root)
            if not path.startswith(f"{DATASTORES}/{VAULT}/")
            for write in writes_in(file.content)
        }
        for disk in self.last_writes:
            if self._is_missing(disk, stored):
                yield "no disk is lost", disk

    def is_open(self, disk: str) -> bool:
        """Whether a running guest has this disk."""
        return any(
            self._disk_names[name, target] == disk
            for name, _, domain in self.running()
            for target in domain.disks
        )

    def may_stop(self, name: str) -> bool:
        return any(consent.may_stop for consent in self.consents if consent.vm == name)

    def use_up(self, consent: Consent) -> None:
        """End a consent, and forget the data that it has given up."""
        self.consents.remove(consent)
        for disk in consent.disks:
            self.last_writes.pop(disk, None)

    def _is_missing(self, disk: str, writes: set[int]) -> bool:
        is_given_up = any(disk in consent.disks for consent in self.consents)
        return disk in self.last_writes and self.last_writes[disk] not in writes and not is_given_up
