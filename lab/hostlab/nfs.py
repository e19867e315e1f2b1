"""A real NFSv4 server with root_squash on a lab's LAN. Only full hosts have a client for it."""

import os
import shutil
import signal
from pathlib import Path

from lab.goprograms import NotBuilt
from lab.hostlab import full_hosts, packages, processes
from lab.hostlab.lab import SOURCE, Lab
from lab.hostlab.processes import LabError
from lab.processes import wait_until

PACKAGES = ("nfs-ganesha", "nfs-ganesha-vfs")
LEASE_SECONDS = 90
"""Also the grace period after a restart. Both are the defaults of the kernel's server."""
_ONEADMIN = 9869


class Nfs:
    """NFS-Ganesha in a network namespace. It is removed with the lab."""

    def __init__(self, lab: Lab) -> None:
        self.address = lab.address(4)
        self._lab, self._disk = lab, lab.folder / "nfs"
        self._pid_file, self._log = self._disk.with_suffix(".pid"), self._disk / "log"

    def start(self) -> None:
        """Start the server unless it runs. Its earlier clients get their locks back."""
        if missing := packages.missing(PACKAGES):
            raise NotBuilt(f"NFS needs {', '.join(missing)}: python -m lab.hostlab prepare-nfs")
        if processes.pid_of(self._pid_file):
            return
        (self._disk / "export").mkdir(parents=True, exist_ok=True)
        self._log.write_text("")
        self._lab.switch.remove("nfs")
        command = (SOURCE / "nfs-server", self._disk, self.address, LEASE_SECONDS)
        processes.start(self._pid_file, *command)
        pid = processes.pid_of(self._pid_file)
        self._lab.switch.connect("nfs", pid, "eth0", "02:10:ce:00:00:02")
        wait_until(self._has_started, "started: the NFS server", 120)

    def hang(self) -> None:
        """Its connections stay open, but it answers nothing."""
        os.kill(processes.pid_of(self._pid_file), signal.SIGSTOP)

    def restart(self) -> None:
        processes.stop(self._pid_file)
        self.start()

    def remove(self) -> None:
        """End the hosts' guests, unmount it there, and delete it with its files."""
        script = (
            "virsh -q list --name | xargs -rn1 virsh destroy;"
            " umount --all --force --lazy --types nfs4; sed -i '/ nfs /d' /etc/fstab"
        )
        for host in self._lab.hosts:
            if host.has_power():
                host.run("sh", "-c", script, user="root")
        processes.stop(self._pid_file)
        shutil.rmtree(self._disk)

    def directory(self, datastore: int) -> Path:
        """Where this machine has a datastore's files. The server misses changes made there."""
        return self._disk / f"export/{datastore}"

    def mount(self, datastore: int) -> None:
        """Mount a new directory for a datastore on all hosts, as the manual says."""
        self.directory(datastore).mkdir(0o755)
        os.chown(self.directory(datastore), _ONEADMIN, _ONEADMIN)
        names = {"id=0": f"id={datastore}", "nas:": f"{self.address}:"}
        for host in self._lab.hosts:
            full_hosts.follow(host, "nfs.md#Mount it", names)

    def _has_started(self) -> bool:
        if not processes.pid_of(self._pid_file):
            log = self._disk.with_suffix(".log").read_text() + self._log.read_text()
            raise LabError(f"the NFS server did not start:\n{log}")
        return "NFS SERVER INITIALIZED" in self._log.read_text()
