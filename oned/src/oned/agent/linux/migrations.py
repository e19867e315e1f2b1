"""Migrates domains and mirrors their disks, through virsh."""

from __future__ import annotations

import asyncio
import json
import os
import re
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from functools import partial
from glob import glob
from typing import Any
from urllib.parse import quote
from xml.etree import ElementTree as ET

from oned.agent import timeout_factors
from oned.agent.errors import Failed, Unavailable
from oned.agent.facets.migrations import ARRIVED, Drive, Migrations, Peer, Progress, Transfer
from oned.agent.findings import setup
from oned.agent.linux import apparmor, files, libvirt, migration_tunnel, programs, remote
from oned.agent.protocol import Location, layer_names, versions
from oned.agent.system import Lock

_VIRSH = ("virsh", "--quiet", "--connect=qemu:///system")
_KEEPALIVE = ("--keepalive-interval=3", "--keepalive-count=4")
"""The guest is paused while virsh waits for the target's last answer."""
_FLAGS = (
    *("--live", "--suspend", "--abort-on-error"),
    *("--auto-converge", "--auto-converge-initial=20", "--auto-converge-increment=20"),
    # libvirt recognises only some shared file systems. The target has checked that it is shared.
    "--unsafe",
)
_THEN_RENAME = 'from=$1 to=$2; shift 2; "$@" || exit; mv -T -- "$from" "$to" || true'
_STALE_PORT = "Failed to reserve port"
"""The target's libvirt keeps a ``--disks-port`` reserved after its migration has ended.

It refuses the next migration with that port before anything is sent, and only then releases it.
"""
_STDIN = "/proc/self/fd/0"
DEFINITION_BYTES_MAX = 1 << 20
"""A checkpoint has its domain's XML within so many bytes."""
_OLD_EMULATOR = "/usr/bin/qemu-kvm-one"
"""A link that only OpenNebula's package for hosts creates."""
_ANSWER_SECONDS = 20
_SYNCHRONOUS_WRITES_LIBVIRT = versions.LIVE_DISK_MOVE.libvirt
_EXIT_POLL_SECONDS = 0.005


class _Shell:
    """virsh on the target, started in advance: a login would add to the guest's downtime."""

    def __init__(self, host: str, process: asyncio.subprocess.Process) -> None:
        """Wrap ``process``, an interactive virsh that runs on the migration's target ``host`` by
        SSH.
        """
        self._host = host
        self._process = process

    async def has_arrived(self, uuid: str) -> bool:
        """Return True if the domain has fully arrived on the target, and is still paused."""
        return ARRIVED in await self.ask(f"domstate --reason {quote(uuid)}")

    async def resume(self, uuid: str) -> None:
        """Ask libvirt on the target host to resume a domain. A refusal is ignored."""
        await self.ask(f"resume {quote(uuid)}")

    async def ask(self, command: str) -> str:
        """Run a command in the remote virsh, and return its output or raise ``Unavailable``."""
        reader = self._process.stdout
        writer = self._process.stdin
        assert reader is not None
        assert writer is not None
        # virsh echoes its input, so only the output may contain the word.
        writer.write(f"{command}\necho AN''SWERED\n".encode())
        answer = asyncio.ensure_future(reader.readuntil(b"ANSWERED"))
        try:
            await asyncio.wait([answer], timeout=_peer_seconds())
            if not answer.done() or answer.exception():
                raise Unavailable(f"libvirt on {self._host} does not answer")
            return answer.result().decode(errors="replace")
        finally:
            answer.cancel()


