"""The steps of a series. Their targets are derived from the calls, never from the servers."""

from collections.abc import Callable
from dataclasses import dataclass
from itertools import count
from typing import Any, NamedTuple

from proof.linearizability import Outcome
from proof.sim.cloud.markers import NOW, Place
from proof.sim.cloud.operations.backups import VAULT, newest
from proof.sim.cloud.operations.networks import UPDATES
from proof.sim.cloud.operations.schedules import LATER
from proof.sim.cloud.tables import IMAGE_DATASTORE, Tables, Vm, is_backup, number
from proof.sim.cloud.trial import CloudTrial

STEPS = (
    *("backup", "restore", "replace") * 4,
    *("attach", "regroup", "chown", "snapshot", "schedule", "run_schedule") * 2,
    *("detach", "attach_nic", "detach_nic", "revert", "delete_snapshot", "power"),
    *("system_snapshot", "system_revert", "save_disk", "save", "restore_disk", "restore_as_new"),
)
"""The methods of ``Steps``, the likelier ones repeated."""

VMS_MAX, DISKS_MAX = 3, 4
_OWNERS, _GROUPS = (0, 2, 3), ("0", "100", "101")


class Firewall(NamedTuple):
    """The most groups and the fewest spoofing filters that a NIC may have."""

    groups: frozenset[str]
    filters: frozenset[str]


Firewalls = dict[int, dict[int, Firewall]]
"""By VM and NIC_ID."""


@dataclass(frozen=True)
class _Disk:
    """What a DISK_ID means for a while. Only a persistent ``image`` is the same disk again."""

    image: int = -1
    serial: int = -1


class _Moment(NamedTuple):
    """A VM when a backup, a snapshot or a schedule was made."""

    vm: int
    disks: dict[int, _Disk]
    firewalls: list[Firewall]


