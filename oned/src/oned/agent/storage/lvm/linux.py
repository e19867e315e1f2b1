"""Implements ``facet.Group`` with ``sudo lvm`` and ``sudo dmsetup``.

Data is copied without sudo, as a member of the Unix group ``disk``.
"""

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
"""The options that keep boots from activating a new volume, and dmeventd from extending a pool.

Neither would coordinate with other hosts.
"""
_ERRORS_AS_TEXT = "--config=log/report_command_log=0"
"""Keeps errors on standard error. Since 2.03.26, LVM would put them into the report."""
_BEING_WRITTEN = re.compile(
    r"checksum|metadata (location|text)|Couldn't read volume group", re.IGNORECASE
)


class Group:
    def __init__(
        self, group: str, lock: Lock | None = None, group_lock: Lock | None = None
    ) -> None:
        """Use the volume group ``group``. Programs that change it inherit both locks."""
        self._group = group
        self._lock = lock
        self._group_lock = group_lock

    @property
    def host(self) -> str:
        """This host's name, as it may appear in a tag."""
        return re.sub(r"[^\w.-]", "_", socket.gethostname(), flags=re.ASCII)

    async def space(self) -> Space | None:
        """Return the volume group's space, or None if this host has no such group."""
        if (row := await self.fields("vg_size,vg_free")) is None:
            return None
        total = int(row["vg_size"]) // MB
        free = int(row["vg_free"]) // MB
        return Space(total_mb=total, used_mb=total - free, free_mb=free)

    async def health(self) -> Health:
        """Return the group's missing disks and metadata usage; raise ``Failed`` if it is absent."""
        fields = ("vg_missing_pv_count", "vg_mda_size", "vg_mda_free", "lv_count")
        (row,) = await self._report("vgs", "vg", ",".join(fields), self._group)
        return Health(*(int(row[it]) for it in fields))

    async def fields(self, names: str, *options: str) -> dict[str, str] | None:
        """Run ``vgs`` with ``options``, and return the group's values by field name, or None if the
        group is absent.

        ``names`` is a comma-separated list of fields. ``--select`` is not used, because it would
        also skip an unreadable group.
        """
        try:
            return (await self._report("vgs", "vg", names, *options, self._group))[0]
        except Failed as error:
            if f'Volume group "{self._group}" not found' in str(error):
                return None
            raise

    async def volumes(self) -> dict[str, Lv]:
        """Return the group's volumes by name. Raise ``Failed`` if this host has no such group."""
        rows = await self._report("lvs", "lv", _FIELDS, self._group)
        devices = _device_names()
        return {it["lv_name"]: self._parse(it, devices) for it in rows}

    def _parse(self, row: dict[str, str], devices: Collection[str]) -> Lv:
        """Convert a row of ``lvs`` to an ``Lv``. ``devices`` are the host's device-mapper names."""
        name = row["lv_name"]
        kind, permission, _, _, state, is_open = list(row["lv_attr"][:6])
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
        """Create an inactive thick volume.

        It is not zeroed, so it may contain the data of deleted volumes.
        """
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
        """Create the writable thin volume ``name`` as a snapshot of ``origin``.

        If ``origin`` is thin, pass "" as ``pool``. If it is thick, it becomes the external origin
        of a snapshot in ``pool``. It must then be read-only and, for its first snapshot, inactive
        on this host.
        """
        options = [f"--thinpool={pool}"] if pool else []
        await self._create(name, tags, "--snapshot", "-prw", *options, self._path(origin))

    async def extend(self, name: str, size_mb: int) -> None:
        """Grow a volume or pool to ``size_mb``, which must exceed its present size.

        The new part of a thick volume is not zeroed, so it may contain the data of deleted volumes.
        """
        fields = "lv_metadata_size"
        (row,) = await self._report("lvs", "lv", fields, self._path(name))
        if row[fields] and int(row[fields]) < _metadata_mb(size_mb) * MB:
            size = f"--poolmetadatasize={_metadata_mb(size_mb)}m"
            await self._lvm("lvextend", size, self._path(name))
        await self._lvm("lvextend", f"--size={size_mb}m", self._path(name))

    async def rename(self, name: str, target: str) -> None:
        await self._lvm("lvrename", self._group, name, target)

    async def retag(self, name: str, add: Collection[str], remove: Collection[str]) -> None:
        options = (*(f"--addtag={tag}" for tag in add), *(f"--deltag={tag}" for tag in remove))
        await self._lvm("lvchange", *options, self._path(name))

    async def make_read_only(self, name: str) -> None:
        await self._lvm("lvchange", "--permission=r", self._path(name))

    async def skip_activation(self, name: str) -> None:
        """Set LVM's activation skip flag on a volume or pool, so that no host activates it at
        boot.
        """
        await self._lvm("lvchange", "--setactivationskip=y", self._path(name))

    async def remove(self, name: str) -> None:
        """Delete a volume, which must not be open on this host.

        If it is a thin pool or an external origin, the thin volumes that depend on it are deleted
        too.
        """
        await self._lvm("lvremove", "--yes", self._path(name))

    async def activate(self, name: str) -> None:
        await self._lvm("lvchange", "--activate=y", "-K", self._path(name))

    async def deactivate(self, names: Collection[str]) -> None:
        await self._lvm("lvchange", "--activate=n", *map(self._path, names))

    async def discard(self, name: str) -> None:
        """Remove this host's stale devices for a thick volume, or for a pool and its volumes.

        The volume itself may be gone. Nothing is written to the shared disk. Raises ``Failed`` if a
        device is open.
        """
        own = self._own_devices(name, _device_names())
        for device in dict.fromkeys(user for part in own for user in _users(part)):
            if device not in own:
                await self._sudo("dmsetup", "remove", "--retry", device)
        # A pool writes its outdated metadata when it is removed.
        if (metadata := f"{self._mapped(name)}_tmeta") in own:
            await self._sudo("dmsetup", "wipe_table", "--force", "--nolockfs", metadata)
        for device in own:
            await self._sudo("dmsetup", "remove", "--retry", device)

    async def foreign_devices(self, name: str) -> list[str]:
        """Return the devices that other software has built on a volume or on its stand-in."""
        devices = _device_names()
        stand_in = self._stand_in(name)
        names = {kernel: mapped for mapped, kernel in devices.items()}
        holders = (
            os.path.basename(path)
            for own in devices.keys() & {self._mapped(name), stand_in}
            for path in glob.iglob(f"/sys/block/{devices[own]}/holders/*")
        )
        return sorted(
            f"/dev/mapper/{names[holder]}" if holder in names else f"/dev/{holder}"
            for holder in holders
            if names.get(holder) != stand_in
        )

    async def link(self, name: str, path: str) -> None:
        """Make ``path`` a symbolic link to the volume's device, which need not exist yet."""
        await _link(path, self.device(name))

    async def is_linked(self, name: str, datastore: str) -> bool:
        """Return True if any VM directory in the directory ``datastore`` links to the volume."""

        def search(directory: str) -> bool:
            """Return True if any ``*/disk.*`` in the directory is a link to the volume."""
            for path in glob.iglob(f"{glob.escape(directory)}/*/disk.*"):
                with suppress(OSError):
                    if os.readlink(path) == self.device(name):
                        return True
            return False

        return await files.in_thread(search, datastore)

    async def create_stand_in(self, name: str, size_mb: int, path: str) -> None:
        """Create a volume's stand-in, on which all I/O fails at first, and link ``path`` to it."""
        device = self._stand_in(name)
        # With this prefix, LVM does not look for a guest's own volume groups in it.
        options = (f"--uuid=LVM-{device}", f"--table=0 {size_mb * _SECTORS} error")
        await self._sudo("dmsetup", "create", device, *options)
        await _link(path, f"/dev/mapper/{device}")

    async def has_stand_in(self, name: str) -> bool:
        return self._stand_in(name) in _device_names()

    async def connect_stand_in(self, name: str, size_mb: int) -> None:
        """Map a stand-in to its active volume, with this size. It then keeps the volume open."""
        table = f"--table=0 {size_mb * _SECTORS} linear {self.device(name)} 0"
        await self._sudo("dmsetup", "load", self._stand_in(name), table)
        await self._sudo("dmsetup", "resume", "--nolockfs", self._stand_in(name))

    async def remove_stand_in(self, name: str) -> None:
        await self._sudo("dmsetup", "remove", "--retry", self._stand_in(name))

    def device(self, name: str) -> str:
        """Return the path under which programs open an active volume."""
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
        """Copy the disk file or block device at ``path`` to the start of the active volume
        ``name``.

        ``is_zero`` promises that the volume already reads as zeroes, so that zeroes need not be
        written.
        """
        options = ["-n", "-t", "none", "-O", "raw"]
        if is_zero:
            options.append("--target-is-zero")
        if path.startswith("/dev/"):  # Writes through a stand-in leave its page cache outdated.
            options += ["-T", "none"]
        await self._convert("-f", disk_format, *options, path, self.device(name))
        await programs.run("sync", self.device(name), lock=self._lock)

    async def read(self, name: str, path: str, disk_format: str) -> None:
        """Copy a volume to a new sparse file."""
        await self._convert("-f", "raw", "-T", "none", "-O", disk_format, self.device(name), path)

    async def _convert(self, *arguments: str) -> None:
        """Run ``qemu-img convert``."""
        await self._copy("qemu-img", "convert", *arguments)

    async def _copy(self, *command: str) -> None:
        """Run a command on a volume's data. If access is denied, add the fix to the error."""
        try:
            await programs.run(*command, lock=self._lock)
        except ProgramFailed as error:
            if re.search(r"/dev/\S+ Permission denied", str(error)):
                raise Failed(f"{error}. Run on the host: sudo usermod -aG disk oneadmin") from error
            raise

    async def _create(self, name: str, tags: Collection[str], *arguments: str) -> None:
        """Run lvcreate for an inactive volume. Raise ``Failed`` if the group's metadata is full."""
        if (health := await self.health()).room <= 0:
            raise Failed(crowded(self._group, health))
        added = (f"--addtag={it}" for it in sorted(tags))
        await self._lvm("lvcreate", "--yes", f"--name={name}", *_NEW, *added, *arguments)

    async def _report(self, command: str, kind: str, *arguments: str) -> list[dict[str, str]]:
        """Run ``lvs`` or ``vgs``, and return the rows under the JSON key ``kind``.

        The first argument lists the fields. Raises ``Unavailable`` if another host seems to be
        writing the metadata.
        """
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
        """Run an LVM command that makes a change, with sudo and without dmeventd's monitoring."""
        await self._sudo("lvm", command, "--config=activation/monitoring=0", *arguments)

    async def _sudo(self, program: str, *arguments: str, is_query: bool = False) -> str:
        """Run a program with sudo, and return its output or raise ``Failed``.

        A query has a timeout. Any other command inherits the locks, and is never killed.
        """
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
        """Return a volume's name in the form ``group/name``."""
        return f"{self._group}/{name}"

    def _mapped(self, name: str) -> str:
        """Return a volume's device-mapper name."""
        return mapped_name(self._path(name))

    def _own_devices(self, name: str, present: Collection[str]) -> list[str]:
        """Return the device-mapper names in ``present`` that belong to the volume or pool ``name``.

        They are in an order in which they can be removed: a pool comes before its data and metadata
        devices.
        """
        devices = (self._mapped(name) + suffix for suffix in _POOL_PARTS)
        return [it for it in devices if it in present]

    def _stand_in(self, name: str) -> str:
        """Return the device-mapper name of a volume's stand-in."""
        return f"onezone.{self._group}.{name}".replace("-", "_")


