"""Stores, merges, deletes and describes the backups in a repository, through an ``Archive``.

No backup is changed in place. A merge adds a new one, and a later order deletes the old ones, after
the log has recorded that. So a failure leaves at most a backup too many.
"""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from contextlib import suppress

from oned.agent import storage
from oned.agent.errors import Failed, Superseded, Unavailable
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.backups import BACKUPS
from oned.agent.facets.repositories import REPOSITORIES, Archive
from oned.agent.facets.transfers import TRANSFERS
from oned.agent.protocol import Result, backups, wire
from oned.agent.protocol.backups import DESCRIPTION, RECORD, Delete, Link, Merge, Store
from oned.agent.protocol.disks import megabytes
from oned.agent.protocol.firmware import FIRMWARE
from oned.agent.protocol.repositories import Describe, Repository
from oned.agent.storage.interface import Exports
from oned.agent.system import System

DESCRIPTION_MAX = 1_000_000
"""The largest description of a VM in a backup, in bytes, that fits into one reply."""


def archive_of(attempt: Attempt, repository: Repository) -> Archive:
    """Return a client for a repository, whose programs inherit the attempt's lock."""
    return attempt.system.facet(REPOSITORIES)(repository, attempt.lock)


async def store(attempt: Attempt, work: Store) -> Result:
    """Upload a staged backup unless the repository has it already, and delete the staging
    directory.

    The result's details have the backup's ``source``. If the repository lacks an earlier backup of
    the chain, nothing is changed, and the details have ``is_broken`` instead.
    """
    archive = archive_of(attempt, work["repository"])
    system = attempt.system
    labels = await attempt.interruptible(archive.labels())
    if any(parent["source"] not in labels for parent in work["parents"]):
        return {"outcome": "done", "details": {"is_broken": True}}
    if not (source := _find(labels, work["label"])):
        directory = backups.staged(work["staging"], work["vm"])
        if not await system.exists(f"{directory}/{DESCRIPTION}"):
            raise Failed(f"{directory} is missing")
        await attempt.say(f"Sending the backup to {work['repository']['host']}")
        source = await _store(attempt, archive, directory, work)
    await attempt.interruptible(archive.sync())
    await attempt.check()
    await system.remove(work["staging"])
    return {"outcome": "done", "details": {"source": source}}


async def discard(attempt: Attempt, work: Store) -> Result:
    """Delete a backup's staging directory, and its partial or complete copy in the repository."""
    archive = archive_of(attempt, work["repository"])
    await attempt.check()
    await attempt.system.remove(work["staging"])
    await attempt.interruptible(archive.discard(work["label"]))
    if source := _find(await attempt.interruptible(archive.labels()), work["label"]):
        await attempt.check()
        await attempt.interruptible(archive.delete([source]))
    return {"outcome": "done"}


async def merge(attempt: Attempt, work: Merge) -> Result:
    """Store a chain as one new full backup, and report its size and ``source``. The chain stays."""
    archive = archive_of(attempt, work["repository"])
    system = attempt.system
    staging = work["staging"]
    directory = backups.staged(staging, work["vm"])
    last = work["chain"][-1]

    async def write() -> int:
        """Flatten each disk's chain into the staging directory, and return their size in MB.

        The VM's description, recovery record and firmware file are copied from the last backup.
        """
        size = 0
        await system.remove(staging)
        await system.make_directory(directory)
        names = await archive.names(last["source"])
        for disk in _disks(names):
            await attempt.say(f"Merging the increments of {disk}")
            chain = await fetch(attempt, archive, work["chain"], disk, f"{staging}/{disk}")
            path = f"{directory}/{backups.file_name(disk, last['id'])}"
            await system.facet(BACKUPS).flatten(chain, path, "qcow2", attempt.lock)
            await system.sync(path)
            await system.remove(f"{staging}/{disk}")
            size += await system.facet(TRANSFERS).size(path)
        if not size:
            raise Failed(f"The backup {last['source']} is missing")
        for name in (DESCRIPTION, *sorted({RECORD, FIRMWARE}.intersection(names))):
            text = await archive.read(last["source"], name)
            await system.write(f"{directory}/{name}", text.encode())
            await system.sync(f"{directory}/{name}")
        await system.sync(directory)
        return megabytes(size)

    try:
        source = _find(await attempt.interruptible(archive.labels()), work["label"])
        if not (attempt.noted("size") and (source or await system.exists(directory))):
            await attempt.check()
            await attempt.note("size", await attempt.interruptible(write()))
        source = source or await _store(attempt, archive, directory, work)
        await attempt.interruptible(archive.sync())
    except (Failed, Superseded):
        with suppress(Failed, Unavailable):
            await system.remove(staging)
            await archive.discard(work["label"])
        raise
    await system.remove(staging)
    return {"outcome": "done", "size_mb": attempt.noted("size"), "details": {"source": source}}


