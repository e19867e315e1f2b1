"""LVM, through ``sudo lvm`` and ``sudo dmsetup``. Data goes through the devices, as group disk."""

from __future__ import annotations

import glob
import json
import os
import re
import socket
from collections.abc import Collection
from contextlib import suppress

from oned.agent.errors import Failed, Unavailable
from oned.agent.linux import files, programs
from oned.agent.linux.programs import FileLock, ProgramFailed
from oned.agent.protocol import Space
from oned.agent.protocol.disk_types.lvm import ALLOW_SUDO, mapped_name
from oned.agent.protocol.disks import MB
from oned.agent.storage.lvm.facet import Groups, Lv
from oned.agent.storage.lvm.health import Health, crowded
from oned.agent.system import Lock

_ANSWER_SECONDS = 120
_SECTORS = MB // 512
_FIELDS = "lv_name,lv_attr,lv_size,lv_tags,pool_lv,origin"
_POOL_PARTS = ("", "-tpool", "_tdata", "_tmeta")
_METADATA_MB_MIN = 8
_METADATA_MB_MAX = 15_000
_NEW = ("--setactivationskip=y", "--activate=n", "--monitor=n")
"""No boot activates a volume, and dmeventd extends no pool: neither would ask other hosts."""
_ERRORS_AS_TEXT = "--config=log/report_command_log=0"
"""Since 2.03.26, LVM would put them into the report, instead of on standard error."""
_BEING_WRITTEN = re.compile(
    r"checksum|metadata (location|text)|Couldn't read volume group", re.IGNORECASE
)