def facet() -> Groups:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return Group


def _metadata_mb(size_mb: int) -> int:
    """Return the metadata size for a thin pool of ``size_mb``.

    It is the smallest power of two that exceeds twice LVM's own estimate of 64 bytes for each
    block, within fixed limits.
    """
    return min(max(1 << (size_mb // 512).bit_length(), _METADATA_MB_MIN), _METADATA_MB_MAX)


def _device_names() -> dict[str, str]:
    """Return the kernel's name, such as dm-3, for each device-mapper name on this host."""
    names = {}
    for path in glob.iglob("/sys/block/dm-*/dm/name"):
        with suppress(OSError), open(path) as file:
            names[file.read().strip()] = path.split("/")[3]
    return names


def _users(device: str) -> list[str]:
    """Return all device-mapper devices built on this one, each before those that it uses."""
    names = _device_names()
    holders = os.listdir(f"/sys/block/{names[device]}/holders")
    direct = [name for name, kernel in names.items() if kernel in holders]
    return [user for name in direct for user in (*_users(name), name)]


async def _link(path: str, target: str) -> None:
    """Make ``path`` a symbolic link to ``target``, atomically replacing what is there."""

    def replace(link: str) -> None:
        """Create the link under a temporary name, and rename it to ``link``."""
        temporary = f"{link}.part-link"
        with suppress(FileNotFoundError):
            os.unlink(temporary)
        os.symlink(target, temporary)
        os.rename(temporary, link)

    await files.in_thread(replace, path)
