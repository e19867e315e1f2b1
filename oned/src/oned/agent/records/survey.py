"""Lists the directories and domains of VMs on a host, a page at a time.

A directory comes with its record, the encrypted description from which its VM can be recovered.
"""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import Sequence
from xml.etree import ElementTree as ET

from oned.agent.errors import Failed, Stalled
from oned.agent.execution.attempt import clock
from oned.agent.execution.mounts import SHARED_MARKER, SPACE_SECONDS, Mounts
from oned.agent.facets.devices import DEVICES
from oned.agent.migration.target import INCOMING
from oned.agent.protocol import SNAPSHOTS_SUFFIX, Result, layer_names, records, wire
from oned.agent.protocol.records import Directory, Domain, DomainDisk, DomainNic, Page, Survey
from oned.agent.storage.directories import OWNER
from oned.agent.system import System

PAGE_ITEMS = 128
PAGE_SECONDS = 10.0
"""A page ends early after this time, well before the leader gives up."""
PAGE_BYTES = wire.REPLY_BYTES_MAX * 7 // 8
FILES_MAX = 4096
"""The most files that are listed for one directory."""

_AT_ONCE = 8
_DOMAIN = re.compile(r"one-[0-9]+")
_NESTED = {"stored": re.compile(r"[0-9][-0-9]*"), records.DETACHED: re.compile(r"vm-[-0-9]+")}
"""The folders of a datastore that hold directories of VMs, and the names of those."""


async def answer(mounts: Mounts, query: Survey) -> Result:
    """Return a result with one page of the host's VM directories and, if the query asks for them,
    domains.

    The page has the paths and names that sort after ``query["after"]``. Its ``next`` is the cursor
    for the next page, or "" at the end. Raises ``Unavailable`` if domains are wanted and libvirt is
    down.
    """
    system = mounts.system
    deadline = clock() + PAGE_SECONDS
    page = Page(directories=[], domains=[], unlisted=[], errors={}, next="")
    uuids = await system.domains() if query["with_domains"] else {}
    uuids = {name: uuid for name, uuid in uuids.items() if _DOMAIN.fullmatch(name)}
    halted = await system.halted_domains() if uuids else {}

    async def read_vm_directory(path: str) -> Directory | None:
        """Describe a VM's directory, or return None if it is not one."""
        return await _read_directory(system, path)

    async def read(key: str) -> Directory | Domain | None:
        """Describe the domain with this name, or the VM directory with this path.

        Return None if the directory is not a VM's, or is unreadable. The error then goes into the
        page.
        """
        if key in uuids:
            xml = await system.facet(DEVICES).domain_xml(uuids[key])
            return parse_domain(key, uuids[key], halted.get(key, ""), xml)
        try:
            return await mounts.read(read_vm_directory, key, SPACE_SECONDS)
        except (Failed, Stalled) as error:
            page["errors"][key] = str(error)
            return None

    paths = await _list_directories(mounts, query, page)
    keys = sorted(key for key in (*paths, *uuids) if key > query["after"])
    taken = size = 0
    while taken < min(len(keys), PAGE_ITEMS) and size <= PAGE_BYTES:
        for item in await asyncio.gather(*map(read, keys[taken : taken + _AT_ONCE])):
            size += len(json.dumps(item))
            if taken and size > PAGE_BYTES:
                break
            taken += 1
            if item and "path" in item:
                page["directories"].append(item)
            elif item:
                page["domains"].append(item)
        if clock() > deadline:
            break
    page["next"] = keys[taken - 1] if taken < len(keys) else ""
    return {"outcome": "done", "details": dict(page)}


