"""Implements ``facet.Cluster`` with Ceph's programs ``rbd``, ``rados`` and ``ceph``.

Images are named ``pool/image``, and snapshots ``pool/image@snapshot``.
"""

from __future__ import annotations

import errno
import json
import re
import time
from datetime import datetime
from typing import Any

from oned.agent.errors import Failed, Unavailable
from oned.agent.linux import extents, programs
from oned.agent.linux.programs import ProgramFailed
from oned.agent.protocol import Space
from oned.agent.protocol.disk_types.ceph import Ceph
from oned.agent.protocol.disks import MB, megabytes
from oned.agent.storage.ceph import libvirt_secrets
from oned.agent.storage.ceph.facet import Clusters
from oned.agent.system import Lock

_CONNECT_SECONDS = 10
_ANSWER_SECONDS = 60
"""Longer than the 30 seconds for which a change waits for a dead client's lock."""
_NO_ANSWER = re.compile(r"timed out|still has watchers|Resource temporarily unavailable")
_LOG_PREFIX = re.compile(r"\d{4}-\d\d-\d\dT\S+ \w+ +-?\d+ ")
# A missing pool, keyring or ceph.conf has the same error number as a missing image.
_NO_IMAGE = r"(error opening image \S+|delete error): \(2\)"


class Cluster:
    def __init__(self, ceph: Ceph, lock: Lock | None = None) -> None:
        self._ceph = ceph
        self._lock = lock
        options = {
            "id": ceph["user"],
            "conf": ceph["config"],
            "keyfile": ceph["key_file"],
            "mon_host": ",".join(ceph["monitors"]),
            "client_mount_timeout": str(_CONNECT_SECONDS),
            "rbd_default_data_pool": ceph["data_pool"],
            "rbd_default_clone_format": "2",  # needs no protected snapshots
        }
        self._options = {name: value for name, value in options.items() if value}

    async def space(self, pool: str) -> Space:
        """Return a pool's total, used and free space within its quota.

        If a data pool is configured, measure that.
        """
        pools = (await self._query("ceph", "df", "detail"))["pools"]
        stats = {it["name"]: it["stats"] for it in pools}
        data_pool = self._ceph["data_pool"] or pool
        if missing := {pool, data_pool} - stats.keys():
            raise Failed(f"Ceph has no pool {min(missing)}. See: ceph osd pool ls")
        used = stats[data_pool]["stored"]
        free = stats[data_pool]["max_avail"]
        if quota := stats[data_pool].get("quota_bytes"):
            free = max(0, min(free, quota - used))
        return Space(total_mb=(used + free) // MB, used_mb=used // MB, free_mb=free // MB)

    async def names(self, pool: str) -> list[str]:
        """Return the names of the images in a pool, without the pool's name."""
        return list(await self._query("rbd", "ls", pool))

    async def metadata(self, image: str) -> dict[str, str] | None:
        """Return an image's metadata, or None if the image is missing.

        Clones inherit the metadata.
        """
        try:
            return dict(await self._query("rbd", "image-meta", "list", image))
        except ProgramFailed as error:
            if re.search(_NO_IMAGE, str(error)):
                return None
            raise

    async def set_metadata(self, image: str, key: str, value: str) -> None:
        await self._rbd("image-meta", "set", image, key, value)

    async def remove_metadata(self, image: str, key: str) -> None:
        await self._rbd("image-meta", "remove", image, key, tolerated="no existing metadata key")

    async def clients(self, image: str) -> list[str]:
        """Return the addresses of the clients that have an image open, except ``rbd-mirror``.

        A dead client is listed for 30 more seconds.
        """
        watchers = [
            watcher["address"]
            for watcher in (await self._query("rbd", "status", image))["watchers"]
        ]
        mirrors = await self._mirror_daemons(image.partition("/")[0]) if watchers else ()
        return [address for address in watchers if address not in mirrors]

    async def _mirror_daemons(self, pool: str) -> set[str]:
        """Return the addresses of the pool's mirror daemons, which watch every mirrored image.

        Unlike guests, they also watch the object ``rbd_mirroring``.
        """
        try:
            output = await self._run("rados", f"--pool={pool}", "listwatchers", "rbd_mirroring")
        except ProgramFailed:  # The pool is not mirrored.
            return set()
        return set(re.findall(r"watcher=(\S+)", output))

    async def size_mb(self, image: str) -> int:
        return megabytes(await self._size_bytes(image))

    async def _size_bytes(self, image: str) -> int:
        return int((await self._query("rbd", "info", image))["size"])

    async def create(self, image: str, size_mb: int) -> None:
        await self._rbd("create", f"--size={size_mb}M", image)

    async def clone(self, snapshot: str, image: str) -> None:
        await self._rbd("clone", snapshot, image)

    async def grow(self, image: str, size_mb: int) -> None:
        if await self.size_mb(image) < size_mb:
            await self._rbd("resize", "--no-progress", f"--size={size_mb}M", image)

    async def rename(self, image: str, target: str) -> None:
        # It takes several writes, so it is never killed.
        command = ("snap", "rename") if "@" in image else ("rename",)
        await self._rbd(*command, image, target, seconds=None, outlives_agent=True)

    async def snapshots(self, image: str) -> list[str]:
        return [snapshot["name"] for snapshot in await self._query("rbd", "snap", "ls", image)]

    async def create_snapshot(self, snapshot: str) -> None:
        await self._rbd("snap", "create", "--no-progress", snapshot, tolerated="File exists")

    async def remove_snapshot(self, snapshot: str) -> None:
        try:
            await self._rbd("snap", "rm", "--no-progress", snapshot)
        except ProgramFailed as error:
            if "is protected" not in str(error):  # as OpenNebula leaves them
                raise
            await self._rbd("snap", "unprotect", snapshot)
            await self._rbd("snap", "rm", "--no-progress", snapshot)

    async def copy(self, source: str, image: str) -> None:
        """Create an independent, sparse copy of an image or a snapshot, without its metadata.

        ``rbd copy`` will not do: from a clone's snapshot, Ceph 16 silently leaves out the objects
        that only the parent has.
        """
        # The exact size: a GPT's second header must stay in the last sector.
        await self._rbd("create", f"--size={await self._size_bytes(source)}B", image)
        await self.upload(self.qemu_name(source), "raw", image)

    async def upload(self, path: str, disk_format: str, image: str) -> None:
        """Write a file's content into an empty image."""
        await self._convert("--target-is-zero", "-f", disk_format, path, self.qemu_name(image))

    async def children(self, snapshot: str) -> list[str]:
        """Return the clones that depend on a snapshot."""
        clones = await self._query("rbd", "children", snapshot)
        return [f"{it['pool']}/{it['image']}" for it in clones]

    async def flatten(self, image: str) -> None:
        """Make a clone independent of its parent. A guest may be writing."""
        await self._rbd("flatten", "--no-progress", image, seconds=None, tolerated="has no parent")

    async def overwrite(self, image: str, snapshot: str) -> None:
        """Give an image the content and size of another image's snapshot."""
        size = await self._size_bytes(snapshot)
        if await self._size_bytes(image) != size:
            options = ("--no-progress", "--allow-shrink", f"--size={size}B")
            await self._rbd("resize", *options, image, seconds=None)
        await self._convert("-f", "raw", self.qemu_name(snapshot), self.qemu_name(image))

    def qemu_name(self, image: str) -> str:
        """Return the file name under which QEMU's tools open an image or a snapshot."""
        words = (image, *(f"{name}={value}" for name, value in self._options.items()))
        return ":".join(("rbd", *(word.replace(":", r"\:") for word in words)))

    async def _convert(self, *arguments: str) -> None:
        """Run ``qemu-img convert`` into an existing RBD image."""
        convert = ("convert", "-n", "-W", "-t", "writeback", "-O", "raw")
        try:
            await programs.run("qemu-img", *convert, *arguments, lock=self._lock)
        except ProgramFailed as error:
            raise _explained(error) from error

    async def export(self, image: str, path: str) -> None:
        """Copy an image to a new raw file, with its holes."""
        await self._rbd("export", "--no-progress", image, path, seconds=None)

    async def back_up(self, snapshot: str, since: str, path: str) -> None:
        """Copy a snapshot to a new qcow2 file at ``path``.

        If ``since`` names an earlier snapshot, copy only the changes between the two.
        """
        source = self.qemu_name(snapshot)
        lock = self._lock
        assert lock is not None
        if since:
            await extents.copy(source, "raw", await self._changes(snapshot, since), path, lock)
        else:
            convert = ("convert", "-f", "raw", "-O", "qcow2")
            await programs.run("qemu-img", *convert, source, path, lock=lock)

    async def _changes(self, snapshot: str, since: str) -> list[tuple[int, int]]:
        """List offset and length of what was written or discarded between two snapshots."""
        command = ("diff", "--format=json", f"--from-snap={since}", snapshot)
        output = await self._run("rbd", *command, seconds=None)
        return [
            (extent["offset"], extent["length"]) for extent in json.loads(output.strip() or "[]")
        ]

    async def roll_back(self, snapshot: str) -> None:
        await self._rbd("snap", "rollback", "--no-progress", snapshot, seconds=None)

    async def remove(self, image: str) -> None:
        """Delete an image that has no snapshots, or finish its interrupted deletion.

        A missing image is ignored.

        Raises ``Unavailable`` while a client has the image open.
        """
        await self._rbd("rm", "--no-progress", image, seconds=None, tolerated=_NO_IMAGE)

    async def blocklist(self) -> dict[str, int]:
        """Return the seconds until each entry of the blocklist expires, by address."""
        entries = (await self._query("ceph", "osd", "dump"))["blocklist"]
        return {
            address: int(datetime.strptime(end, "%Y-%m-%dT%H:%M:%S.%f%z").timestamp() - time.time())
            for address, end in entries.items()
        }

    async def block(self, address: str, seconds: int) -> None:
        """Add an address to the blocklist for ``seconds``. An existing entry keeps its expiry."""
        await self._run("ceph", "osd", "blocklist", "add", address, str(seconds))

    async def unblock(self, address: str) -> None:
        """Remove an address from the blocklist."""
        await self._run("ceph", "osd", "blocklist", "rm", address)

    async def provide_secret(self) -> None:
        """Store the Ceph user's key as a libvirt secret.

        Do nothing if the datastore names no secret, or an administrator has defined that secret.
        """
        if self._ceph["secret"]:
            await libvirt_secrets.provide(self._ceph)

    async def _query(self, *command: str) -> Any:
        """Run a Ceph command, and return its output parsed as JSON."""
        try:
            return json.loads((await self._run(*command, "--format=json")).strip() or "{}")
        except ValueError:
            raise Failed(f"The output of {' '.join(command)} is not JSON") from None

    async def _rbd(self, *arguments: str, tolerated: str = "", **options: Any) -> None:
        """Run ``rbd``, and ignore an error that matches the regex ``tolerated``."""
        try:
            await self._run("rbd", *arguments, **options)
        except ProgramFailed as error:
            if not (tolerated and re.search(tolerated, str(error))):
                raise

    async def _run(self, program: str, *arguments: str, **options: Any) -> str:
        """Run a Ceph program with this cluster's settings and a default timeout; return its
        output.
        """
        settings = (f"--{name}={value}" for name, value in self._options.items())
        options = {"seconds": _ANSWER_SECONDS, "lock": self._lock, **options}
        programs.find(program, "ceph-common")
        try:
            return await programs.run(program, *settings, *arguments, **options)
        except ProgramFailed as error:
            raise _explained(error) from error


def facet() -> Clusters:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return Cluster


def _explained(error: ProgramFailed) -> Exception:
    """Return a clearer error for a Ceph program's failure: ``Unavailable`` if a retry may help."""
    text = _LOG_PREFIX.sub("", str(error))
    if error.status < 0 or error.status == errno.ETIMEDOUT or _NO_ANSWER.search(text):
        return Unavailable(f"Ceph is busy or does not answer: {text}")
    if error.status == errno.ESHUTDOWN or "transport endpoint shutdown" in text:
        return Failed("This host is on Ceph's blocklist. See: ceph osd blocklist ls")
    if re.search("Unknown (protocol|driver) 'rbd'|Unable to load block driver", text):
        install = programs.install_command("qemu-block-extra", "qemu-kvm-block-rbd")
        return Failed(f"QEMU lacks its RBD driver. Run on the host: {install}")
    if "EACCES" in text:
        text += ". Check the user's capabilities with: ceph auth get client.CEPH_USER"
    return ProgramFailed(text, error.status)
