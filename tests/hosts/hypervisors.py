"""Plain Debian machines that ``onehost prepare`` can turn into hosts, without a network.

They install from a repository on their disk. ``python -m tests.hosts.hypervisors``, or
``make prepare``, downloads it once.
"""

import hashlib
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from lab.goprograms import NotBuilt
from lab.hostlab import guests
from oned.agent.protocol import requirements
from tests.hosts import debian
from tests.hosts.debian import USUAL, Debian
from tests.hosts.installed import Computer, InstalledLab, at_once
from tests.hosts.lab import Machine

DATASTORES = "/var/lib/one/datastores"
SHARED = (0, 1)
"""The datastores whose directories the machines share, as they would with NFS."""
IMAGE = "/var/tmp/tiny.raw"
"""The lab's tiny guest on each machine. It needs 16 MiB, and counts its boots on its disk."""
BARE = debian.WITHOUT_PYTHON[13]
"""The latest Debian, with neither sshd nor Python."""

_PACKAGES = (
    *("dnf", "rpm", "createrepo-c"),  # for the script's other branch
    *(it.apt for it in requirements.PACKAGES if it.machine in ("", "x86_64")),
)
_REPOSITORY = "srv/repository"

_SETUP = f"""
if [ -e /usr/sbin/sshd ]; then
    rm /etc/ssh/ssh_host_*
    ssh-keygen -A
    systemctl restart ssh
fi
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

    def add(self, *names: str, system: Debian = USUAL) -> None:
        """Boot more machines. They know each other's names."""
        for name in names:
            disk = self._lab.folder(name) / "disk"
            shutil.copytree(repository(system), disk / _REPOSITORY, copy_function=_link)
        computers = self._lab.boot_computers(*names, system=system)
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


def repository(system: Debian) -> Path:
    """Return the folder with what a host needs from Debian, as a flat apt repository.

    Raises:
        NotBuilt: it is not there yet.
    """
    if not _place(system).exists():
        raise NotBuilt("the hosts' packages are not there yet: python -m tests.hosts.hypervisors")
    return _place(system)


def _place(system: Debian) -> Path:
    """Return the repository's folder. It belongs to one root, whose versions it must match."""
    wanted = " ".join((system.root().name, *_PACKAGES))
    return debian.CACHE / f"repository-{hashlib.sha256(wanted.encode()).hexdigest()[:12]}"


def _link(source: str, target: str) -> None:
    try:
        os.link(source, target)
    except OSError:
        shutil.copy(source, target)


def _download(system: Debian, folder: Path) -> None:
    """Download the packages that ``system`` lacks into ``folder``, from its own sources."""
    root = system.root()
    (folder / "partial").mkdir(parents=True)
    with tempfile.TemporaryDirectory() as lists:
        options = {
            "Dir::Etc::sourcelist": root / "etc/apt/sources.list",
            "Dir::Etc::sourceparts": root / "etc/apt/sources.list.d",
            "Dir::Etc::trustedparts": root / "etc/apt/trusted.gpg.d",
            "Dir::State::status": root / "var/lib/dpkg/status",
            "Dir::State::lists": lists,
            "Dir::Cache": lists,
            "Dir::Cache::archives": folder,
            "APT::Sandbox::User": "root",
            "Debug::NoLocking": 1,
        }
        apt = ("apt-get", "-qqy", *(f"-o{name}={value}" for name, value in options.items()))
        subprocess.run([*apt, "update", "--error-on=any"], check=True)
        wanted = ("--download-only", "--no-install-recommends", *_PACKAGES)
        subprocess.run([*apt, "install", *wanted], check=True)
    (folder / "partial").rmdir()


def _index(folder: Path) -> None:
    """Write the index of the packages in a folder."""
    with (folder / "Packages").open("w") as index:
        for file in sorted(folder.glob("*.deb")):
            plain = file.rename(file.with_name(file.name.replace("%", "_")))
            fields = subprocess.check_output(["dpkg-deb", "--field", plain], text=True)
            content = plain.read_bytes()
            index.write(
                f"{fields.rstrip()}\nFilename: ./{plain.name}\nSize: {len(content)}\n"
                f"SHA256: {hashlib.sha256(content).hexdigest()}\n\n"
            )


def main() -> None:
    if os.geteuid() != 0 or not shutil.which("mmdebstrap"):
        print("note: tests of onehost prepare need root and mmdebstrap")
        return
    for system in (USUAL, BARE):
        system.unpack()
        if not _place(system).exists():
            print(f"downloading QEMU and libvirt of Debian {system.release}", flush=True)
            made = _place(system).with_suffix(f".{os.getpid()}")
            _download(system, made)
            _index(made)
            made.rename(_place(system))


if __name__ == "__main__":
    main()