class Steps:
    """oneadmin's calls. Each step ends at rest, and returns the places that it may have changed."""

    def __init__(self, trial: CloudTrial) -> None:
        self._trial, self._users = trial, trial.users
        self._chance, self._numbers = trial.world.chance("steps"), count()
        # A NIC loses an implied default with its first own group, but keeps a named group.
        self._network_group = trial.world.chance("network's group").choice(("0", "101"))
        self.firewalls: Firewalls = {}
        self._disks: dict[int, dict[int, _Disk]] = {}
        self._backups: dict[int, _Moment] = {}
        self._snapshots: dict[int, _Moment] = {}
        self._schedules: dict[int, tuple[_Moment, int, int | str]] = {}
        self._name, self._vm = "", 1

    def set_up(self) -> None:
        calls: tuple[tuple[Any, ...], ...] = (
            ("user.allocate", "bob", "a-secret", "core", []),
            ("user.quota", 2, "VM = [ VMS = -1, CPU = -1 ]"),
            ("vn.add_ar", 0, "AR = [ TYPE = IP4, IP = 10.0.1.1, SIZE = 64 ]"),
            *(("secgroup.allocate", f"NAME = group{it}") for it in _GROUPS[1:]),
            ("vn.update", 0, f"{UPDATES['use-fw']} SECURITY_GROUPS = {self._network_group}", 1),
            *(
                ("image.allocate", f"NAME = {it} TYPE = DATABLOCK SIZE = 8 FORMAT = qcow2", 1)
                for it in ("scratch", "ledger")
            ),
            ("image.persistent", 3, True),
        )
        for call in calls:
            assert self._call(*call) is not None, call
        self._trial.complete(self._users.add_vault())
        self._trial.come_to_rest()
        text = "CPU = 0.5 MEMORY = 512 DISK = [ IMAGE_ID = 0 ] DISK = [ IMAGE_ID = 2 ]"
        text += " NIC = [ NETWORK_ID = 0, FILTER_MAC_SPOOFING = YES ]"
        firewall = self._new_firewall("IP", "MAC")
        for mode, more in (("INCREMENT", "CONTEXT = [ NETWORK = YES ]"), ("FULL", "")):
            config = f"BACKUP_CONFIG = [ MODE = {mode}, KEEP_LAST = 1, BACKUP_VOLATILE = YES ]"
            template = self._call("template.allocate", f"NAME = {mode} {text} {more} {config}")
            self._instantiate(template, [firewall])
        for vm in self._tables.live_vms:
            self._toggle_group(vm, 0, "100")
            self._toggle_group(vm, 0, self._network_group)
            self.backup(vm)

    def perform(self, name: str) -> list[Place]:
        """Run a step, usually on the VM of the previous one, so that steps interact."""
        if self._tables.vms[self._vm].state == "DONE" or self._chance.random() < 0.15:
            self._vm = self._chance.choice(self._tables.live_vms).oid
        self._name, vm = name, self._tables.vms[self._vm]
        self._trial.world.note(f"step {name} of {vm}")
        step: Callable[[Vm], list[Place] | None] = getattr(self, name)
        return step(vm) or []

    # --- devices -----------------------------------------------------------------------

    def attach(self, vm: Vm) -> None:
        sources = [
            f"IMAGE_ID = {oid}" for oid, it in self._tables.images.items() if not is_backup(it)
        ]
        source = self._chance.choice([*sources, "TYPE = fs, SIZE = 8, FORMAT = qcow2"])
        if len(vm.disks) < DISKS_MAX:
            self._call("vm.attach", vm.oid, f"DISK = [ {source}, DEV_PREFIX = vd ]")
            self._note_disks(vm.oid)

    def detach(self, vm: Vm) -> list[Place]:
        if len(vm.disks) == 1:
            return []
        disk = int(self._chance.choice([vm.disks[-1]] * 3 + vm.disks[1:])["DISK_ID"])
        targets = self._places(vm.oid, disk)
        self._call("vm.detach", self._powered(vm, "POWEROFF").oid, disk)
        self._excuse(vm, "disk-detach")
        self._note_disks(vm.oid)
        return targets

    def replace(self, vm: Vm) -> list[Place]:
        targets = self.detach(vm)
        self.attach(self._tables.vms[vm.oid])
        return targets

    def attach_nic(self, vm: Vm) -> None:
        self._call("vm.attachnic", vm.oid, "NIC = [ NETWORK_ID = 0 ]")
        for nic in self._tables.vms[vm.oid].nics[len(vm.nics) :]:
            self.firewalls[vm.oid][int(nic["NIC_ID"])] = self._new_firewall("IP")

    def detach_nic(self, vm: Vm) -> None:
        nic = self._chance.choice(list(self.firewalls[vm.oid]))
        if len(vm.nics) > 1 and self._call("vm.detachnic", vm.oid, nic) is not None:
            del self.firewalls[vm.oid][nic]

    def regroup(self, vm: Vm) -> None:
        nic = self._chance.choice(list(self.firewalls[vm.oid]))
        self._toggle_group(vm, nic, self._chance.choice(_GROUPS))

    def _new_firewall(self, *filters: str) -> Firewall:
        return Firewall(frozenset([self._network_group]), frozenset(filters))

    def _toggle_group(self, vm: Vm, nic: int, group: str) -> None:
        old = self.firewalls[vm.oid][nic]
        verb = "detachsg" if group in old.groups else "attachsg"
        if self._call(f"vm.{verb}", vm.oid, nic, int(group)) is not None:
            # Without its last own group, a NIC gets an implied default again.
            implied = frozenset("0") & {self._network_group}
            groups = old.groups ^ {group} or implied - {group}
            self.firewalls[vm.oid][nic] = old._replace(groups=groups)

    # --- snapshots ---------------------------------------------------------------------

    def snapshot(self, vm: Vm) -> None:
        self._call("vm.disksnapshotcreate", vm.oid, self._some_disk(vm), "")

    def revert(self, vm: Vm) -> list[Place]:
        disk, snapshot = self._some_snapshot(vm)
        self._call("vm.disksnapshotrevert", self._powered(vm, "POWEROFF").oid, disk, snapshot)
        return self._places(vm.oid, disk, NOW)

    def delete_snapshot(self, vm: Vm) -> list[Place]:
        disk, snapshot = self._some_snapshot(vm)
        self._call("vm.disksnapshotdelete", vm.oid, disk, snapshot)
        return self._places(vm.oid, disk, snapshot)

    def system_snapshot(self, vm: Vm) -> None:
        self._delete_system_snapshot(vm)
        self._call("vm.snapshotcreate", self._powered(vm, "RUNNING").oid, "")
        self._snapshots[vm.oid] = self._moment(vm)

    def system_revert(self, vm: Vm) -> list[Place]:
        if vm.oid not in self._snapshots:
            self.system_snapshot(vm)
        self._excuse(vm, "snapshot-revert")
        self._call("vm.snapshotrevert", self._powered(vm, "RUNNING").oid, 0)
        targets = self._same_disks(vm, self._snapshots[vm.oid])
        self._delete_system_snapshot(vm)
        return targets

    def _delete_system_snapshot(self, vm: Vm) -> None:
        if self._snapshots.pop(vm.oid, None):
            self._call("vm.snapshotdelete", vm.oid, 0)

    # --- copies and backups ------------------------------------------------------------

    def save_disk(self, vm: Vm) -> None:
        self._call("vm.disksaveas", vm.oid, self._some_disk(vm), self._new_name(), "", -1)

    def save(self, vm: Vm) -> list[Place]:
        """The copy lacks the disks, whose persistent images only one VM can have."""
        template, moment = self._call("vm.save", vm.oid, self._new_name()), self._moment(vm)
        return self._instantiate(template, moment.firewalls, "DISK = [ IMAGE_ID = 0 ]")

    def backup(self, vm: Vm) -> list[Place]:
        """KEEP_LAST may delete and merge the backups that the VM's owner may delete."""
        owner, images = number(vm.xml, "UID"), self._tables.images
        own = [it for it, moment in self._backups.items() if moment.vm == vm.oid and it in images]
        if self._call("vm.backup", vm.oid, VAULT, False) is not None:
            self._backups[newest(self._tables.vms[vm.oid])] = self._moment(vm)
        return [("backup", it) for it in own if owner in (0, number(images[it], "UID"))]

    def restore(self, vm: Vm) -> list[Place]:
        """Sometimes from the backup of another VM, as after a typing error."""
        oid = self._some_backup(vm, mistyped=self._chance.random() < 0.2)
        self._delete_system_snapshot(vm)
        self._call("vm.restore", self._powered(vm, "POWEROFF").oid, oid, -1, -1)
        return self._same_disks(vm, self._backups[oid])

    def restore_disk(self, vm: Vm) -> list[Place]:
        oid, disk = self._some_backup(vm, mistyped=True), self._some_disk(vm)
        self._call("vm.restore", self._powered(vm, "POWEROFF").oid, oid, -1, disk)
        return self._places(vm.oid, disk, NOW)

    def restore_as_new(self, vm: Vm) -> list[Place]:
        oid, options = self._some_backup(vm), f"NAME = {self._new_name()} NO_IP = YES"
        made = self._call("image.restore", oid, IMAGE_DATASTORE, options)
        return self._instantiate(made and int(str(made).split()[0]), self._backups[oid].firewalls)

    def _some_backup(self, vm: Vm, *, mistyped: bool = False) -> int:
        """The VM's first backup deletes none."""
        if newest(vm) < 0:
            self.backup(vm)
        found = {oid: it for oid, it in self._backups.items() if oid in self._tables.images}
        return self._chance.choice(
            [oid for oid, it in found.items() if mistyped or it.vm == vm.oid]
        )

    def _instantiate(
        self, template: object, firewalls: list[Firewall], more: str = ""
    ) -> list[Place]:
        """Start a VM with these NICs. Another one may have to make room for it."""
        assert template is not None
        targets: list[Place] = []
        if len(self._tables.live_vms) == VMS_MAX:
            old = self._chance.choice(self._tables.live_vms)
            targets = [it for disk in self._disks[old.oid] for it in self._places(old.oid, disk)]
            self._act(old, "terminate-hard")
        name = self._new_name()
        self._trial.complete(self._users.instantiate(template, name, more))
        self._trial.come_to_rest()
        vm = self._tables.vm_named(name)
        assert vm is not None
        ids = [int(nic["NIC_ID"]) for nic in vm.nics]
        self.firewalls[vm.oid] = dict(zip(ids, firewalls, strict=True))
        self._note_disks(vm.oid)
        return targets

    # --- owners, schedules and power ---------------------------------------------------

    def chown(self, vm: Vm) -> None:
        """The backups go back to their owners, so that KEEP_LAST meets some of other users."""
        ids = [int(it.text or 0) for it in vm.xml.iterfind("BACKUPS/BACKUP_IDS/ID")]
        owners = {oid: number(self._tables.images[oid], "UID") for oid in ids}
        self._call("vm.chown", vm.oid, self._chance.choice(_OWNERS), -1)
        for oid, owner in owners.items():
            self._call("image.chown", oid, owner, -1)

    def schedule(self, vm: Vm) -> None:
        (disk, snapshot), verb = self._some_snapshot(vm), self._chance.choice(("revert", "delete"))
        items = f'ACTION = disk-snapshot-{verb}, ARGS = "{disk},{snapshot}", TIME = {LATER}'
        oid = self._call("vm.schedadd", vm.oid, f"SCHED_ACTION = [ {items} ]")
        assert isinstance(oid, int)
        self._schedules[oid] = self._moment(vm), disk, NOW if verb == "revert" else snapshot

    def run_schedule(self, vm: Vm) -> list[Place]:
        """Bring the time of the VM's oldest action. Its disk may have a successor by now."""
        oid = next((oid for oid, it in self._schedules.items() if it[0].vm == vm.oid), None)
        if oid is None:
            return []
        moment, disk, part = self._schedules.pop(oid)
        self._powered(vm, "POWEROFF")
        if disk in self._disks[vm.oid]:
            self._call("vm.disksnapshotcreate", vm.oid, disk, "")
        if self._call("vm.schedupdate", vm.oid, oid, "SCHED_ACTION = [ TIME = +0 ]") is not None:
            self._call("vm.scheddelete", vm.oid, oid)
        is_same = self._disks[vm.oid].get(disk) == moment.disks[disk]
        return self._places(vm.oid, disk, part) if is_same else []

    def power(self, vm: Vm) -> None:
        self._powered(vm, "RUNNING" if vm.state == "POWEROFF" else "POWEROFF")

    def _powered(self, vm: Vm, state: str) -> Vm:
        if self._tables.vms[vm.oid].state != state:
            self._act(vm, "resume" if state == "RUNNING" else "poweroff-hard")
        return vm

    # --- what is known, and calls ------------------------------------------------------

    @property
    def _tables(self) -> Tables:
        return self._trial.world.judge.tables

    def _note_disks(self, oid: int) -> None:
        known = self._disks.get(oid, {})
        self._disks[oid] = {
            int(disk["DISK_ID"]): known.get(int(disk["DISK_ID"]))
            or (
                _Disk(int(disk["IMAGE_ID"]))
                if "PERSISTENT" in disk
                else _Disk(-1, next(self._numbers))
            )
            for disk in self._tables.vms[oid].disks
        }

    def _moment(self, vm: Vm) -> _Moment:
        return _Moment(vm.oid, self._disks[vm.oid], list(self.firewalls[vm.oid].values()))

    def _places(self, vm: int, disk: int, *part: int | str) -> list[Place]:
        """A persistent image is the same data as its disk."""
        return [("vm", vm, disk, *part), ("image", self._disks[vm][disk].image, *part)]

    def _same_disks(self, vm: Vm, then: _Moment) -> list[Place]:
        disks = self._disks[vm.oid].items() if then.vm == vm.oid else ()
        same = [number for number, disk in disks if then.disks.get(number) == disk]
        return [it for disk in same for it in self._places(vm.oid, disk, NOW)]

    def _some_disk(self, vm: Vm) -> int:
        return self._chance.choice(list(self._disks[vm.oid]))

    def _some_snapshot(self, vm: Vm) -> tuple[int, int]:
        if vm.xml.find("SNAPSHOTS/SNAPSHOT") is None:
            self.snapshot(vm)
        found = [
            (number(tree, "DISK_ID"), number(it, "ID"))
            for tree in self._tables.vms[vm.oid].xml.iterfind("SNAPSHOTS")
            for it in tree.iterfind("SNAPSHOT")
        ]
        return self._chance.choice(found or [(0, 0)])

    def _new_name(self) -> str:
        return f"made{next(self._numbers)}"

    def _excuse(self, vm: Vm, operation: str) -> None:
        """Tell the judge of a call whose other rules are about a VM's first disk."""
        self._trial.world.judge.requests[vm.name].calls.insert(0, operation)

    def _act(self, vm: Vm, operation: str) -> None:
        self._trial.complete(self._users.act(vm, operation, as_admin=True))
        self._trial.come_to_rest()

    def _call(self, method: str, *arguments: object) -> object:
        """Return its value; None if it is refused."""
        answer = self._trial.complete(self._users.call(self._name, f"one.{method}", *arguments))
        self._trial.come_to_rest()
        return answer.value if answer.outcome is Outcome.OK else None
