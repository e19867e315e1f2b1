"""The operations on a VM, for any datastores and any kind of lab host.

The guest is the tiny one. QEMU's monitor writes a marker to its disks, and reads it back.
Starting a guest is what takes longest on a full host, so operations pass theirs on to the next.
"""

import json
import re
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from lab.cloudlab.cloud import IMAGE_READY, RECOVER, Cloud, settle, state_of, vm_template
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from lab.hostlab.lab import Host
from oned.model.vm_states import State
from tests.cloud.backup_cloud import INCREMENTAL, Vault, qemu

SECONDS = 1200
"""For one step, on a full host of a busy machine."""
_IMAGE_LOCKED = "4"
_DEVICES = "GRAPHICS = [TYPE = VNC] FEATURES = [GUEST_AGENT = YES]"
_OFFSET = "00080000"
_READ = f"""
log=/var/log/libvirt/qemu/$0.log; size=$(stat -c %s $log)
virsh -q -c qemu:///system "$1" >/dev/null
answers() {{ tail -c +$((size + 1)) $log | grep '^{_OFFSET}:\\|failed'; }}
for _ in {{1..100}}; do [ "$(answers | wc -l)" -lt $2 ] || break; sleep 0.2; done
answers
"""
"""qemu-io answers in the domain's log."""


@dataclass
class Site:
    """Datastores that both hosts can use: ``images`` with SAFE_DIRS=/shared, and two for VMs."""

    cloud: Cloud
    zone: Servers
    images: int
    system: int
    other: int
    image_format: str = "qcow2"
    _guest: Marked | None = None

    def image(self, name: str, file: Path, template: str = "", datastore: int = -1) -> int:
        """Return an image that is ready. It is created unless it exists."""
        cloud, datastore = self.cloud, self.images if datastore < 0 else datastore
        template = f"PATH = {cloud.lab.share(file)} {template}"
        oid = cloud.ensure("image", f"{name}-{datastore}", template, datastore)
        self.wait_for_image(oid)
        return oid

    def tiny(self, name: str = "tiny", template: str = "") -> int:
        with tempfile.TemporaryDirectory() as folder:
            file = Path(folder, f"tiny.{self.image_format}")
            qemu("img", "convert", "-O", self.image_format, guests.tiny(), file)
            return self.image(name, file, f"DEV_PREFIX = vd {template}")

    def wait_for_image(self, oid: int) -> None:
        settle(lambda: self.cloud.info("image", oid).findtext("STATE") == _IMAGE_LOCKED, SECONDS)
        assert not self.cloud.info("image", oid).findtext("TEMPLATE/ERROR")

    def wait_for_datastore(self, oid: int) -> None:
        settle(lambda: self.cloud.info("datastore", oid).findtext("TOTAL_MB") == "0", SECONDS)

    def guest(self) -> Marked:
        """Return the guest of the last operation, or a new one if that has ended or failed."""
        if (guest := self._guest) and guest.is_sound():
            return guest
        if guest and state_of(self.cloud.info("vm", guest.vm)) is not State.DONE:
            guest.call("recover", RECOVER["delete"])
        self._guest = Marked.boot(self)
        return self._guest


