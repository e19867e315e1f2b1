"""Plain Debian machines that ``onehost prepare`` can turn into hosts, without a network.

They install from a repository on their disk. ``python -m tests.hosts.hypervisors``, or
``make prepare``, downloads it once.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
from pathlib import Path

from lab.goprograms import NotBuilt
from lab.hostlab import guests
from oned.agent.protocol import requirements
from tests.hosts import debian
from tests.hosts.installed import Computer, InstalledLab, at_once
from tests.hosts.lab import Machine

DATASTORES = "/var/lib/one/datastores"
SHARED = (0, 1)
"""The datastores whose directories the machines share, as they would with NFS."""
IMAGE = "/var/tmp/tiny.raw"
"""The lab's tiny guest on each machine. It needs 16 MiB, and counts its boots on its disk."""

_PACKAGES = (
    *("dnf", "rpm", "createrepo-c"),  # for the script's other branch
    *(it.apt for it in requirements.PACKAGES if it.machine in ("", "x86_64")),
)
_REPOSITORY = "srv/repository"

_SETUP = f"""
rm /etc/ssh/ssh_host_*
ssh-keygen -A
systemctl restart ssh
rm -f /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/*proxy*
echo 'deb [trusted=yes] file:/{_REPOSITORY} ./' > /etc/apt/sources.list
echo force-unsafe-io > /etc/dpkg/dpkg.cfg.d/lab
mkdir -p /dev/net
mknod -m 666 /dev/net/tun c 10 200
"""

_CLIENT = """
rm -rf /etc/ssh/lab
mkdir -p /etc/ssh/lab /etc/ssh/ssh_config.d
ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/lab/key
cat > /etc/ssh/ssh_config.d/lab.conf <<END
Match localuser root
IdentityFile /etc/ssh/lab/key
UserKnownHostsFile /etc/ssh/lab/known_hosts
END
cat /etc/ssh/lab/key.pub
"""


class Hypervisors:
    """Boots machines with sshd, but without QEMU, libvirt, sudo or oneadmin.

    Attributes:
        computers: by name.
    """

    def __init__(self, lab: InstalledLab, *names: str) -> None:
        self._lab = lab
        self.computers: dict[str, Computer] = {}
        self._shared = ""
        self.add(*names)

    def add(self, *names: str) -> None:
        """Boot more machines. They know each other's names."""
        for name in names:
            disk = self._lab.folder(name) / "disk"
            shutil.copytree(repository(), disk / _REPOSITORY, copy_function=_link)
        computers = self._lab.boot_computers(*names)
        at_once(computers, _SETUP)
        # The lab's /mnt is the only folder that machines have in common.
        self._shared = self._shared or computers[0].shell("mktemp -d /mnt/shared.XXXXXX").strip()
        owner = f"-o {requirements.USER_ID} -g {requirements.USER_ID}"
        for computer in computers:
            for datastore in SHARED:
                source = f"{self._shared}/{datastore}"
                computer.shell(f"install -d {owner} {source}")
                computer.shell(f"mount --mkdir --bind {source} {DATASTORES}/{datastore}")
            shutil.copy(guests.tiny(), f"/proc/{computer.pid}/root{IMAGE}")
        self.computers |= zip(names, computers, strict=True)
        self.publish_names(*self.computers.values())

    def publish_names(self, *machines: Machine) -> None:
        """Put the hypervisors into these machines' /etc/hosts, which each boot resets."""
        lines = "".join(f"{self._lab.address(name)} {name}\n" for name in self.computers)
        for machine in machines:
            machine.run("sh", "-c", 'printf %s "$0" >> /etc/hosts', lines)

    def admit(self, client: Machine) -> None:
        """Let root on ``client`` log in to all hypervisors as root. It knows no host key yet."""
        key = client.run("sh", "-ec", _CLIENT)
        self.publish_names(client)
        for computer in self.computers.values():
            computer.run("sh", "-c", 'mkdir -p ~/.ssh; echo "$0" >> ~/.ssh/authorized_keys', key)

    def guests(self) -> dict[str, list[str]]:
        """Return the names of the running guests on each prepared machine."""
        return {
            name: computer.shell(
                "! command -v virsh >&2 || virsh -c qemu:///system list --name"
            ).split()
            for name, computer in self.computers.items()
        }

    def boots(self, vm: int) -> int:
        """Return how often the tiny guest of a VM on a shared datastore has booted."""
        computer = next(iter(self.computers.values()))
        script = f"""
            disk=$(ls {DATASTORES}/*/{vm}/disk.0)
            qemu-img convert -U -O raw "$disk" /tmp/boots.raw
        """
        computer.shell(script)
        return guests.tiny_boots(Path(f"/proc/{computer.pid}/root/tmp/boots.raw"))


def repository() -> Path:
    """Return the folder with what a host needs from Debian, as a flat apt repository.

    Raises:
        NotBuilt: it is not there yet.
    """
    if not _place().exists():
        raise NotBuilt("the hosts' packages are not there yet: python -m tests.hosts.hypervisors")
    return _place()


def _place() -> Path:
    """Return the repository's folder. It belongs to one root, whose versions it must match."""
    wanted = " ".join((debian.root().name, *_PACKAGES))
    return debian.CACHE / f"repository-{hashlib.sha256(wanted.encode()).hexdigest()[:12]}"


def _link(source: str, target: str) -> None:
    try:
        os.link(source, target)
    except OSError:
        shutil.copy(source, target)


def main() -> None:
    """Download the packages that the usual Debian lacks, unless that is done."""
    if os.geteuid() != 0 or not shutil.which("apt-get"):
        print("note: tests of onehost prepare need root on Debian 12")
        return
    if _place().exists():
        return
    print("downloading QEMU and libvirt for the lab's plain hosts", flush=True)
    made = _place().with_suffix(f".{os.getpid()}")
    (made / "partial").mkdir(parents=True)
    options = (
        *("-qqy", "--download-only", "--no-install-recommends", "-oDebug::NoLocking=1"),
        *(f"-oDir::State::status={debian.root()}/var/lib/dpkg/status", "-oAPT::Sandbox::User=root"),
        *(
            f"-oDir::Cache::archives={made}",
            "-oDir::Cache::pkgcache=",
            "-oDir::Cache::srcpkgcache=",
        ),
    )
    subprocess.run(["apt-get", "-qq", "update"], check=False)  # Another may hold the lock.
    subprocess.run(["apt-get", *options, "install", *_PACKAGES], check=True)
    with (made / "Packages").open("w") as index:
        for file in sorted(made.glob("*.deb")):
            plain = file.rename(file.with_name(file.name.replace("%", "_")))
            fields = subprocess.check_output(["dpkg-deb", "--field", plain], text=True)
            content = plain.read_bytes()
            index.write(
                f"{fields.rstrip()}\nFilename: ./{plain.name}\nSize: {len(content)}\n"
                f"SHA256: {hashlib.sha256(content).hexdigest()}\n\n"
            )
    (made / "partial").rmdir()
    made.rename(_place())


if __name__ == "__main__":
    main()
