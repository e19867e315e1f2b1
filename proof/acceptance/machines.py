"""Reads hosts and servers over SSH, independently of the zone. It changes nothing on them."""

import shlex
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from xml.etree import ElementTree as ET

from proof.acceptance import Failed

SYSTEMS = ("ubuntu", "rhel")
STORAGE = ("nfs", "ceph", "lvm")
NEEDS = (
    *(f"{system}-{role}" for role in ("hosts", "servers") for system in SYSTEMS),
    "separate-servers",
    *STORAGE,
)
"""What a run can insist on testing."""

_SSH_SECONDS = 60
_SERVERS_MIN = 3
_VIRSH = "virsh --quiet --readonly --connect=qemu:///system"
_DESCRIBE = """. /etc/os-release; echo "$PRETTY_NAME"; echo "$ID $ID_LIKE"
cat /proc/sys/kernel/random/boot_id"""


@dataclass(frozen=True)
class Machine:
    """A machine's operating system, the IDs of that system and its relatives, and its boot ID."""

    system: str
    families: frozenset[str]
    boot_id: str


@dataclass(frozen=True)
class Ssh:
    """Runs scripts with ``command``, to which the machine's name is appended."""

    command: str

    def run(self, machine: str, script: str) -> str:
        """Return a script's output. Raise ``Failed`` if the login or the script fails."""
        words = [*shlex.split(self.command), "-oBatchMode=yes", "--", machine, "sh -e"]
        try:
            done = subprocess.run(
                words,
                input=script,
                capture_output=True,
                text=True,
                timeout=_SSH_SECONDS,
                check=False,
            )
        except (OSError, subprocess.TimeoutExpired) as error:
            raise Failed(str(error)) from error
        if done.returncode:
            raise Failed(f"'{self.command} {machine}' failed: {done.stderr.strip()}")
        return done.stdout

    def describe(self, machine: str) -> Machine:
        system, families, boot_id = self.run(machine, _DESCRIBE).splitlines()[-3:]
        return Machine(system, frozenset(families.split()), boot_id)

    def guests(self, host: str) -> list[str]:
        """Return the names of the domains that run on a host, or are paused there."""
        return self.run(host, f"{_VIRSH} list --name").split()

    def storage(self, host: str, domain: str) -> str:
        """Return where a domain's first disk is: "ceph", "lvm", or a type of file system."""
        definition = ET.fromstring(self.run(host, f"{_VIRSH} dumpxml {domain}"))
        source = definition.find("devices/disk[@device='disk']/source")
        if source is None:
            return "no disk"
        if source.get("protocol") == "rbd":
            return "ceph"
        path = shlex.quote(source.get("file") or source.get("dev") or "")
        return self.run(
            host, f"if [ -b {path} ]; then echo lvm; else stat -fc %T {path}; fi"
        ).strip()


def fulfilled(hosts: Sequence[Machine], servers: Sequence[Machine], storage: str) -> set[str]:
    """Return those of ``NEEDS`` that hold for these machines, and a disk on ``storage``."""
    needs = {
        f"{system}-{role}"
        for role, machines in (("hosts", hosts), ("servers", servers))
        for system in SYSTEMS
        if machines and all(system in machine.families for machine in machines)
    }
    if len({server.boot_id for server in servers}) == len(servers) >= _SERVERS_MIN:
        needs.add("separate-servers")
    if storage in STORAGE and len(hosts) > 1:
        needs.add(storage)
    return needs
