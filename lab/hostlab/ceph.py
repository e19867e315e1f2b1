"""A real Ceph cluster on a lab's LAN. It is removed with the lab."""

import json
import shutil
from datetime import datetime

from lab.goprograms import NotBuilt
from lab.hostlab import packages, processes
from lab.hostlab.lab import SOURCE, Lab
from lab.hostlab.processes import LabError, run
from lab.processes import wait_until

PACKAGES = ("ceph-mon", "ceph-mgr", "ceph-osd", "ceph-common", "qemu-block-extra")
POOL, USER = "one", "libvirt"
CAPABILITIES = (
    *("mon", 'profile rbd, allow command "osd blocklist"'),
    *("osd", f"profile rbd pool={POOL}"),
)
"""Those that the documentation gives to the hosts' user."""


class Ceph:
    """The pool ``POOL``, and a configuration and a key for ``USER`` on each host."""

    def __init__(self, lab: Lab) -> None:
        self.address = lab.address(3)
        self._lab, self._disk = lab, lab.folder / "ceph"
        self._pid_file = self._disk.with_suffix(".pid")

    @property
    def attributes(self) -> str:
        """For the template of an image or system datastore."""
        return f"TM_MAD=ceph POOL_NAME={POOL} CEPH_HOST={self.address} CEPH_USER={USER}"

    def start(self) -> None:
        """Create a cluster unless one runs, and set up the hosts for it."""
        if missing := packages.missing(PACKAGES):
            raise NotBuilt(f"Ceph needs {', '.join(missing)}: python -m lab.hostlab prepare-ceph")
        if not processes.pid_of(self._pid_file):
            self._create()
        keyring = self.run("ceph", "auth", "get-or-create", f"client.{USER}", *CAPABILITIES)
        for host in self._lab.hosts:
            host.path("/etc/ceph").mkdir(exist_ok=True)
            host.path("/etc/ceph/ceph.conf").write_text(f"[global]\nmon host = {self.address}\n")
            host.path(f"/etc/ceph/ceph.client.{USER}.keyring").write_text(keyring)

    def run(self, program: str, *arguments: object) -> str:
        """Run ``ceph`` or ``rbd`` as the administrator."""
        return run("timeout", 120, program, f"--conf={self._disk}/ceph.conf", *arguments)

    def images(self) -> list[str]:
        return sorted(self.run("rbd", "ls", POOL).split())

    def blocklist(self) -> dict[str, datetime]:
        """The entries, with their expiry."""
        entries = json.loads(self.run("ceph", "osd", "dump", "--format=json"))["blocklist"]
        return {address: datetime.fromisoformat(until) for address, until in entries.items()}

    def read_byte(self, image: str, offset: int) -> int:
        return int(self.qemu_io(image, f"read -v {offset} 1", "-r").split()[1], 16)

    def qemu_io(self, image: str, command: str, *options: str) -> str:
        name = f"rbd:{image}:conf={self._disk}/ceph.conf"
        return run("qemu-io", *options, "-f", "raw", "-c", command, name)

    def _create(self) -> None:
        shutil.rmtree(self._disk, ignore_errors=True)
        self._disk.mkdir()
        processes.start(self._pid_file, SOURCE / "ceph-server", self._disk, self.address)
        pid = processes.pid_of(self._pid_file)
        self._lab.switch.connect("ceph", pid, "eth0", "02:10:ce:00:00:01")
        wait_until(self._has_started, "started: Ceph", 180)
        self.run("ceph", "osd", "pool", "create", POOL, 8)
        self.run("rbd", "pool", "init", POOL)
        wait_until(self._is_measured, "measured: Ceph's pool", 120)

    def _has_started(self) -> bool:
        if not processes.pid_of(self._pid_file):
            raise LabError(f"Ceph did not start:\n{self._disk.with_suffix('.log').read_text()}")
        return (self._disk / "started").exists()

    def _is_measured(self) -> bool:
        pools = json.loads(self.run("ceph", "df", "--format=json"))["pools"]
        return any(it["name"] == POOL and it["stats"]["max_avail"] for it in pools)