async def _list_directories(mounts: Mounts, query: Survey, page: Page) -> list[str]:
    """Return the paths that are named like VM directories in the datastores that ``query`` selects.

    Unreadable datastores are added to ``page["errors"]``, and shared ones that were not asked for
    to ``page["unlisted"]``.
    """

    async def names(directory: str) -> list[str]:
        """List a directory, with a timeout."""
        return await mounts.read(mounts.system.names, directory, SPACE_SECONDS)

    async def list_datastore(datastore: str) -> Sequence[str]:
        """Return the paths of a datastore's VM directories.

        A datastore that is unreadable, or shared and not asked for, is noted in the page instead.
        """
        try:
            entries = await names(datastore)
            if datastore in query["shared"]:
                await mounts.require_shared(datastore)
            elif SHARED_MARKER in entries and datastore not in query["local"]:
                page["unlisted"].append(datastore)
                return ()
            paths = [f"{datastore}/{name}" for name in entries if name.isdecimal()]
            for folder, pattern in _NESTED.items():
                nested = await names(f"{datastore}/{folder}") if folder in entries else []
                paths += [
                    f"{datastore}/{folder}/{name}" for name in filter(pattern.fullmatch, nested)
                ]
        except (Failed, Stalled) as error:
            page["errors"][datastore] = str(error)
            return ()
        return paths

    root = query["root"].rstrip("/")
    datastores = (
        {f"{root}/{name}" for name in await names(root) if name.isdecimal()} if root else set()
    )
    datastores = (
        datastores.union(query["local"]).difference(query["skipped"]).union(query["shared"])
    )
    listed = await asyncio.gather(*map(list_datastore, sorted(datastores)))
    return [path for paths in listed for path in paths]


async def _read_directory(system: System, path: str) -> Directory | None:
    """Return a VM directory's owner, record and file names, or None if ``path`` is not a VM's
    directory.

    At most ``FILES_MAX`` files are listed. Hidden files and unfinished copies are left out.
    """
    names = await system.names(path)
    if not any(name in (OWNER, records.FILE) or name.startswith("disk.") for name in names):
        return None
    files = [name for name in names if not name.endswith(SNAPSHOTS_SUFFIX)]
    for folder in names:
        if folder.endswith(SNAPSHOTS_SUFFIX):
            files += [f"{folder}/{name}" for name in await system.names(f"{path}/{folder}")]
    owner = await system.read(f"{path}/{OWNER}") or b""
    return Directory(
        path=path,
        subject=owner[: wire.TEXT_MAX].decode(errors="replace").strip(),
        record=wire.pieces(await read_record(system, path)) if records.FILE in names else [],
        files=[
            name.encode(errors="replace").decode()
            for name in files[:FILES_MAX]
            if "/." not in f"/{name}" and ".part-" not in name
        ],
        is_incoming=any(name.startswith(INCOMING) for name in names),
    )


async def read_record(system: System, directory: str) -> str:
    """Return the sealed record in a directory, or ``DAMAGED`` if there is no usable one."""
    try:
        content = await system.read(f"{directory}/{records.FILE}") or b""
    except Failed:
        return records.DAMAGED
    sealed = content.decode(errors="replace").strip()
    return sealed if records.header_of(sealed) else records.DAMAGED


def parse_domain(name: str, uuid: str, halted: str, xml: str) -> Domain:
    """Return a summary of a domain's XML: its disks, NICs and console ports.

    ``halted`` is its state if it is paused, asleep or crashed, and otherwise "".
    """
    domain = ET.fromstring(xml)  # noqa: S314 - libvirt wrote it
    ports = (graphics.get("port", "") for graphics in domain.iterfind("devices/graphics"))
    return Domain(
        name=name,
        uuid=uuid,
        halted=halted,
        disks=[
            DomainDisk(
                target=_attribute(disk, "target", "dev"),
                source=layer_names.disk_of(_attribute(disk, "source", "file", "dev", "name")),
                is_cdrom=disk.get("device") == "cdrom",
            )
            for disk in domain.iterfind("devices/disk")
        ],
        nics=[
            DomainNic(
                bridge=_attribute(nic, "source", "bridge"),
                mac=_attribute(nic, "mac", "address"),
                tap=_attribute(nic, "target", "dev"),
            )
            for nic in domain.iterfind("devices/interface")
        ],
        ports=[int(port) for port in ports if port.isdecimal()],
    )


def _attribute(device: ET.Element, tag: str, *names: str) -> str:
    """Return the first non-empty value of the attributes ``names`` on the device's child
    ``tag``, or "".
    """
    values = (child.get(name, "") for child in device.iterfind(tag) for name in names)
    return next(filter(None, values), "")