@dataclass
class Marked(Guest):
    """A guest whose writable disks have the byte ``marker``."""

    marker: int = 0
    _highest: int = 0

    @classmethod
    def boot(
        cls, site: Site, extra: str = "", memory_mb: int = guests.TINY_MEMORY_MB, host: int = 1
    ) -> Self:
        cloud, template = site.cloud, vm_template(site.tiny(), memory_mb)
        guest = cls(cloud, site.zone, cloud.call("vm.allocate", template + _DEVICES + extra, True))
        guest.change("deploy", cloud.host_id(cloud.lab.hosts[host]), False, site.system)
        guest.mark()
        return guest

    @property
    def host(self) -> Host:
        return self.cloud.lab.host(self._last("HISTORY_RECORDS/HISTORY/HOSTNAME"))

    @property
    def directory(self) -> str:
        return f"/var/lib/one/datastores/{self._last('HISTORY_RECORDS/HISTORY/DS_ID')}/{self.vm}"

    def is_sound(self) -> bool:
        found = self.cloud.info("vm", self.vm)
        return state_of(found) is State.RUNNING and not found.findtext(".//ERROR")

    def wait(self) -> None:
        def is_busy() -> object:
            found = self.cloud.info("vm", self.vm)
            assert not found.findtext(".//ERROR"), self.call("log")
            return state_of(found) is not self.state and f"VM {self.vm} is {state_of(found).name}"

        settle(is_busy, SECONDS)

    def mark(self) -> int:
        """Write a new marker, and return it."""
        self._highest = marker = self._highest + 1
        self._check(marker, f"write -f -P {marker} 0x{_OFFSET} 4k")
        return marker

    def flush(self) -> None:
        """Write the host's cache of its disks to the storage."""
        self.host.virsh(self._qemu_io(self._writable_disks(), "flush"))

    def check(self, marker: int = 0) -> None:
        """Assert that the disks have the last marker, or have returned to an earlier one."""
        self._check(marker or self.marker)

    def _check(self, marker: int, *commands: str) -> None:
        """Run commands of qemu-io on each disk, and assert that all then have this marker."""
        self.marker = marker
        disks = self._writable_disks()
        script = self._qemu_io(disks, *commands, f"read -v 0x{_OFFSET} 1")
        arguments = (f"one-{self.vm}", script, str(len(disks)))
        answers = self.host.run("bash", "-c", _READ, *arguments, user="root")
        found = [int(it, 16) for it in re.findall(rf"{_OFFSET}: +(\w+)", answers)]
        assert found == [self.marker] * max(len(disks), 1), answers

    def migrate(self, *, live: bool, datastore: int = -1) -> None:
        """Move to the other host, or live to another datastore of this one."""
        here = self.host.name
        stays = live and datastore >= 0
        host = next(it for it in self.cloud.lab.hosts[:2] if (it.name == here) == stays)
        self.change("migrate", self.cloud.host_id(host), live, False, datastore, 0)
        assert self.host.name == host.name
        assert datastore < 0 or f"/{datastore}/" in self.directory
        self.check()

    def attach(self, items: str) -> int:
        """Attach a SCSI disk, which needs no help from the guest to go away. Return its ID."""
        self.change("attach", f"DISK = [DEV_PREFIX = sd, {items}]")
        return int(self._last("TEMPLATE/DISK/DISK_ID"))

    def _last(self, path: str) -> str:
        return self.cloud.info("vm", self.vm).findall(path)[-1].text or ""

    def _writable_disks(self) -> list[str]:
        answer = self.host.virsh(f"qemu-monitor-command one-{self.vm} query-block")
        return [
            drive["qdev"]
            for drive in json.loads(answer)["return"]
            if not drive.get("inserted", {"ro": True})["ro"] and "flash" not in drive["qdev"]
        ]

    def _qemu_io(self, disks: list[str], *commands: str) -> str:
        """Return the script for virsh that runs each command of qemu-io on each disk."""
        return "; ".join(
            f"qemu-monitor-command one-{self.vm} --hmp 'qemu-io -d {disk} \"{command}\"'"
            for command in commands
            for disk in disks
        )


def hotplug(site: Site) -> None:
    """A clone, a persistent image, a NIC, and the context CD that changes with it."""
    guest = site.guest()
    images = site.tiny(), site.tiny("own", "PERSISTENT = YES")
    disks = [guest.attach(f"IMAGE_ID = {it}") for it in images]
    guest.mark()
    guest.change("diskresize", disks[1], "8")
    for disk in disks:
        guest.change("detach", disk)

    guest.change("attachnic", "NIC = [NETWORK = lab]")
    assert len(guest.host.virsh("domiflist", f"one-{guest.vm}").splitlines()) == 2
    assert "ETH1_IP" in guest.host.run("grep", "-ao", "ETH1_IP", f"{guest.directory}/disk.1")
    guest.call("detachnic", 1)

    def keeps_nic() -> bool:
        guest.host.virsh("reset", f"one-{guest.vm}")  # the tiny guest releases it only so
        time.sleep(3)
        return len(guest.host.virsh("domiflist", f"one-{guest.vm}").splitlines()) == 2

    settle(keeps_nic, SECONDS)
    guest.wait()
    guest.check()


def disk_snapshots(site: Site) -> None:
    """With a resize, and copies of the disk as new images."""
    guest = site.guest()
    first, snapshot = guest.marker, guest.change("disksnapshotcreate", 0, "first")
    guest.mark()
    saved = guest.change("disksaveas", 0, f"saved-{guest.vm}", "", -1)
    site.wait_for_image(saved)
    assert site.cloud.info("image", saved).findtext("STATE") == IMAGE_READY
    guest.act("poweroff-hard", State.POWEROFF)
    guest.change("disksnapshotrevert", 0, snapshot)
    guest.act("resume", State.RUNNING)
    guest.change("disksnapshotdelete", 0, snapshot)
    guest.change("diskresize", 0, "16")
    guest.check(first)


def system_snapshots(site: Site) -> None:
    guest = site.guest()
    first, snapshot = guest.marker, guest.change("snapshotcreate", "first")
    guest.mark()
    guest.change("snapshotrevert", snapshot)
    guest.change("snapshotdelete", snapshot)
    guest.check(first)


def suspension(site: Site) -> None:
    list(pauses(site.guest()))


