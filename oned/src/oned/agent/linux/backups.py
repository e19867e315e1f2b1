"""Backs up disks: through libvirt's backup job while a guest runs, and otherwise with qemu-img."""

from __future__ import annotations

import asyncio
import json
import re
import tempfile
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any
from xml.etree import ElementTree as ET

from oned.agent.errors import Failed, Unavailable
from oned.agent.facets.backups import DiskBackups, DiskFile
from oned.agent.facets.migrations import Progress
from oned.agent.linux import disk_files, extents, libvirt, programs
from oned.agent.protocol import Location, versions
from oned.agent.system import Lock

_ANSWER_SECONDS = 20
_ABORT_POLLS = 300
_ABORT_POLL_SECONDS = 0.2
_STDIN = "/proc/self/fd/0"
_TOO_OLD = "incremental backup is not supported yet"
"""libvirt before 7.2 says so of a full backup too."""
# virDomainJobType and virDomainJobOperation
_NO_JOB = "0"
_COMPLETED = "3"
_BACKUP = "9"


class _Backups:
    async def checkpoints(self, file: DiskFile) -> dict[str, bool] | None:
        """Return a map from the name of each checkpoint in ``file`` to whether it is valid.

        Return None if the file's format does not support checkpoints.
        """
        details = (await disk_files.image_info(file.path, file.format)).get("format-specific", {})
        if details.get("data", {}).get("compat") != "1.1":
            return None
        if file.uuid:  # QEMU writes its bitmaps only when it closes the file.
            return {
                bitmap["name"]: bitmap["recording"] and not bitmap.get("inconsistent")
                for bitmap in (await _node(file)).get("dirty-bitmaps", ())
                if bitmap["persistent"]
            }
        return {
            bitmap["name"]: bitmap["flags"] == ["auto"]
            for bitmap in details["data"].get("bitmaps", ())
        }

    async def add_checkpoint(self, path: str, name: str, lock: Lock) -> None:
        await disk_files.edit(lock, "bitmap", "--add", "-f", "qcow2", path, name)

    async def remove_checkpoint(self, file: DiskFile, name: str, lock: Lock) -> None:
        if file.uuid:
            node = (await _node(file))["node-name"]
            await _monitor(file.uuid, "block-dirty-bitmap-remove", node=node, name=name)
        else:
            await disk_files.edit(lock, "bitmap", "--remove", "-f", "qcow2", file.path, name)

    async def export(
        self, disk: Location, disk_format: str, since: str, path: str, lock: Lock
    ) -> None:
        """Copy a disk that no guest has open to a new qcow2 file at ``path``.

        If ``since`` names a checkpoint, copy only the changes after it.
        """
        source = disk["path"]
        if not since:
            await _convert(lock, "-f", disk_format, "-O", "qcow2", source, path)
            return
        changed = await extents.dirty(source, since, lock)
        await extents.copy(source, disk_format, changed, path, lock)

    async def start_job(
        self, copies: Mapping[DiskFile, str], since: str, checkpoint: str, lock: Lock
    ) -> None:
        """Start a backup job that copies a running domain's disks as they are now.

        ``copies`` maps each disk to the path of the qcow2 file to create. If ``since`` names a
        checkpoint, only the changes after it are copied. A new checkpoint is added unless
        ``checkpoint`` is empty.
        """
        backup = ET.Element("domainbackup", mode="push")
        (uuid,) = {file.uuid for file in copies}
        if since:
            ET.SubElement(backup, "incremental").text = since
            known = _checkpoint_xml(since, list(copies))
            await _change(lock, "checkpoint-create", uuid, _STDIN, "--redefine", text=known)
        disks = ET.SubElement(backup, "disks")
        for file, path in copies.items():
            size = str((await disk_files.image_info(file.path, file.format))["virtual-size"])
            await programs.run("qemu-img", "create", "-f", "qcow2", path, size, lock=lock)
            disk = ET.SubElement(disks, "disk", name=file.device, backup="yes", type="file")
            ET.SubElement(disk, "driver", type="qcow2")
            ET.SubElement(disk, "target", file=path)
        arguments = ["backup-begin", uuid, "--reuse-external", f"--backupxml={_STDIN}"]
        with tempfile.NamedTemporaryFile("w") as second:
            if checkpoint:
                print(_checkpoint_xml(checkpoint, list(copies)), file=second, flush=True)
                arguments.append(f"--checkpointxml={second.name}")
            try:
                await _change(lock, *arguments, text=ET.tostring(backup, encoding="unicode"))
            except Failed as error:
                if _TOO_OLD not in str(error):
                    raise
                needed = versions.LIVE_INCREMENT if since or checkpoint else versions.LIVE_CAPTURE
                raise Failed(needed.refusal) from error

    async def job(self, uuid: str) -> Progress | None:
        """Return the progress of a domain's backup job, or None once it has succeeded.

        Raises ``Failed`` if it has failed or was aborted.
        """
        stats = await _job_stats(uuid)
        if stats["type"] != _NO_JOB:
            done, total = (int(stats.get(f"disk_{key}", 0)) for key in ("processed", "total"))
            return Progress(done, total - done, total)
        stats = await _job_stats(uuid, "--completed", "--keep-completed")
        if (stats["type"], stats.get("operation")) != (_COMPLETED, _BACKUP):
            raise Failed(f"The copy has failed: {stats.get('errmsg', 'it was aborted')}")
        return None

    async def end_job(self, uuid: str, lock: Lock) -> None:
        """Abort a domain's backup job if it runs, and drop libvirt's metadata of checkpoints.

        The files keep their checkpoints.
        """
        for _ in range(_ABORT_POLLS):
            stats = await _job_stats(uuid)
            if stats["type"] == _NO_JOB or stats.get("operation") != _BACKUP:
                break
            with suppress(Failed):  # It may have just ended.
                await _change(lock, "domjobabort", uuid)
            await asyncio.sleep(_ABORT_POLL_SECONDS)
        else:
            raise Unavailable("QEMU does not end its backup job")
        # With checkpoints, libvirt refuses some snapshots and block jobs.
        for name in (await _ask("checkpoint-list", uuid, "--name")).split():
            await _change(lock, "checkpoint-delete", uuid, name, "--metadata")

    async def pause(self, uuid: str, lock: Lock) -> None:
        """Stop the guest's CPUs."""
        await _change(lock, "suspend", uuid)

    async def flatten(self, chain: Sequence[str], path: str, disk_format: str, lock: Lock) -> None:
        """Create a standalone disk from a full copy and the changes that follow it."""
        await _convert(lock, "-O", disk_format, _layered(chain), path)

    async def overwrite(
        self, chain: Sequence[str], disk: Location, disk_format: str, lock: Lock
    ) -> None:
        """Write a chain's content, zeros included, over an existing disk.

        The disk may be anything large enough that QEMU can open.
        """
        options = ("-n", "-t", "writeback", "-O", disk_format)
        await _convert(lock, *options, _layered(chain), disk["path"])


