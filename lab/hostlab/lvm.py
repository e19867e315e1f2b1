"""Volume groups on the disk that full hosts share."""

import json
import struct
from concurrent.futures import ThreadPoolExecutor

from lab.hostlab import full_hosts
from lab.hostlab.hosts import Host
from lab.hostlab.lab import Lab
from lab.processes import wait_until

STEPS = "lvm.md#Prepare the hosts"
EARLIER = b"\x5a"
"""What a former tenant has left in every byte of a new group."""
GROUPS_MAX = 4
_MB = 1 << 20
_HOLDER = "onezone.host="
_WITHOUT_NFS_RULE = "ln -sf /dev/null /etc/udev/rules.d/99-nfs.rules"
"""That rule tunes NFS mounts, but costs an emulated host a second for each activated volume."""
_READ = """
[ -e "/dev/$0" ] || { lvchange -qq -K -ay "$0" && trap 'lvchange -qq -an "$0"' EXIT; }
dd if="/dev/$0" of=/shared/lvm-read iflag=direct,skip_bytes,count_bytes bs=1M skip="$1" count="$2"
"""


class San:
    """Each group has a partition of ``group_mb``."""

    def __init__(self, lab: Lab, group_mb: int = 400) -> None:
        self._hosts, self._disk, self._group_mb = lab.hosts, lab.folder / "san.raw", group_mb
        self.lab = lab
        self.groups: list[str] = []

    def start(self) -> None:
        """Prepare the hosts as the manual says, and give them an empty disk."""
        sectors, first = self._group_mb * _MB // 512, _MB // 512
        entries = (
            struct.pack("<4xB3xII", 0x8E, first + number * sectors, sectors)
            for number in range(GROUPS_MAX)
        )
        self._write(0, bytes(446) + b"".join(entries) + b"\x55\xaa")
        for number in range(GROUPS_MAX):
            self._write(1 + number * self._group_mb, bytes(_MB))
        with ThreadPoolExecutor() as pool:
            list(pool.map(self._prepare, self._hosts))

    def add_group(self, name: str) -> None:
        """Create a group, or replace one that no guest uses with an empty one."""
        if name in self.groups:
            for host in self._hosts:
                self.drop_devices(host)
        else:
            self.groups.append(name)
        number = self.groups.index(name)
        self._write(start_mb := 1 + number * self._group_mb, bytes(_MB))
        self._write(start_mb + 1, EARLIER * _MB, self._group_mb - 1)
        self._hosts[0].run("vgcreate", name, f"{full_hosts.SAN}-part{number + 1}", user="root")

    def volumes(self) -> dict[str, dict[str, str]]:
        """The fields of ``lvs``, by names such as ``vg-one-100/lv-one-3-0``."""
        fields = "lv_full_name,lv_size,lv_tags,pool_lv,origin"
        options = ("--reportformat=json", "--units=m", "--nosuffix", f"-o{fields}")
        report = json.loads(self._hosts[0].run("lvs", *options, user="root"))["report"][0]
        return {it["lv_full_name"]: it for it in report["lv"]}

    def active(self, host: Host) -> list[str]:
        """The names of all devices of a host's device mapper."""
        return sorted(name.strip() for name in host.read("/sys/block/dm-*/dm/name"))

    def holder(self, volume: str) -> Host | None:
        found = self.volumes()
        if pool := found[volume]["pool_lv"]:
            volume = f"{volume.partition('/')[0]}/{pool}"
        tags = found[volume]["lv_tags"].split(",")
        return next((it for it in self._hosts if _HOLDER + it.name in tags), None)

    def read(self, volume: str, offset: int, length: int, host: Host | None = None) -> bytes:
        """Read whole sectors, by default on the volume's holder. No order may be changing it."""
        host = host or self.holder(volume) or self._hosts[0]
        host.run("sh", "-ec", _READ, volume, str(offset), str(length), user="root")
        return (self.lab.shared / "lvm-read").read_bytes()

    def drop_devices(self, host: Host) -> None:
        """As after a reboot, but faster. No guest may have one open."""
        host.run("sh", "-c", "udevadm settle; dmsetup remove_all", user="root")

    def _prepare(self, host: Host) -> None:
        host.run("sh", "-ec", _WITHOUT_NFS_RULE, user="root")
        full_hosts.follow(host, STEPS)
        # Open connections lack the new group.
        host.run("sh", "-c", "loginctl terminate-user oneadmin || true", user="root")

        def are_removed() -> bool:  # dmsetup skips a device that a daemon still has open
            self.drop_devices(host)
            return not self.active(host)

        wait_until(are_removed, f"removed: the mapped devices of {host.name}", 300)
        script = 'blockdev --rereadpt "$0"; udevadm settle'
        host.run("sh", "-ec", script, full_hosts.SAN, user="root")

    def _write(self, offset_mb: int, block: bytes, times: int = 1) -> None:
        with self._disk.open("r+b") as disk:
            disk.seek(offset_mb * _MB)
            disk.writelines(block for _ in range(times))