async def delete(attempt: Attempt, work: Delete) -> Result:
    """Delete the backups in ``work["sources"]`` from the repository."""
    await attempt.check()
    await attempt.interruptible(archive_of(attempt, work["repository"]).delete(work["sources"]))
    return {"outcome": "done"}


async def describe(system: System, query: Describe) -> Result:
    """Return a backup's VM description and disk names, or without a source, the repository's space.

    Its firmware file is included if there is one, and is empty if the reply has no room for it.
    Raises ``Failed`` if the backup is missing, or its description is too large.
    """
    archive = system.facet(REPOSITORIES)(query["repository"], None)
    source = query["source"]
    if not source:
        return {"outcome": "done", "space": await archive.space()}
    names = await archive.names(source)
    if DESCRIPTION not in names:
        raise Failed(f"The backup {source} is missing in {query['repository']['path']}")
    description = "".join((await archive.read(source, DESCRIPTION)).split())
    if len(description) > DESCRIPTION_MAX:
        raise Failed(f"Its {DESCRIPTION} has over {DESCRIPTION_MAX} bytes. Restore it in place")
    details = {"description": wire.pieces(description), "disks": _disks(names)}
    if FIRMWARE in names:
        text = await archive.read(source, FIRMWARE)
        fits = len(description) + len(json.dumps(text)) <= DESCRIPTION_MAX
        details["firmware"] = wire.pieces(text if fits else "")
    return {"outcome": "done", "details": details}


async def fetch(
    attempt: Attempt, archive: Archive, chain: Sequence[Link], disk: str, directory: str
) -> list[str]:
    """Fetch one disk's chain, and return the paths of local qcow2 files, the full copy first.

    Copies go into ``directory``. A chain in a storage backend's own format is converted to a single
    file. Raises ``Failed`` if a file is missing.
    """
    await attempt.system.make_directory(directory)
    first = await archive.names(chain[0]["source"])
    paths = list[str]()
    exports = next((it for it in _exports() if f"{disk}.{it.full}" in first), None)
    for link in chain:
        name = backups.file_name(disk, link["id"])
        if exports:
            name = f"{name}.{exports.increment}" if paths else f"{disk}.{exports.full}"
        if name not in await archive.names(link["source"]):
            raise Failed(f"{name} is missing in the backup {link['source']}")
        paths.append(await archive.fetch(link["source"], name, f"{directory}/{name}"))
    if exports:
        await exports.convert(attempt, paths, whole := f"{directory}/{disk}.qcow2")
        return [whole]
    return paths


def _exports() -> list[Exports]:
    """Return the descriptions of the backend-specific backup formats that OpenNebula wrote.

    Each has the format's file suffixes, and a function that converts a chain to qcow2.
    """
    return [it.exports for it in storage.backends().values() if it.exports]


async def _store(attempt: Attempt, archive: Archive, directory: str, work: Store | Merge) -> str:
    """Upload a directory as a backup, after cleaning up any earlier try, and return its source."""
    await attempt.check()
    if attempt.entry["attempts"] > 1:
        await attempt.interruptible(archive.discard(work["label"]))
    return await attempt.interruptible(archive.store(directory, work["label"], work["vm"]))


def _find(labels: dict[str, str], label: str) -> str:
    """Return the source of the backup with this label, or "" if there is none.

    ``labels`` maps sources to labels.
    """
    return next((source for source, stored_label in labels.items() if stored_label == label), "")


def _disks(names: Sequence[str]) -> list[str]:
    """Return the names of the disks, such as ``disk.0``, from the names of a backup's files."""
    suffixes = ("[0-9]+", *(rf"{it.full}|[0-9]+\.{it.increment}" for it in _exports()))
    pattern = re.compile(rf"(disk\.[0-9]+)\.({'|'.join(suffixes)})")
    return [match[1] for match in map(pattern.fullmatch, names) if match]
