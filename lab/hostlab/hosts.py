"""A host in namespaces: a process tree whose PID 1 is ``host/boot``."""

import hashlib
import os
import shlex
import time
from contextlib import suppress
from pathlib import Path

from lab.goprograms import NotBuilt
from lab.hostlab import guests, older_cpu, packages, processes, records, releases
from lab.hostlab.layout import Layout
from lab.hostlab.processes import LabError, run, succeeds
from lab.processes import wait_until

SOURCE = Path(__file__).resolve().parent
VIRSH = ("virsh", "-q", "-c", "qemu:///system")
_TREE_SOURCE = SOURCE / "host-tree"
_TREE_PACKAGES = (
    *packages.FOR_HOSTS,
    *packages.FOR_UEFI,
    *("ceph-common", "qemu-block-extra", "openvswitch-switch", "curl", "genisoimage", "xz-utils"),
)


def build(release: int) -> None:
    """Install a release other than the machine's into a tree, with the packages of all features."""
    if release != releases.MACHINE:
        packages.install("mmdebstrap")
        guests.build(_TREE_SOURCE, *releases.build_arguments(release, _TREE_PACKAGES))


def tree(release: int) -> Path:
    """Return the root of a release's files, or raise ``NotBuilt``."""
    if release == releases.MACHINE:
        return Path("/")
    root = guests.folder(_TREE_SOURCE, *releases.build_arguments(release, _TREE_PACKAGES))
    if not root.exists():
        command = f"python -m lab.hostlab --debian {release} prepare"
        raise NotBuilt(f"hosts with Debian {release} are not built: {command}")
    return root


class Host:
    """A hypervisor with its own files, network, processes, sshd and libvirtd."""

    BOOT_SECONDS = 120

    def __init__(self, lab: Layout, number: int) -> None:
        self.name = f"node{number}"
        self.address = lab.address(10 + number)
        self.debian = (debian := lab.settings.debian)[(number - 1) % len(debian)]
        self._lab, self._number = lab, number
        self._disk = lab.folder / self.name
        self._pid_file = self._disk.with_suffix(".pid")
        self._ports = (self.name, f"{self.name}-guests")
        self._records = self._disk / records.FILE.lstrip("/")

    def path(self, path: str) -> Path:
        """Where this machine has a file of the host. Of /usr, only /usr/local is the host's own."""
        return self._disk / path.removeprefix("/usr").lstrip("/")

    @property
    def etc(self) -> Path:
        """Files that the host has in /etc when it starts."""
        return self.path("/etc")

    def read(self, pattern: str) -> list[str]:
        """The content of each file that matches a shell pattern."""
        return [file.read_text() for file in self._disk.glob(pattern.lstrip("/"))]

    def write(self, path: str, text: str, mode: int = 0o644) -> None:
        self.path(path).write_text(text)
        self.path(path).chmod(mode)

    def denials(self) -> list[str]:
        """What AppArmor has refused. This machine's kernel confines nothing."""
        return []

    def ssh(self, user: str = "oneadmin") -> list[str]:
        """The command that logs in."""
        keys = self._lab.ssh_directory
        return [
            *("ssh", "-F", "none", "-i", f"{keys}/id_ed25519", "-oIdentitiesOnly=yes"),
            *(f'-oUserKnownHostsFile="{keys}/known_hosts"', "-oBatchMode=yes"),
            *("-oKexAlgorithms=curve25519-sha256", "-oConnectTimeout=20", f"{user}@{self.address}"),
        ]

    def run(self, *command: str, user: str = "oneadmin", stdin: str = "") -> str:
        """The output of a command that must succeed. No shell interprets its words."""
        return run(*self.ssh(user), shlex.join(command), stdin=stdin)

    def virsh(self, *arguments: str) -> str:
        return self.run(*VIRSH, *arguments)

    def domains(self) -> list[str]:
        return self.virsh("list", "--name").split()

    def runs(self) -> list[records.Run]:
        return records.parse(self.name, self._records.read_text())

    def authorize(self, public_key: str) -> None:
        """Let another key log in as oneadmin, in place of the one that was last authorized."""
        self.run("tee", ".ssh/authorized_keys", stdin=public_key)

    @property
    def pid(self) -> int:
        """A process in the host's network namespace; 0 without power."""
        return processes.pid_of(self._pid_file)

    def has_power(self) -> bool:
        return self.pid != 0

    def install(self) -> None:
        """Create the host's disk, unless it has one. The second host gets an older CPU."""
        if not self._disk.exists():
            new = self._disk.with_suffix(".new")
            key = self._lab.ssh_directory / "id_ed25519"
            run(SOURCE / "host/install", new, self.name, key, tree(self.debian))
            if self.name == older_cpu.HOST:
                older_cpu.install(tree(self.debian), new)
            new.rename(self._disk)

    def heal(self) -> None:
        """Give it power and network, and wait until libvirt answers."""
        settings = self._lab.settings
        if not self.has_power():
            self.kill()
            self._power_on()
        for card, port in enumerate(self._ports):
            # Always the same MAC: neighbours would look for the old one for half a minute.
            mac = f"02:10:{card}0:00:{settings.lan:02x}:{self._number:02x}"
            self._lab.switch.connect(port, self.pid, f"eth{card}", mac)
        wait_until(self._answers, f"answering: {self.name} (see {self._disk})", self.BOOT_SECONDS)

    def cut(self) -> None:
        """Pull its network cables. The host and its guests keep running."""
        for port in self._ports:
            self._lab.switch.disconnect(port)

    def kill(self) -> None:
        """A power failure: the host and its guests are gone at once, the disk stays."""
        for port in self._ports:  # first, or the kernel would close connections politely
            self._lab.switch.remove(port)
        stop(self._pid_file)
        lost = [run.domain for run in self.runs() if run.is_running]
        with self._records.open("a") as file:
            file.writelines(f"{time.time()} stopped {domain}\n" for domain in lost)

    def _power_on(self) -> None:
        boot = (SOURCE / "host/boot", self._disk, self.name, f"{self.address}/24")
        device = "kvm" if self._lab.settings.kvm else ""
        processes.start(self._pid_file, *boot, _cgroup(self._pid_file), tree(self.debian), device)

    def _answers(self) -> bool:
        if not self.has_power():
            log = self._pid_file.with_suffix(".log").read_text()
            raise LabError(f"{self.name} did not boot:\n{log}")
        return self._is_ready()

    def _is_ready(self) -> bool:
        return succeeds(*self.ssh(), *VIRSH, "list")


def _cgroup(pid_file: Path) -> str:
    return f"hostlab-{hashlib.sha256(bytes(pid_file)).hexdigest()[:12]}"


def stop(pid_file: Path) -> None:
    """Kill a host and remove its cgroups, which are busy for a moment after their last process."""
    processes.stop(pid_file)
    name = _cgroup(pid_file)

    def are_removed() -> bool:
        walk = os.walk("/sys/fs/cgroup", topdown=False)
        cgroups = [Path(path) for path, _, _ in walk if name in path]
        for cgroup in cgroups:
            with suppress(OSError):
                cgroup.rmdir()
        return not cgroups

    wait_until(are_removed, f"removed: cgroup {name}")
