"""A lab: hypervisor hosts in namespaces, on one LAN with this machine.

A host is a process tree whose PID 1 is ``host/boot``. Everything a lab has is in its folder or ends
with its processes. ``up`` and ``down`` may be repeated, and complete an interrupted run.
"""

from __future__ import annotations

import filecmp
import hashlib
import json
import os
import shlex
import shutil
import subprocess
import sys
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from lab.hostlab import guests, packages, processes, records, switch
from lab.hostlab.processes import LabError, run, succeeds
from lab.processes import wait_until

SOURCE = Path(__file__).resolve().parent
DEFAULT_FOLDER = Path(os.environ.get("HOSTLAB_DIR") or guests.CACHE / "lab")
DATASTORES = "/var/lib/one/datastores"
HOSTS_MAX = 80
VIRSH = ("virsh", "-q", "-c", "qemu:///system")


@dataclass(frozen=True)
class Settings:
    """The content of lab.json. A lab without a ``lan`` is being created or removed."""

    lan: int | None = None
    hosts: int = 0
    kvm: bool = False


class Lab:
    """Hosts named node1, node2 and so on.

    Attributes:
        ssh_directory: key, known hosts and configuration, as ``ONED_SSH_DIR`` has them.
        shared: what every host has at /shared.
    """

    def __init__(self, folder: Path) -> None:
        self.folder = folder.resolve()
        self.ssh_directory = self.folder / "ssh"
        self.shared = self.folder / "shared"
        self.switch = switch.Switch(self.folder / "switch.pid")
        self._file = self.folder / "lab.json"

    @property
    def settings(self) -> Settings:
        return Settings(**json.loads(self._file.read_text())) if self._file.exists() else Settings()

    @property
    def hosts(self) -> list[Host]:
        return [Host(self, number + 1) for number in range(self.settings.hosts)]

    @property
    def known_hosts(self) -> str:
        return (self.ssh_directory / "known_hosts").read_text()

    def authorize(self, public_key: str) -> None:
        for host in self.hosts:
            host.authorize(public_key)

    def host(self, name: str) -> Host:
        """A host by its name or address."""
        for host in self.hosts:
            if name in (host.name, host.address):
                return host
        raise LabError(f"no host {name} in {self.folder}: python -m lab.hostlab status")

    def address(self, number: int) -> str:
        lan = self.settings.lan
        assert lan is not None
        return switch.address(lan, number)

    def runs(self, domain: str | None = None) -> list[records.Run]:
        """Every run so far, of one domain or of all."""
        return [run for host in self.hosts for run in host.runs() if domain in (None, run.domain)]

    def share(self, file: Path) -> str:
        """Copy a file to where all hosts can read it; returns its path there."""
        target = self.shared / file.name
        # A host refuses a file that is replaced while it opens it.
        if not (target.exists() and filecmp.cmp(file, target, shallow=False)):
            copy = shutil.copyfile(file, self.shared / f".{uuid.uuid4()}")
            copy.chmod(0o644)
            copy.rename(target)  # a host may be reading an earlier copy
        return f"/shared/{file.name}"

    def share_datastore(self, datastore: int) -> Path:
        """Give all hosts the same directory for a new datastore; returns its path here."""
        directory = self.shared / f"datastore-{datastore}"
        for host in self.hosts:
            host.run("mkdir", "-p", f"/shared/{directory.name}")
            host.run("ln", "-sfT", f"/shared/{directory.name}", f"{DATASTORES}/{datastore}")
        return directory

    def cut_link(self, first: Host, second: Host) -> None:
        """Drop the packets between two hosts. Both still reach everything else."""
        for host, other in ((first, second), (second, first)):
            host.run("sudo", "iptables", "-A", "INPUT", "-s", other.address, "-j", "DROP")

    def heal_links(self) -> None:
        for host in self.hosts:
            host.run("sudo", "iptables", "-F", "INPUT")

    def up(self, count: int = 2, *, kvm: bool = False) -> None:
        """Start hosts. Those that run are kept."""
        packages.require()
        if not 0 < count <= HOSTS_MAX:
            raise LabError(f"a lab has 1 to {HOSTS_MAX} hosts")
        if self.settings.lan is None:
            self.down()
            if self.folder.exists() and any(self.folder.iterdir()):
                raise LabError(f"{self.folder} has files that are not a lab's: use another --dir")
            self.folder.mkdir(parents=True, exist_ok=True)
            self._save(Settings())
            self.shared.mkdir()
            self.shared.chmod(0o1777)
            self.ssh_directory.mkdir(0o700)
            run("ssh-keygen", "-t", "ed25519", "-N", "", "-f", self.ssh_directory / "id_ed25519")
        # After a reboot of the machine only the disks are left.
        lan = self.settings.lan if self.switch.is_running() else self.switch.start()
        self._save(Settings(lan, max(count, self.settings.hosts), kvm))
        with ThreadPoolExecutor() as pool:
            list(pool.map(Host.install, self.hosts))
            self._write_names()
            list(pool.map(Host.heal, self.hosts))

    def down(self) -> None:
        """Remove hosts, guests, disks and network."""
        if not self._file.exists():
            for pid_file in processes.kill_orphans(self.folder):
                _stop(pid_file)
            return
        self._save(Settings())
        self.switch.stop()
        with ThreadPoolExecutor() as pool:
            list(pool.map(_stop, self.folder.glob("*.pid")))
        for directory in filter(Path.is_dir, self.folder.iterdir()):
            shutil.rmtree(directory)
        shutil.rmtree(self.folder)

    def _save(self, settings: Settings) -> None:
        new = self._file.with_suffix(".new")
        new.write_text(json.dumps(asdict(settings)))
        new.rename(self._file)

    def _write_names(self) -> None:
        names = f"127.0.0.1 localhost\n{self.address(1)} frontend\n"
        names += "".join(f"{host.address} {host.name}\n" for host in self.hosts)
        known, config = "", ""
        for host in self.hosts:
            host.path("/etc/hosts").write_text(names)
            key = host.path("/etc/ssh/ssh_host_ed25519_key.pub").read_text()
            known += f"{host.name},{host.address} {key}"
            config += f"Host {host.name}\n  HostName {host.address}\n"
        (self.ssh_directory / "known_hosts").write_text(known)
        (self.ssh_directory / "config").write_text(config)


