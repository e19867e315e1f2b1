"""Measures, imports, creates and deletes image files.

An ``Origin`` is the path or URL that a user gave. It and its content are untrusted until they are
checked here.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from posixpath import dirname

from oned.agent.errors import AgentError, Failed, Stalled, Uncertain
from oned.agent.execution import progress
from oned.agent.execution.attempt import Attempt
from oned.agent.execution.mounts import Mounts
from oned.agent.formats import image_headers
from oned.agent.protocol import (
    LOOPBACK,
    STAT_SECONDS,
    Create,
    Import,
    Origin,
    Reading,
    Remove,
    Result,
)
from oned.agent.protocol.expectations import IMAGE
from oned.agent.protocol.path_rules import PRIVATE_DIRECTORIES, is_within
from oned.agent.storage import disks, trees, unexpected
from oned.agent.storage.files import snapshot_files
from oned.agent.system import ImageInfo

_UPLOAD_RETRIES = 2


async def stat(mounts: Mounts, origin: Origin) -> Result:
    """Return the format and size of a user's image.

    Raises ``Failed`` if its path or format is not allowed, or after ``STAT_SECONDS``.
    """

    async def examine() -> ImageInfo:
        """Check that the source is allowed, and return its format and size."""
        source = await _permitted_source(mounts, origin, f"{mounts.system.home}/datastores")
        # These would take too long here. The import applies them.
        reading = origin.get("reading", Reading()).copy()
        reading.pop("checksums", None)
        reading.pop("bytes_per_second", None)
        return await mounts.system.examine(source, _safe_addresses(origin, source), reading)

    task = asyncio.ensure_future(examine())
    try:
        await asyncio.wait([task], timeout=STAT_SECONDS)
    finally:
        task.cancel()
    if not task.done():
        raise Failed(
            f"The image's size is still unknown after {STAT_SECONDS} seconds. Download it, and"
            " upload it with: oneimage create --upload --path FILE"
        )
    check(info := task.result())
    return {"outcome": "done", "format": info.format, "size_mb": info.size_mb}


async def import_file(attempt: Attempt, work: Import) -> Result:
    """Create an image from a user's file or URL, unless it exists; report its format and size.

    Raises:
        Failed: the source is not allowed, unusable or too large.
        Uncertain: the image exists, but the host's journal has lost its format.
    """
    system = attempt.system
    path = work["path"]
    limit_mb = work["size_mb"]

    async def write(temporary: str) -> None:
        """Fetch the source to ``temporary``, validate it, and journal its format and size."""
        source = await _permitted_source(attempt.mounts, work["origin"], dirname(dirname(path)))
        await attempt.say(f"Importing {path}")  # Not the source: a URL may contain a password.
        reading = work["origin"].get("reading", Reading()).copy()
        reading["progress"] = f"{temporary}.progress"
        try:
            async with progress.from_file(attempt, reading["progress"]):
                info = await system.fetch(
                    source, temporary, limit_mb, _safe_addresses(work["origin"], source), reading
                )
        except Failed as error:
            retries = attempt.noted("upload retries") or 0
            if source != work["origin"].get("fallback") or retries >= _UPLOAD_RETRIES:
                raise
            # No result: the leader may have died, and the next one may have the file too.
            await attempt.note("upload retries", retries + 1)
            raise AgentError(str(error)) from error
        check(info)
        if info.size_mb > limit_mb:
            raise Failed(f"The image has {info.size_mb} MB, but only {limit_mb} MB are allowed")
        await attempt.note("image", {"format": info.format, "size_mb": info.size_mb})

    if not await disks.is_published(system, path):
        await system.make_directory(dirname(path))
        await disks.publish(attempt, disks.local(path), write)
    image = attempt.noted("image")
    if image is None:
        # Probing would not do: a guest can make a raw disk look like any format.
        raise Uncertain(f"{path} exists, but the host's journal does not have its format")
    return {"outcome": "done", "format": image["format"], "size_mb": image["size_mb"]}


async def create(attempt: Attempt, work: Create) -> Result:
    """Create an empty image or a copy, unless it exists, and report its format and size."""
    disk = work["disk"]
    if (host := work.get("host")) and disk["source"]:
        path = f"{work['directory']}/{disk['name']}"
        await trees.send_file(attempt, disk["source"], {"host": host, "path": path})
    else:
        await attempt.system.make_directory(work["directory"])
        await disks.create(attempt, work["directory"], disk)
    return {"outcome": "done", "format": disk["format"], "size_mb": disk["size_mb"]}


async def remove(attempt: Attempt, work: Remove) -> Result:
    """Delete an image with its snapshots and unfinished copies, if it exists.

    Raises ``Failed`` if it is in use, is a non-empty directory, or has snapshots that the order
    does not expect.
    """
    system = attempt.system
    path = work["path"]
    if host := work.get("host"):
        await attempt.check()
        await disks.remove_partial(system, {"host": host, "path": path})
        await system.remove(path, host)
        return {"outcome": "done"}
    if await system.names(path):
        raise Failed(f"{path} is a directory, not an image")
    # No orphan list covers image files, so the image stays and its error names the leftovers.
    if kept := await unexpected.snapshot_files(attempt, IMAGE, snapshot_files.directory(path)):
        raise Failed(
            f"{snapshot_files.directory(path)} has snapshots that the zone does not know:"
            f" {unexpected.summary(kept)}. Move or delete them, and delete the image again"
        )
    if await system.exists(dirname(path)):
        await disks.delete(attempt, path)
        await snapshot_files.delete_all(attempt, path)
    return {"outcome": "done"}


def check(info: ImageInfo) -> None:
    """Raise ``Failed`` if an image has an unsupported format, a backing file or an external data
    file.
    """
    # Through a backing file or a data file, a guest could read any file of its host.
    if info.external:
        problem = "has a backing file or an external data file"
    elif info.format not in image_headers.SUPPORTED:
        problem = f"has the format {info.format}, which is not supported"
    else:
        return
    raise Failed(f"The image {problem}. Convert it with: qemu-img convert -O qcow2 FILE NEW_FILE")


def _safe_addresses(origin: Origin, source: str) -> Sequence[str]:
    """Return the networks, besides public ones, that a download of ``source`` may reach.

    These are the origin's ``safe_addresses``, by default loopback. If ``source`` is the URL at
    which the leader serves its own copy of the file, they are always loopback, where that port is
    forwarded.
    """
    return LOOPBACK if source == origin.get("fallback") else origin.get("safe_addresses", LOOPBACK)


async def _permitted_source(mounts: Mounts, origin: Origin, datastores: str) -> str:
    """Return the URL or real path to import from. Raise ``Failed`` if the path is not allowed.

    A path must be outside the system's private directories and those in ``datastores``, and obey
    RESTRICTED_DIRS and SAFE_DIRS. Uploads and URLs are not checked here. If this host lacks the
    file and the leader offers a copy, return that copy's URL.
    """
    requested = origin["path"]
    if origin.get("is_upload"):
        return await mounts.system.real_path(requested)
    if requested.startswith(("http://", "https://")):
        return requested
    if not requested.startswith("/") or "\0" in requested:
        raise Failed("PATH must be an absolute path, or an http:// or https:// URL")
    system = mounts.system
    # Each datastore may be a link to another file system.
    names = await mounts.read(system.names, datastores)
    stores = [f"{datastores}/{name}" for name in names if name.isdigit()]
    private = [*PRIVATE_DIRECTORIES, system.home, *stores]
    # Before and after: a mount that hangs both times cannot have resolved the path in between.
    for directories in (private, restricted := list(origin["restricted_dirs"])):
        directories.extend(await _resolve(mounts, directories))
    path = await system.real_user_path(requested)
    if await _is_within(mounts, path, private):
        raise Failed(
            f"Not allowed to copy image file {requested}: it is in a directory of OpenNebula or of"
            " the system. Move it to one of the datastore's SAFE_DIRS"
        )
    if await _is_within(mounts, path, restricted):
        if not await _is_within(mounts, path, origin["safe_dirs"]):
            raise Failed(
                f"Not allowed to copy image file {requested}: it is in the datastore's"
                " RESTRICTED_DIRS. Move it to one of its SAFE_DIRS, or add one with:"
                " onedatastore update"
            )
    if "fallback" in origin and not await system.exists(path):
        return origin["fallback"]
    return path


async def _resolve(mounts: Mounts, directories: list[str]) -> list[str]:
    """Return the directories' real paths. One on a hanging mount is returned unchanged."""

    async def resolve(directory: str) -> str:
        """Return a directory's real path, or the given path if its mount hangs."""
        try:
            return await mounts.read(mounts.system.real_path, directory)
        except Stalled:
            return directory

    return list(await asyncio.gather(*map(resolve, filter(None, directories))))


async def _is_within(mounts: Mounts, path: str, directories: list[str]) -> bool:
    """Return True if a real path is in one of the directories, after resolving their links."""
    return is_within(path, await _resolve(mounts, directories))