class _Migrations:
    @asynccontextmanager
    async def connect(self, host: str) -> AsyncIterator[Peer]:
        """Start virsh on another host by SSH, and yield it once it answers."""
        command = ("env", "LC_ALL=C", "TERM=dumb", *_VIRSH)
        async with remote.session(host, *command) as process:
            shell = _Shell(host, process)
            try:
                await shell.ask("uri")
            except Unavailable:
                await remote.run(host, *command, "uri", seconds=_peer_seconds())  # raises the cause
                raise
            yield shell

    async def migrate(self, transfer: Transfer, lock: Lock) -> None:
        """Live-migrate a domain to ``transfer.host`` through SSH, and leave it paused there, or
        raise ``Failed``.

        The migration continues, and keeps ``lock``, even if the agent is killed. On success, the
        file ``transfer.marker`` is renamed to ``transfer.receipt``, and the source domain is gone
        or, rarely, still paused (``IN_TRANSIT``). After an error, the source domain may be running,
        paused or gone, and the target may have a paused copy.
        """
        if transfer.address and not await remote.is_remote(transfer.address):
            # The tunnel would forward to itself without end, if ssh does not check host keys.
            raise Failed(f"The MIGRATION_ADDRESS of {transfer.host} is an address of the source")
        # Not --p2p: the daemon would log in to the target, and root has no key for that.
        host = quote(transfer.host, safe=":")
        host = f"[{host}]" if ":" in host else host
        command = [*_VIRSH, *_KEEPALIVE, "migrate", "--domain", transfer.uuid, *_FLAGS]
        command.append(f"--desturi=qemu+ssh://{host}/system?no_tty=1")
        tunnel = await migration_tunnel.choose(transfer.host, _peer_seconds())
        command += tunnel.virsh_options(has_disks=bool(transfer.devices))
        if transfer.devices:
            extent = "inc" if await _shares_backing_files(transfer) else "all"
            command += [f"--copy-storage-{extent}", f"--migrate-disks={','.join(transfer.devices)}"]
            if await _can_write_synchronously(transfer.host):
                command.append("--copy-storage-synchronous-writes")
        xml = running = await _ask("dumpxml", transfer.uuid, "--migratable", "--security-info")
        if transfer.port or _OLD_EMULATOR in xml or names_layers(xml):
            xml = relocated(xml, {}, transfer.port)
        xml = await apparmor.name_backing_files(xml)  # This reads the files at their old paths.
        if transfer.directories:
            xml = relocated(xml, transfer.directories, 0)
        if xml != running:
            command.append(f"--xml={_STDIN}")
        script = tunnel.around(transfer.host, transfer.address)
        script += ["sh", "-c", _THEN_RENAME, "sh", transfer.marker, transfer.receipt]
        run = partial(programs.run, *script, *command, text=xml, lock=lock, outlives_agent=True)
        try:
            try:
                await run()
            except programs.ProgramFailed as error:
                if _STALE_PORT not in str(error):
                    raise
                await run()
        except programs.ProgramFailed as error:
            raise Failed(f"virsh migrate: {str(error).removeprefix('error: ')}") from error

    async def wait_until_exited(self, uuid: str) -> None:
        """Wait until the domain's QEMU process exits. If no such process is found, wait forever.

        This polls /proc, because libvirt notices up to 200 ms later, after QEMU has freed its
        memory.
        """
        argument = f"\0-uuid\0{uuid.lower()}\0".encode()
        paths = await asyncio.to_thread(
            lambda: [
                path for path in glob("/proc/[0-9]*/cmdline") if argument in _command_line(path)
            ]
        )
        while not paths or any(map(_command_line, paths)):  # noqa: ASYNC110
            await asyncio.sleep(_EXIT_POLL_SECONDS)

    async def progress(self, uuid: str) -> Progress | None:
        """Return the progress of a domain's job, such as a migration; None if it is missing or
        has no job.
        """
        try:
            stats = _numbers(await _ask("domjobinfo", uuid, "--rawstats"))
        except Failed as error:
            if uuid in (await libvirt.domains()).values():
                raise Unavailable(str(error)) from error
            return None
        part = "memory" if stats.get("memory_iteration") else "data"
        names = ("data_processed", f"{part}_remaining", f"{part}_total")
        sizes = (stats.get(name, 0) for name in names)
        rest = (stats.get(name, 0) for name in ("memory_iteration", "auto_converge_throttle"))
        return Progress(*sizes, *rest) if stats.get("type") else None

    async def abort(self, uuid: str) -> None:
        """Cut the connections that copy a migration's disks, and cancel it.

        The cut comes first: a cancelled copy waits for the guest's writes to reach the target, and
        QEMU may take no command meanwhile.
        """
        with suppress(Failed, Unavailable):
            await _close_disk_connections(uuid)
        await _ask("domjobabort", uuid)

    async def state(self, uuid: str) -> str:
        """Return a domain's state, such as ``running (booted)``, or raise ``Failed`` if it is
        gone.
        """
        return (await _ask("domstate", uuid, "--reason")).strip()

    async def create_blank(self, like: Location, path: str, disk_format: str, lock: Lock) -> None:
        """Create an empty disk at ``path`` with exactly the size of the disk ``like``, which may be
        in use.

        The call is safe to cancel.
        """
        info = ("qemu-img", "info", "--output=json", "-U", "-f", disk_format, like["path"])
        is_remote = await remote.is_remote(like["host"])
        output = await (remote.run(like["host"], *info) if is_remote else programs.run(*info))
        if not (size := _virtual_size(output)):
            raise Failed(f"qemu-img reports no size for {like['path']}")
        await programs.run("qemu-img", "create", "-f", disk_format, path, str(size), lock=lock)

    async def drives(self, uuid: str) -> dict[str, Drive]:
        """Return a domain's disks by device name. Raise ``Failed`` if there is no such domain."""
        by_device = {}
        domain = await _domain(uuid)
        for device, disk in _disks(domain).items():
            mirror = disk.find("mirror")
            source = disk.find("source")
            drive = Drive("" if source is None else source.get("file", ""))
            if mirror is not None:
                job = await block_job(uuid, device)
                done = job.get("cur", 0)
                total = job.get("end", 0)
                # A busy guest always leaves a remainder: writes that are not acknowledged yet.
                is_in_sync = mirror.get("ready") == "yes"
                drive = Drive(drive.path, Progress(done, total - done, total), is_in_sync)
            ends_first = apparmor.is_confined(domain) and apparmor.reopens_mirror(disk)
            by_device[device] = drive._replace(ends_first=ends_first)
        return by_device

    async def start_mirror(
        self,
        uuid: str,
        device: str,
        path: str,
        disk_format: str,
        lock: Lock,
        *,
        may_lag: bool = False,
    ) -> None:
        """Start to mirror a disk's top layer into an existing file.

        Once the mirror is in sync, the guest's writes wait for both files. A libvirt before 8.0
        lacks that mode, so this raises ``Failed`` unless the copy ``may_lag`` until its end.
        """
        options = [f"--format={disk_format}", "--reuse-external"]
        if setup.libvirt_version(await _ask("version", "--daemon")) >= _SYNCHRONOUS_WRITES_LIBVIRT:
            options.append("--synchronous-writes")
        elif not may_lag:
            raise Failed(versions.LIVE_DISK_MOVE.refusal)
        if _disks(await _domain(uuid))[device].find("backingStore/source") is not None:
            options.append("--shallow")
        await libvirt.change(
            "blockcopy", uuid, device, path, *options, lock=lock, outlives_agent=True
        )

    async def end_mirror(self, uuid: str, device: str, lock: Lock, *, pivot: bool) -> None:
        """End a disk's mirror job.

        With ``pivot``, the guest switches to the copy; otherwise it keeps the original.
        """
        ending = "--pivot" if pivot else "--abort"
        await libvirt.change("blockjob", uuid, device, ending, lock=lock, outlives_agent=True)

    async def renew_access(self, uuid: str, lock: Lock) -> None:
        """Update a domain's AppArmor profile, if it has one, after the paths of its disks have
        changed.
        """
        await apparmor.renew_profile(await _domain(uuid), lock)

    async def relocate_checkpoint(self, path: str, former: str, port: int, lock: Lock) -> None:
        """Edit the domain XML in a checkpoint that was moved from the directory ``former``.

        Paths in ``former`` get the checkpoint's present directory, and the console gets ``port``
        unless that is 0.
        """
        await drop_missing_emulator(path)
        xml = await _ask("save-image-dumpxml", path, "--security-info")
        xml = relocated(xml, {former: os.path.dirname(path)}, port)
        await libvirt.change(
            "save-image-define", path, _STDIN, text=xml, lock=lock, outlives_agent=True
        )