class Host:
    """A hypervisor with its own files, network, processes, sshd and libvirtd."""

    def __init__(self, lab: Lab, number: int) -> None:
        self.name = f"node{number}"
        self.address = lab.address(10 + number)
        self._lab, self._number = lab, number
        self._disk = lab.folder / self.name
        self._pid_file = self._disk.with_suffix(".pid")
        self._ports = (self.name, f"{self.name}-guests")

    def path(self, path: str) -> Path:
        """Where this machine has a file of the host. Of /usr, only /usr/local is the host's own."""
        return self._disk / path.removeprefix("/usr").lstrip("/")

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
        return records.parse(self.name, self.path(records.FILE).read_text())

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
        """Create the host's disk, unless it has one."""
        if not self._disk.exists():
            new = self._disk.with_suffix(".new")
            run(SOURCE / "host/install", new, self.name, self._lab.ssh_directory / "id_ed25519")
            new.rename(self._disk)

    def heal(self) -> None:
        """Give it power and network, and wait until libvirt answers."""
        settings = self._lab.settings
        if not self.has_power():
            self.kill()
            boot = (SOURCE / "host/boot", self._disk, self.name, f"{self.address}/24")
            device = "kvm" if settings.kvm else ""
            processes.start(self._pid_file, *boot, _cgroup(self._pid_file), device)
        for card, port in enumerate(self._ports):
            # Always the same MAC: neighbours would look for the old one for half a minute.
            mac = f"02:10:{card}0:00:{settings.lan:02x}:{self._number:02x}"
            self._lab.switch.connect(port, self.pid, f"eth{card}", mac)
        wait_until(self._answers, f"answering: {self.name} (see {self.path('/var/log')})", 120)

    def cut(self) -> None:
        """Pull its network cables. The host and its guests keep running."""
        for port in self._ports:
            self._lab.switch.disconnect(port)

    def kill(self) -> None:
        """A power failure: the host and its guests are gone at once, the disk stays."""
        for port in self._ports:  # first, or the kernel would close connections politely
            self._lab.switch.remove(port)
        _stop(self._pid_file)
        lost = [run.domain for run in self.runs() if run.is_running]
        with self.path(records.FILE).open("a") as file:
            file.writelines(f"{time.time()} stopped {domain}\n" for domain in lost)

    def _answers(self) -> bool:
        if not self.has_power():
            log = self._pid_file.with_suffix(".log").read_text()
            raise LabError(f"{self.name} did not boot:\n{log}")
        return succeeds(*self.ssh(), *VIRSH, "list")


@contextmanager
def temporary(folder: Path, count: int = 2) -> Iterator[Lab]:
    """A lab that is removed afterwards, even if this process is killed."""
    packages.require()
    down = (sys.executable, "-m", "lab.hostlab", "--dir", str(folder.resolve()), "down")
    with subprocess.Popen(
        ["sh", "-c", 'read -r _; exec "$@"', "sh", *down],
        stdin=subprocess.PIPE,
        cwd=SOURCE.parents[1],
        start_new_session=True,
    ):
        lab = Lab(folder)
        lab.up(count)
        yield lab


def _cgroup(pid_file: Path) -> str:
    return f"hostlab-{hashlib.sha256(bytes(pid_file)).hexdigest()[:12]}"


def _stop(pid_file: Path) -> None:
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