def pauses(guest: Marked) -> Iterator[State]:
    """Suspend, stop and undeploy a guest. Yield in each state, and then resume it on its host."""
    for action, state in (
        ("suspend", State.SUSPENDED),
        ("stop", State.STOPPED),
        ("undeploy-hard", State.UNDEPLOYED),
    ):
        host, datastore = guest.host, int(guest.directory.split("/")[-2])
        guest.mark()
        guest.act(action, state)
        yield state
        if state is State.SUSPENDED:
            guest.act("resume", State.RUNNING)
        else:  # The scheduler could choose the datastore of another site.
            guest.state = State.RUNNING
            guest.change("deploy", guest.cloud.host_id(host), False, datastore)
        guest.check()


def migration(site: Site) -> None:
    guest = site.guest()
    for live in (True, False):
        guest.mark()
        guest.migrate(live=live)


def datastore_move(site: Site) -> None:
    """Live, with a raw disk beside the first one and the context CD; and back with its memory."""
    guest = site.guest()
    disk = guest.attach("TYPE = fs, SIZE = 2, FORMAT = raw")
    guest.mark()
    guest.migrate(live=True, datastore=site.other)
    guest.change("diskresize", disk, "8")
    guest.mark()
    guest.migrate(live=False, datastore=site.system)
    guest.change("detach", disk)


def backup(site: Site) -> None:
    """A full backup and an increment. It ends the guest, which could take no more snapshots."""
    guest, vault = site.guest(), Vault(site.cloud, "rsync")
    guest.change("updateconf", INCREMENTAL, 1)
    (image,) = vault.back_up(guest)
    saved = guest.mark()
    assert vault.back_up(guest) == {image: [0, 1]}
    guest.mark()
    guest.act("poweroff-hard", State.POWEROFF)
    guest.change("restore", image, -1, -1)
    guest.act("resume", State.RUNNING)
    guest.check(saved)
    guest.act("terminate-hard", State.DONE)


@contextmanager
def _without_kvm(cloud: Cloud) -> Iterator[None]:
    """OVMF under KVM has crashed the QEMU 7.2 that emulates a full host."""

    def use(driver: str) -> None:
        for host in cloud.lab.hosts:
            cloud.call("host.update", cloud.host_id(host), f"VM_MAD = {driver}", 1)
        # The CPUs that a host offers change with its next report.
        settle(lambda: {host.findtext("*/HYPERVISOR") for host in cloud.pool("host")} - {driver})

    use("qemu")
    try:
        yield
    finally:
        use("kvm" if cloud.lab.settings.kvm else "qemu")


def uefi(site: Site) -> None:
    """QEMU does not start without its variables, or without an answer from its TPM."""
    machine = "OS = [FIRMWARE = UEFI, FIRMWARE_SECURE = YES] TPM = [MODEL = tpm-crb]"
    with _without_kvm(site.cloud):
        guest = Marked.boot(site, machine, 128)
        guest.migrate(live=True)
    guest.act("suspend", State.SUSPENDED)
    guest.act("resume", State.RUNNING)
    guest.check()
    assert "type=emulator" in guest.host.virsh(
        f"qemu-monitor-command one-{guest.vm} --hmp info tpm"
    )
    assert {"nvram.secure", "tpm2-00.permall"} <= set(guest.host.run("ls", guest.directory).split())
    guest.act("terminate-hard", State.DONE)


def direct_boot(site: Site) -> None:
    """QEMU reads the kernel and the initrd as it starts."""
    cloud, built = site.cloud, guests.linux().parent
    storage = f"DS_MAD = fs TM_MAD = ssh BRIDGE_LIST = {cloud.lab.hosts[0].address}"
    files = cloud.ensure(
        "datastore", "kernels", f"TYPE = FILE_DS SAFE_DIRS = /shared {storage}", -1
    )
    site.wait_for_datastore(files)
    kernel = site.image("vmlinuz", built / "vmlinuz", "TYPE = KERNEL", files)
    initrd = site.image("initrd", built / "initrd", "TYPE = RAMDISK", files)
    items = f'KERNEL_DS = "$FILE[IMAGE_ID={kernel}]", INITRD_DS = "$FILE[IMAGE_ID={initrd}]"'
    guest = Marked.boot(site, f"OS = [{items}]", guests.LINUX_MEMORY_MB)
    assert f"/{guest.vm}/initrd</initrd>" in guest.host.virsh("dumpxml", f"one-{guest.vm}")
    guest.act("terminate-hard", State.DONE)


OPERATIONS: dict[str, Callable[[Site], None]] = {
    it.__name__: it
    for it in (
        *(hotplug, disk_snapshots, system_snapshots, suspension, migration, datastore_move),
        *(backup, uefi, direct_boot),
    )
}