def facet() -> Migrations:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Migrations()


async def block_job(uuid: str, device: str) -> dict[str, int]:
    """Return the counters of a disk's block job, such as ``cur`` and ``end``; {} without a job."""
    return _numbers(await _ask("blockjob", uuid, device, "--raw"))


async def drop_missing_emulator(checkpoint: str) -> None:
    """Blank OpenNebula's ``<emulator>`` in a checkpoint file, if this host lacks that program.

    libvirt reads no checkpoint whose emulator is missing.
    """
    element = f"<emulator>{_OLD_EMULATOR}</emulator>".encode()

    def blank(path: str) -> None:
        """Overwrite the ``<emulator>`` element in the file with spaces, if it is there."""
        with open(path, "rb") as file:
            head = file.read(DEFINITION_BYTES_MAX)
        start = head.find(b"<domain ")
        at = head.find(element, start, head.find(b"\0", start))
        if min(start, at) >= 0:
            with open(path, "r+b", buffering=0) as file:
                os.pwrite(file.fileno(), b" " * len(element), at)
                os.fsync(file.fileno())

    if not await files.exists(_OLD_EMULATOR):
        await files.in_thread(blank, checkpoint)


def names_layers(xml: str) -> bool:
    """Return True if a domain's XML names a disk by an OpenNebula layer, like ``disk.0.snap/3``.

    Such XML must go through ``relocated`` before another QEMU uses it.
    """
    return ".snap/" in xml and layer_names.replace_layers(ET.fromstring(xml))  # noqa: S314