class Group:
    def __init__(
        self, group: str, lock: Lock | None = None, group_lock: Lock | None = None
    ) -> None:
        self._group = group
        self._lock = lock
        self._group_lock = group_lock

    @property
    def host(self) -> str:
        return re.sub(r"[^\w.-]", "_", socket.gethostname(), flags=re.ASCII)

    async def space(self) -> Space | None:
        if (row := await self.fields("vg_size,vg_free")) is None:
            return None
        total = int(row["vg_size"]) // MB
        free = int(row["vg_free"]) // MB
        return Space(total_mb=total, used_mb=total - free, free_mb=free)

    async def health(self) -> Health:
        fields = ("vg_missing_pv_count", "vg_mda_size", "vg_mda_free", "lv_count")
        (row,) = await self._report("vgs", "vg", ",".join(fields), self._group)
        return Health(*(int(row[it]) for it in fields))

    async def fields(self, names: str, *options: str) -> dict[str, str] | None:
        """Return None if there is no such group. ``--select`` would also skip an unreadable one."""
        try:
            return (await self._report("vgs", "vg", names, *options, self._group))[0]
        except Failed as error:
            if f'Volume group "{self._group}" not found' in str(error):
                return None
            raise

    async def volumes(self) -> dict[str, Lv]:
        rows = await self._report("lvs", "lv", _FIELDS, self._group)
        devices = _device_names()
        return {it["lv_name"]: self._parse(it, devices) for it in rows}

    def _parse(self, row: dict[str, str], devices: Collection[str]) -> Lv:
        name, (kind, permission, _, _, state, is_open) = row["lv_name"], list(row["lv_attr"][:6])
        is_pool = kind == "t"
        return Lv(
            name=name,
            kind="pool" if is_pool else "thin" if row["pool_lv"] else "thick",
            size_mb=int(row["lv_size"]) // MB,
            tags=frozenset(filter(None, row["lv_tags"].split(","))),
            pool=row["pool_lv"],
            origin=row["origin"],
            is_read_only=permission == "r",
            is_active=bool(self._own_devices(name, devices)) if is_pool else state != "-",
            is_open=is_open == "o" and not is_pool,
        )

    async def create(self, name: str, size_mb: int, tags: Collection[str]) -> None:
        await self._create(name, tags, f"--size={size_mb}m", "--zero=n", "-Wn", self._group)

    async def create_pool(self, name: str, size_mb: int, tags: Collection[str]) -> None:
        sizes = (f"--size={size_mb}m", f"--poolmetadatasize={_metadata_mb(size_mb)}m")
        # With --zero, a block that a guest writes only in part shows nothing else.
        options = ("--type=thin-pool", "--zero=y", "--chunksize=64k", "--poolmetadataspare=n")
        await self._create(name, tags, *sizes, *options, self._group)

    async def create_thin(self, name: str, size_mb: int, pool: str, tags: Collection[str]) -> None:
        options = ("--type=thin", f"--virtualsize={size_mb}m", f"--thinpool={pool}")
        await self._create(name, tags, *options, self._group)

    async def create_snapshot(
        self, name: str, origin: str, pool: str, tags: Collection[str]
    ) -> None:
        options = [f"--thinpool={pool}"] if pool else []
        await self._create(name, tags, "--snapshot", "-prw", *options, self._path(origin))

    async def extend(self, name: str, size_mb: int) -> None:
        fields = "lv_metadata_size"
        (row,) = await self._report("lvs", "lv", fields, self._path(name))
        if row[fields] and int(row[fields]) < _metadata_mb(size_mb) * MB:
            size = f"--poolmetadatasize={_metadata_mb(size_mb)}m"
            await self._lvm("lvextend", size, self._path(name))
        await self._lvm("lvextend", f"--size={size_mb}m", self._path(name))

    async def rename(self, name: str, target: str) -> None:
        await self._lvm("lvrename", self._group, name, target)

    async def retag(self, name: str, add: Collection[str], remove: Collection[str]) -> None:
        options = (*(f"--addtag={it}" for it in add), *(f"--deltag={it}" for it in remove))
        await self._lvm("lvchange", *options, self._path(name))

    async def make_read_only(self, name: str) -> None:
        await self._lvm("lvchange", "--permission=r", self._path(name))

    async def skip_activation(self, name: str) -> None:
        await self._lvm("lvchange", "--setactivationskip=y", self._path(name))

    async def remove(self, name: str) -> None:
        await self._lvm("lvremove", "--yes", self._path(name))

    async def activate(self, name: str) -> None:
        await self._lvm("lvchange", "--activate=y", "-K", self._path(name))

    async def deactivate(self, names: Collection[str]) -> None:
        await self._lvm("lvchange", "--activate=n", *map(self._path, names))

    async def discard(self, name: str) -> None:
        own = self._own_devices(name, _device_names())
        for device in dict.fromkeys(user for it in own for user in _users(it)):
            if device not in own:
                await self._sudo("dmsetup", "remove", "--retry", device)
        # A pool writes its outdated metadata when it is removed.
        if (metadata := f"{self._mapped(name)}_tmeta") in own:
            await self._sudo("dmsetup", "wipe_table", "--force", "--nolockfs", metadata)
        for device in own:
            await self._sudo("dmsetup", "remove", "--retry", device)

    async def foreign_devices(self, name: str) -> list[str]:
        devices = _device_names()
        stand_in = self._stand_in(name)
        names = {kernel: mapped for mapped, kernel in devices.items()}
        holders = (
            os.path.basename(path)
            for own in devices.keys() & {self._mapped(name), stand_in}
            for path in glob.iglob(f"/sys/block/{devices[own]}/holders/*")
        )
        return sorted(
            f"/dev/mapper/{names[it]}" if it in names else f"/dev/{it}"
            for it in holders
            if names.get(it) != stand_in
        )

    async def link(self, name: str, path: str) -> None:
        await _link(path, self.device(name))

    async def is_linked(self, name: str, datastore: str) -> bool:
        def search(directory: str) -> bool:
            for path in glob.iglob(f"{glob.escape(directory)}/*/disk.*"):
                with suppress(OSError):
                    if os.readlink(path) == self.device(name):
                        return True
            return False

        return await files.in_thread(search, datastore)

    async def create_stand_in(self, name: str, size_mb: int, path: str) -> None:
        device = self._stand_in(name)
        # With this prefix, LVM does not look for a guest's own volume groups in it.
        options = (f"--uuid=LVM-{device}", f"--table=0 {size_mb * _SECTORS} error")
        await self._sudo("dmsetup", "create", device, *options)
        await _link(path, f"/dev/mapper/{device}")

    async def has_stand_in(self, name: str) -> bool:
        return self._stand_in(name) in _device_names()

    async def connect_stand_in(self, name: str, size_mb: int) -> None:
        table = f"--table=0 {size_mb * _SECTORS} linear {self.device(name)} 0"
        await self._sudo("dmsetup", "load", self._stand_in(name), table)
        await self._sudo("dmsetup", "resume", "--nolockfs", self._stand_in(name))

    async def remove_stand_in(self, name: str) -> None:
        await self._sudo("dmsetup", "remove", "--retry", self._stand_in(name))

    def device(self, name: str) -> str:
        return f"/dev/{self._path(name)}"

    async def sector_bytes(self, name: str) -> int:
        device = _device_names()[self._mapped(name)]
        with open(f"/sys/block/{device}/queue/logical_block_size") as file:  # noqa: ASYNC230
            return int(file.read())

    async def zero(self, name: str, from_mb: int, to_mb: int) -> None:
        if from_mb < to_mb:
            # In steps, since the kernel does not interrupt one.
            span = (f"--offset={from_mb}MiB", f"--length={to_mb - from_mb}MiB", "--step=256MiB")
            await self._copy("blkdiscard", "--zeroout", "--force", *span, self.device(name))
            await programs.run("sync", self.device(name), lock=self._lock)

    async def write(self, name: str, path: str, disk_format: str, *, is_zero: bool) -> None:
        options = ["-n", "-t", "none", "-O", "raw"]
        if is_zero:
            options.append("--target-is-zero")
        if path.startswith("/dev/"):  # Writes through a stand-in leave its page cache outdated.
            options += ["-T", "none"]
        await self._convert("-f", disk_format, *options, path, self.device(name))
        await programs.run("sync", self.device(name), lock=self._lock)

    async def read(self, name: str, path: str, disk_format: str) -> None:
        await self._convert("-f", "raw", "-T", "none", "-O", disk_format, self.device(name), path)

    async def _convert(self, *arguments: str) -> None:
        await self._copy("qemu-img", "convert", *arguments)

    async def _copy(self, *command: str) -> None:
        try:
            await programs.run(*command, lock=self._lock)
        except ProgramFailed as error:
            if re.search(r"/dev/\S+ Permission denied", str(error)):
                raise Failed(f"{error}. Run on the host: sudo usermod -aG disk oneadmin") from error
            raise

    async def _create(self, name: str, tags: Collection[str], *arguments: str) -> None:
        if (found := await self.health()).room <= 0:
            raise Failed(crowded(self._group, found))
        added = (f"--addtag={it}" for it in sorted(tags))
        await self._lvm("lvcreate", "--yes", f"--name={name}", *_NEW, *added, *arguments)

    async def _report(self, command: str, kind: str, *arguments: str) -> list[dict[str, str]]:
        options = (_ERRORS_AS_TEXT, "--reportformat=json", "--units=b", "--nosuffix", "--options")
        try:
            output = await self._sudo("lvm", command, *options, *arguments, is_query=True)
            return list(json.loads(output)["report"][0][kind])
        except ValueError:
            raise Failed(f"The output of {command} is not JSON") from None
        except Failed as error:
            if _BEING_WRITTEN.search(str(error)):
                raise Unavailable(f"Another host may be changing {self._group}: {error}") from error
            raise

    async def _lvm(self, command: str, *arguments: str) -> None:
        await self._sudo("lvm", command, "--config=activation/monitoring=0", *arguments)

    async def _sudo(self, program: str, *arguments: str, is_query: bool = False) -> str:
        command = ("sudo", "-n", programs.find(program), *arguments)
        try:
            if is_query:
                return await programs.run(*command, seconds=_ANSWER_SECONDS)
            # sudo passes on only the standard descriptors. It keeps the others while it waits.
            inner = self._group_lock or self._lock
            stdin = inner.descriptor if isinstance(inner, FileLock) else None
            return await programs.run(*command, lock=self._lock, stdin=stdin, outlives_agent=True)
        except ProgramFailed as error:
            is_denied = re.search(r"sudo: .*(password|not allowed)|not in the sudoers", str(error))
            advice = f". To allow it, run on the host: {ALLOW_SUDO}" if is_denied else ""
            raise Failed(f"{program} {arguments[0]} failed: {error}{advice}") from error

    def _path(self, name: str) -> str:
        return f"{self._group}/{name}"

    def _mapped(self, name: str) -> str:
        return mapped_name(self._path(name))

    def _own_devices(self, name: str, present: Collection[str]) -> list[str]:
        """The devices of a volume or pool that exist, each before those that it uses."""
        devices = (self._mapped(name) + suffix for suffix in _POOL_PARTS)
        return [it for it in devices if it in present]

    def _stand_in(self, name: str) -> str:
        return f"onezone.{self._group}.{name}".replace("-", "_")


def facet() -> Groups:
    return Group


def _metadata_mb(size_mb: int) -> int:
    """Twice LVM's own estimate of 64 bytes for each block, in steps that double."""
    return min(max(1 << (size_mb // 512).bit_length(), _METADATA_MB_MIN), _METADATA_MB_MAX)


def _device_names() -> dict[str, str]:
    """The kernel's names, such as dm-3, by those of the device mapper."""
    found = {}
    for path in glob.iglob("/sys/block/dm-*/dm/name"):
        with suppress(OSError), open(path) as file:
            found[file.read().strip()] = path.split("/")[3]
    return found


def _users(device: str) -> list[str]:
    """The devices that are built on this one, each before those that it uses."""
    names = _device_names()
    holders = os.listdir(f"/sys/block/{names[device]}/holders")
    direct = [name for name, kernel in names.items() if kernel in holders]
    return [each for name in direct for each in (*_users(name), name)]


async def _link(path: str, target: str) -> None:
    def replace(link: str) -> None:
        temporary = f"{link}.part-link"
        with suppress(FileNotFoundError):
            os.unlink(temporary)
        os.symlink(target, temporary)
        os.rename(temporary, link)

    await files.in_thread(replace, path)
