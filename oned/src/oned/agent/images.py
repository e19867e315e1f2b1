"""Orders and queries about images. A user's path and file are hostile until checked here."""

from __future__ import annotations

from posixpath import dirname

from oned.agent import disks, formats
from oned.agent.attempt import Attempt
from oned.agent.errors import AgentError, Failed, Uncertain
from oned.agent.protocol import Create, Import, Origin, Remove, Result
from oned.agent.system import ImageInfo, System

PRIVATE_DIRECTORIES = ("/etc/one", "/var/lib/one", "/proc", "/sys")
_UPLOAD_RETRIES = 2


async def stat(system: System, origin: Origin) -> Result:
    source = await _permitted_source(system, origin, f"{system.home}/datastores")
    info = await system.examine(source)
    _check(info)
    return {"outcome": "done", "format": info.format, "size_mb": info.size_mb}


async def import_file(attempt: Attempt, work: Import) -> Result:
    system, path, limit_mb = attempt.system, work["path"], work["size_mb"]

    async def write(temporary: str) -> None:
        source = await _permitted_source(system, work["origin"], dirname(dirname(path)))
        await attempt.say(f"Importing {path}")  # Not the source: a URL may contain a password.
        try:
            info = await system.fetch(source, temporary, limit_mb)
        except Failed as error:
            retries = attempt.noted("upload retries") or 0
            if source != work["origin"].get("fallback") or retries >= _UPLOAD_RETRIES:
                raise
            # No result: the leader may have died, and the next one may have the file too.
            await attempt.note("upload retries", retries + 1)
            raise AgentError(str(error)) from error
        _check(info)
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
    disk = work["disk"]
    await attempt.system.make_directory(work["directory"])
    await disks.create(attempt, work["directory"], disk)
    return {"outcome": "done", "format": disk["format"], "size_mb": disk["size_mb"]}


async def remove(attempt: Attempt, work: Remove) -> Result:
    system, path = attempt.system, work["path"]
    if await system.names(path):
        raise Failed(f"{path} is a directory, not an image")
    if await system.exists(dirname(path)):
        await attempt.check()
        await disks.remove_partial(system, disks.local(path))
        await system.remove(path)
        await system.sync(dirname(path))
    return {"outcome": "done"}


def _check(info: ImageInfo) -> None:
    # Through a backing file or a data file, a guest could read any file of its host.
    if info.external:
        problem = "has a backing file or an external data file"
    elif info.format not in formats.SUPPORTED:
        problem = f"has the format {info.format}, which is not supported"
    else:
        return
    raise Failed(f"The image {problem}. Convert it with: qemu-img convert -O qcow2 FILE NEW_FILE")


async def _permitted_source(system: System, origin: Origin, datastores: str) -> str:
    """The URL, or the real path of a file that users may import."""
    given = origin["path"]
    if given.startswith(("http://", "https://")):
        return given
    if not given.startswith("/") or "\0" in given:
        raise Failed("PATH must be an absolute path, or an http:// or https:// URL")
    path = await system.real_path(given)
    # Each datastore may be a link to another file system.
    stores = [f"{datastores}/{name}" for name in await system.names(datastores) if name.isdigit()]
    if await _is_within(system, path, [*PRIVATE_DIRECTORIES, system.home, *stores]):
        raise Failed(
            f"Not allowed to copy image file {given}: it is in a directory of OpenNebula or of"
            " the system. Move it to one of the datastore's SAFE_DIRS"
        )
    if await _is_within(system, path, origin["restricted_dirs"]):
        if not await _is_within(system, path, origin["safe_dirs"]):
            raise Failed(
                f"Not allowed to copy image file {given}: it is in the datastore's"
                " RESTRICTED_DIRS. Move it to one of its SAFE_DIRS, or add one with:"
                " onedatastore update"
            )
    if "fallback" in origin and not await system.exists(path):
        return origin["fallback"]
    return path


async def _is_within(system: System, path: str, directories: list[str]) -> bool:
    roots = [await system.real_path(directory) for directory in directories if directory]
    return any(f"{path}/".startswith(f"{root.rstrip('/')}/") for root in roots)