def relocated(xml: str, directories: Mapping[str, str], port: int) -> str:
    """Return a domain's XML with its files in new directories, and its console on ``port`` unless
    that is 0.

    ``directories`` maps old directories to new ones. The path of a layer is replaced by that of its
    disk, and an ``<emulator>`` that names OpenNebula's QEMU link is removed.
    """
    domain = ET.fromstring(xml)  # noqa: S314
    layer_names.replace_layers(domain)
    for devices in domain.iterfind("devices"):  # Without an emulator, libvirt takes its default.
        devices[:] = [it for it in devices if (it.tag, it.text) != ("emulator", _OLD_EMULATOR)]
    # OpenNebula writes some paths with a double slash.
    directories = {os.path.normpath(old): new for old, new in directories.items()}

    def moved(path: str) -> str:
        """Return a file's path in its new directory, if its directory has moved."""
        directory, name = os.path.split(path)
        return os.path.join(directories.get(os.path.normpath(directory), directory), name)

    for source in domain.iterfind("devices/disk/source[@file]"):
        source.set("file", moved(source.attrib["file"]))
    for tag in ("nvram", "kernel", "initrd"):
        for file in domain.iterfind(f"os/{tag}"):
            file.text = moved(file.text or "")
    for graphics in domain.iterfind("devices/graphics") if port else ():
        graphics.set("port", str(port))
    return ET.tostring(domain, encoding="unicode")


def _peer_seconds() -> float:
    """Return the timeout for an answer from libvirt on the target host."""
    return _ANSWER_SECONDS * timeout_factors.FACTORS["libvirt"]


async def _ask(*arguments: str) -> str:
    """Run a virsh command with a timeout, and return its output."""
    return await libvirt.change(*arguments, seconds=_ANSWER_SECONDS)


async def _shares_backing_files(transfer: Transfer) -> bool:
    """Return True if some disks to copy are thin, and the target has the backing file of each.

    Only their top layers must then be sent. The running domain decides, not the zone's database.
    """
    if not transfer.bases:
        return False
    disks = _disks(await _domain(transfer.uuid))
    backing = {
        device: source.get("file")
        for device, disk in disks.items()
        for source in disk.iterfind("backingStore/source")
        if device in transfer.devices
    }
    return backing == transfer.bases


async def _can_write_synchronously(target: str) -> bool:
    """Return True if libvirt here and on ``target`` can make a guest's writes wait for both hosts.

    That slows the guest to the speed of the link, so it cannot outrun the copy of its disks.
    """
    here = await _ask("version", "--daemon")
    command = ("env", "LC_ALL=C", *_VIRSH, "version", "--daemon")
    there = await remote.run(target, *command, seconds=_peer_seconds())
    return min(map(setup.libvirt_version, (here, there))) >= _SYNCHRONOUS_WRITES_LIBVIRT


async def _close_disk_connections(uuid: str) -> None:
    """Have QEMU cut the connections over which a migration copies disks.

    If the target is silent, QEMU would otherwise wait until TCP gives up.
    """

    async def monitor(command: str, **arguments: object) -> Any:
        """Send a QMP command, and return its result, or [] if QEMU refuses it."""
        request = json.dumps({"execute": command, "arguments": arguments})
        return json.loads(await _ask("qemu-monitor-command", uuid, request)).get("return", [])

    connections = await monitor("query-yank")
    if copies := [it for it in connections if it.get("node-name", "").startswith("migration-")]:
        await monitor("yank", instances=copies)


async def _domain(uuid: str) -> ET.Element:
    """Return the domain's current XML."""
    return ET.fromstring(await _ask("dumpxml", uuid))  # noqa: S314


def _disks(domain: ET.Element) -> dict[str, ET.Element]:
    """Return a domain's ``<disk>`` elements by target device, such as ``vda``."""
    disks = domain.iterfind("devices/disk")
    return {target.attrib["dev"]: disk for disk in disks for target in disk.iterfind("target")}


def _numbers(output: str) -> dict[str, int]:
    """Parse each ``name: 123`` and ``name=123`` in virsh's output."""
    return {name: int(value) for name, value in re.findall(r"(\w+)[:=] *(\d+)", output)}


def _virtual_size(info: str) -> int:
    """Return the size in bytes from the JSON of ``qemu-img info``, or 0 if it has none."""
    with suppress(ValueError, KeyError):
        return int(json.loads(info)["virtual-size"])
    return 0


def _command_line(path: str) -> bytes:
    """Read a /proc/PID/cmdline file. Return b"" if it is unreadable or the process is exiting."""
    with suppress(FileNotFoundError, ProcessLookupError, PermissionError), open(path, "rb") as file:
        return file.read()
    return b""