def facet() -> DiskBackups:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Backups()


def _layered(chain: Sequence[str]) -> str:
    """Return a ``json:`` file name for QEMU that opens each file on top of the one before it.

    The headers name no backing file, or in OpenNebula's backups one that is gone.
    """
    top: object = None
    for path in chain:
        top = {"driver": "qcow2", "file": {"driver": "file", "filename": path}, "backing": top}
    return f"json:{json.dumps(top, separators=(',', ':'))}"


def _checkpoint_xml(name: str, disks: Sequence[DiskFile]) -> str:
    checkpoint = ET.Element("domaincheckpoint")
    ET.SubElement(checkpoint, "name").text = name
    ET.SubElement(checkpoint, "creationTime").text = str(int(time.time()))
    listed = ET.SubElement(checkpoint, "disks")
    for disk in disks:
        ET.SubElement(listed, "disk", name=disk.device, checkpoint="bitmap", bitmap=name)
    return ET.tostring(checkpoint, encoding="unicode")


async def _node(file: DiskFile) -> Any:
    """Return QEMU's block node for the top layer of a running guest's disk, or raise ``Failed``.

    QEMU is asked directly, because libvirt cannot list or remove arbitrary bitmaps.
    """
    domain = ET.fromstring(await _ask("dumpxml", file.uuid))  # noqa: S314
    source = domain.find(f"devices/disk/target[@dev='{file.device}']/../source")
    name = "" if source is None else f"libvirt-{source.get('index')}-format"
    for node in await _monitor(file.uuid, "query-named-block-nodes", flat=True):
        if node["node-name"] == name:
            return node
    raise Failed(f"The domain has no disk {file.device}")


async def _monitor(uuid: str, command: str, **arguments: object) -> Any:
    """Send a QMP command to a domain's QEMU, and return its result or raise ``Failed``."""
    request = json.dumps({"execute": command, "arguments": arguments})
    answer = json.loads(await _ask("qemu-monitor-command", uuid, request))
    if "error" in answer:
        raise Failed(f"{command}: {answer['error'].get('desc')}")
    return answer["return"]


async def _job_stats(uuid: str, *options: str) -> dict[str, str]:
    """Return the fields of ``virsh domjobinfo``. Without a job, ``type`` is ``_NO_JOB``."""
    output = await _ask("domjobinfo", uuid, "--rawstats", "--anystats", *options)
    stats = dict(re.findall(r"^(?:Job )?(\w+) *[:=] *(.*?) *$", output, re.MULTILINE))
    return {"type": _NO_JOB, **stats}


async def _convert(lock: Lock, *arguments: str) -> None:
    """Run ``qemu-img convert``."""
    await programs.run("qemu-img", "convert", *arguments, lock=lock)


async def _ask(*arguments: str) -> str:
    """Run a virsh command with a timeout, and return its output."""
    return await libvirt.change(*arguments, seconds=_ANSWER_SECONDS)


async def _change(lock: Lock, *arguments: str, text: str = "") -> None:
    """Run virsh with ``text`` as input and no timeout. It keeps ``lock`` if the agent is killed."""
    await libvirt.change(*arguments, text=text, lock=lock, outlives_agent=True)
