"""A full host: a virtual machine with Debian's kernel, systemd, libvirt and AppArmor.

The script of ``onehost prepare`` prepares it. The lab adds only what ``machine/setup`` does.
"""

import hashlib
import re
import shutil
import tempfile
import textwrap
from collections.abc import Mapping
from pathlib import Path

from lab.goprograms import NotBuilt
from lab.hostlab import acceleration, guests, processes, releases
from lab.hostlab.hosts import SOURCE, Host
from lab.hostlab.layout import Layout
from lab.hostlab.processes import LabError, run, succeeds

MANUAL = SOURCE.parents[1] / "docs/how-to"
PACKAGES = (
    # what the manual asks for
    *(
        "openssh-server",
        "python3",
        "sudo",
        "libvirt-daemon-system",
        "qemu-system-x86",
        "qemu-utils",
    ),
    *("ovmf", "swtpm-tools", "nftables", "openvswitch-switch", "lvm2", "thin-provisioning-tools"),
    *("nfs-common", "restic", "rsync", "fence-agents", "ipmitool"),
    *("dnsmasq-base", "keepalived", "conntrack"),
    # for tests
    *("auditd", "nfs-kernel-server", "iputils-ping", "iptables", "ipset", "tcpdump", "strace"),
    "curl",
    # a SAN, and software that acts on what it finds on a disk
    *("open-iscsi", "multipath-tools", "kpartx", "mdadm", "btrfs-progs", "bcache-tools"),
)
SAN = "/dev/disk/by-id/virtio-san"
"""A disk that all hosts of a lab share."""
SAN_BYTES = 4 << 30

_IMAGE_SOURCE = SOURCE / "machine-image"
_BLOCK = re.compile(r"^```sh\n(.*?)^```|^\n((?: {4}[^\n]*\n)+)", re.MULTILINE | re.DOTALL)
# QEMU continues after two refused reads. QEMU 10 asks whether a block device is zoned. And it
# reopens a finished copy of a disk, which libvirt has dropped from the profile when the first of
# several copies ended; writes through the open descriptor were still allowed.
_HARMLESS = re.compile(
    r'name="(/sys/devices/\S+/queue/zoned|\S+\.part-captured)" .* denied_mask="r"'
)
# Hosts reach no mirror, so a page may ask only for packages that the image has.
_APT = 'apt() { [ "$1" = install ] && shift && dpkg-query --status "$@" >/dev/null; }\n'


def build(release: int) -> None:
    guests.build(_IMAGE_SOURCE, *releases.build_arguments(release, PACKAGES))


def commands(section: str) -> str:
    """The code blocks below a heading of the manual, given as ``page.md#Heading``."""
    page, _, heading = section.partition("#")
    text = (MANUAL / page).read_text()
    found = re.search(rf"(?ms)^#+ {re.escape(heading)}\n(.*?)(?=^##+ |\Z)", text)
    if not found or not (blocks := _BLOCK.findall(found[1])):
        raise LabError(f"the manual has no commands in {section}")
    return "".join(fenced or textwrap.dedent(indented) for fenced, indented in blocks)


def follow(host: Host, section: str, names: Mapping[str, str] | None = None) -> None:
    """Run a section of the manual as root, with these names in place of its examples."""
    script = commands(section)
    for example, name in (names or {}).items():
        script = script.replace(example, name)
    host.run("bash", "-ec", _APT + script, user="root")


class FullHost(Host):
    """QEMU in a network namespace. This machine reaches its files only through SSH."""

    BOOT_SECONDS = 1200

    def __init__(self, lab: Layout, number: int) -> None:
        super().__init__(lab, number)
        self._seed = lab.shared / ".machines" / self.name
        self._records = self._seed / "domains"

    @property
    def etc(self) -> Path:
        return self._seed / "etc"

    def path(self, path: str) -> Path:
        raise LabError(f"{self.name} is a full host: use run, read or write for {path}")

    def read(self, pattern: str) -> list[str]:
        script = f'shopt -s nullglob; for file in {pattern}; do cat "$file"; printf "\\0"; done'
        return self.run("bash", "-c", script, user="root").split("\0")[:-1]

    def write(self, path: str, text: str, mode: int = 0o644) -> None:
        self.run("install", "-Dm", f"{mode:o}", "/dev/stdin", path, user="root", stdin=text)

    def denials(self) -> list[str]:
        log = "".join(self.read("/var/log/audit/audit.log*"))
        denied = (it for it in log.split("\n") if 'apparmor="DENIED"' in it)
        return [f"{self.name}: {it}" for it in denied if not _HARMLESS.search(it)]

    def ssh(self, user: str = "oneadmin") -> list[str]:
        """Commands share a connection, because a login takes seconds."""
        program, *rest = super().ssh(user)
        sharing = ("-oControlMaster=auto", "-oControlPersist=300", f"-S{self._socket(user)}")
        return [program, *sharing, "-oConnectTimeout=120", *rest]

    def install(self) -> None:
        if self._disk.exists():
            return
        image = guests.folder(_IMAGE_SOURCE, *releases.build_arguments(self.debian, PACKAGES))
        if not image.exists():
            command = f"python -m lab.hostlab --debian {self.debian} prepare-full"
            raise NotBuilt(f"full hosts with Debian {self.debian} are not built: {command}")
        with (self._lab.folder / "san.raw").open("a") as san:
            san.truncate(SAN_BYTES)
        key = self._lab.ssh_directory / "id_ed25519"
        shutil.rmtree(self._seed, ignore_errors=True)
        run(SOURCE / "machine/install", image, self._disk, self._seed, f"{self.address}/24", key)

    def heal(self) -> None:
        self._disconnect()  # the connection may be that of another network namespace
        super().heal()

    def cut(self) -> None:
        self._disconnect()
        super().cut()

    def kill(self) -> None:
        self._disconnect()
        super().kill()

    def _power_on(self) -> None:
        (self._seed / "started").unlink(missing_ok=True)
        mac = f"02:11:%d0:00:{self._lab.settings.lan:02x}:{self._number:02x}"
        boot = (SOURCE / "machine/boot", self._disk, mac % 0, mac % 1)
        processes.start(self._pid_file, *boot, "kvm" if acceleration.has_nested_kvm() else "tcg")

    def _is_ready(self) -> bool:
        if not (self._seed / "started").exists() or not succeeds(*self.ssh("root"), "true"):
            return False
        if not (done := self._disk / "prepared").exists():
            # Imported here: the lab's other commands also run without oned.
            from oned.cli.programs.onehost.script import build_script  # noqa: PLC0415

            key = (self._lab.ssh_directory / "id_ed25519.pub").read_text().split()
            self.run("sh", "-s", user="root", stdin=build_script(" ".join(key[:2])))
            self.run(f"/shared/.machines/{self.name}/finish", user="root")
            done.touch()
        return super()._is_ready()

    def _socket(self, user: str) -> Path:
        name = hashlib.sha256(bytes(self._disk)).hexdigest()[:12]
        return Path(tempfile.gettempdir(), f"hostlab-{name}-{user}")

    def _disconnect(self) -> None:
        for user in ("root", "oneadmin"):
            succeeds("ssh", "-F", "none", f"-S{self._socket(user)}", "-Oexit", self.name)
