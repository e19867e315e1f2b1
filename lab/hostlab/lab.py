"""A lab: hypervisor hosts on one LAN with this machine.

Everything a lab has is in its folder or ends with its processes. ``up`` and ``down`` may be
repeated, and complete an interrupted run.
"""

import filecmp
import json
import os
import shutil
import subprocess
import sys
import uuid
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import asdict
from operator import methodcaller
from pathlib import Path

from lab.hostlab import acceleration, guests, packages, processes, records, releases
from lab.hostlab.full_hosts import FullHost
from lab.hostlab.hosts import SOURCE, VIRSH, Host, stop
from lab.hostlab.layout import Layout, Settings
from lab.hostlab.processes import LabError, run

__all__ = ["DATASTORES", "DEFAULT_FOLDER", "SOURCE", "VIRSH", "Host", "Lab", "kept", "temporary"]

DEFAULT_FOLDER = Path(os.environ.get("HOSTLAB_DIR") or guests.CACHE / "lab")
DATASTORES = "/var/lib/one/datastores"
HOSTS_MAX = 80


class Lab(Layout):
    """Hosts named node1, node2 and so on."""

    @property
    def hosts(self) -> list[Host]:
        kind = FullHost if self.settings.full else Host
        return [kind(self, number + 1) for number in range(self.settings.hosts)]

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
            host.run("mkdir", "-p", f"/shared/{directory.name}", DATASTORES)
            host.run("ln", "-sfT", f"/shared/{directory.name}", f"{DATASTORES}/{datastore}")
        return directory

    def denials(self) -> list[str]:
        """What AppArmor has refused on the hosts that have power."""
        return [line for host in self.hosts if host.has_power() for line in host.denials()]

    def cut_link(self, first: Host, second: Host) -> None:
        """Drop the packets between two hosts. Both still reach everything else."""
        for host, other in ((first, second), (second, first)):
            host.run("iptables", "-A", "INPUT", "-s", other.address, "-j", "DROP", user="root")

    def heal_links(self) -> None:
        for host in self.hosts:
            host.run("iptables", "-F", "INPUT", user="root")

    def up(
        self, count: int = 2, *, kvm: bool = True, full: bool = False, debian: Sequence[int] = ()
    ) -> None:
        """Start hosts. Those that run are kept, and a lab keeps its kind of host and its releases.

        Hosts take the releases in ``debian`` in turn. The default is HOSTLAB_DEBIAN, or else 12.
        With ``kvm``, guests use KVM if it works on this machine. On full hosts they always do.
        """
        packages.require()
        debian = self.settings.debian if self.settings.hosts else debian or releases.chosen()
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
        if (lan := self.settings.lan) is not None and self.switch.is_running():
            self.switch.attach(lan)
        else:
            lan = self.switch.start()
        full = self.settings.full if self.settings.hosts else full
        kvm = self.settings.kvm if self.settings.hosts else full or (kvm and acceleration.has_kvm())
        self._save(Settings(lan, max(count, self.settings.hosts), kvm, full, debian))
        with ThreadPoolExecutor() as pool:
            list(pool.map(methodcaller("install"), self.hosts))
            self._write_names()
            list(pool.map(methodcaller("heal"), self.hosts))

    def down(self) -> None:
        """Remove hosts, guests, disks and network."""
        if not self._file.exists():
            for pid_file in processes.kill_orphans(self.folder):
                stop(pid_file)
            return
        self._save(Settings())
        self.switch.stop()
        with ThreadPoolExecutor() as pool:
            list(pool.map(stop, self.folder.glob("*.pid")))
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
            (host.etc / "hosts").write_text(names)
            key = (host.etc / "ssh/ssh_host_ed25519_key.pub").read_text()
            known += f"{host.name},{host.address} {key}"
            config += f"Host {host.name}\n  HostName {host.address}\n"
        (self.ssh_directory / "known_hosts").write_text(known)
        (self.ssh_directory / "config").write_text(config)


@contextmanager
def temporary(
    folder: Path,
    count: int = 2,
    *,
    kvm: bool = True,
    full: bool = False,
    debian: Sequence[int] = (),
) -> Iterator[Lab]:
    """A lab that is removed afterwards, even if this process is killed."""
    packages.require()
    with removed_afterwards(folder):
        lab = Lab(folder)
        lab.up(count, kvm=kvm, full=full, debian=debian)
        yield lab


@contextmanager
def removed_afterwards(folder: Path) -> Iterator[None]:
    """Remove the lab in ``folder``, if any, when the block ends or this process is killed."""
    down = (sys.executable, "-m", "lab.hostlab", "--dir", str(folder.resolve()), "down")
    with subprocess.Popen(
        # An interrupted run sends SIGTERM to everything that it started.
        ["sh", "-c", 'trap "" TERM; read -r _; exec "$@"', "sh", *down],
        stdin=subprocess.PIPE,
        cwd=SOURCE.parents[1],
        start_new_session=True,
    ):
        yield


@contextmanager
def kept(folder: Path, count: int = 2, *, debian: Sequence[int] = ()) -> Iterator[Lab]:
    """Full hosts that stay up, cleared of the guests, files and zone of an earlier use."""
    lab, debian = Lab(folder), tuple(debian) or releases.chosen()
    if lab.settings.hosts and tuple(lab.settings.debian) != debian:
        raise LabError(f"{folder} has other releases than {debian}: python -m lab.hostlab down")
    lab.up(count, full=True, debian=debian)
    for host in lab.hosts:
        host.run(f"/shared/.machines/{host.name}/clear", user="root")
    run("find", lab.shared, "-mindepth", 1, "-not", "-path", "*/.machines*", "-delete")
    yield lab
