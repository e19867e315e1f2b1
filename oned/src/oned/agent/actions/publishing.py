"""Copies an image to a marketplace atomically, and deletes it there.

A marketplace is a web server's directory or an S3 bucket. An image that cannot be read directly is
first exported to a local file, the staged copy.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from posixpath import dirname

from oned.agent import storage
from oned.agent.errors import Failed, Superseded, Unavailable
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.marketplaces import MARKETPLACES
from oned.agent.protocol import Location, Result, Work
from oned.agent.protocol.marketplaces import Publish, Unpublish
from oned.agent.storage import disks


async def publish(attempt: Attempt, work: Publish) -> Result:
    """Copy an image to the marketplace, delete the staged copy, and report the ``md5``."""
    try:
        if not attempt.noted("published"):
            await _copy(attempt, work)
            await attempt.note("published", True)
    except (Failed, Superseded):
        with suppress(Failed, Unavailable):
            await _remove_staged(attempt, work["staged"])
        raise
    await _remove_staged(attempt, work["staged"])
    await _release_source(attempt, work)
    return {"outcome": "done", "details": {"md5": attempt.noted("md5")}}


async def _copy(attempt: Attempt, work: Publish) -> None:
    """Store the image's checksum in the journal, and copy the image to the server or bucket."""
    path = await _local_file(attempt, work)
    markets = attempt.system.facet(MARKETPLACES)
    if not attempt.noted("md5"):
        await attempt.say(f"Computing the checksum of {path}")
        await attempt.note("md5", await attempt.interruptible(markets.md5(path)))
    await attempt.say(f"Publishing {path}")
    if "file" in work:
        await _copy_to_server(attempt, path, work["file"])
    else:
        await attempt.check()
        await attempt.interruptible(markets.upload(path, work["bucket"], work["key"], attempt.lock))


async def _local_file(attempt: Attempt, work: Publish) -> str:
    """Return the path of a local file with the image, creating the staged copy if needed."""
    system = attempt.system
    source = work["source"]
    staged = work["staged"]
    if not staged:
        return await system.real_path(source["path"])
    if not await disks.is_published(system, staged):
        await system.make_directory(dirname(staged))
        backend = storage.backend(source)
        async with backend.reading(attempt, source):
            export = partial(backend.export_image, attempt, source)
            await disks.publish(attempt, disks.local(staged), export)
    return staged


async def _copy_to_server(attempt: Attempt, path: str, file: Location) -> None:
    """Copy ``path`` to ``file`` on the web server, readable by all, unless that exists.

    Raises ``Failed`` if its directory is missing.
    """
    system = attempt.system
    host = file["host"]
    directory = dirname(file["path"])

    async def write(temporary: str) -> None:
        """Copy the image to a temporary path on the server, and make it readable by all."""
        target = Location(host=host, path=temporary)
        await system.copy(disks.local(path), target, attempt.lock)
        await system.facet(MARKETPLACES).make_public(target)

    if await system.exists(file["path"], host):
        await system.sync(directory, host)
    elif await system.exists(directory, host):
        await disks.publish(attempt, file, write)
    else:
        raise Failed(
            f"PUBLIC_DIR does not exist. Run on {host}: sudo install -d -o oneadmin {directory}"
        )


async def unpublish(attempt: Attempt, work: Unpublish) -> Result:
    """Delete an app's file or S3 object, and clean up after an unfinished ``publish``.

    Raises ``Failed`` if the file's path is a directory with entries.
    """
    system = attempt.system
    await attempt.check()
    await _remove_staged(attempt, work["staged"])
    await _release_source(attempt, work)
    if "file" not in work:
        delete = system.facet(MARKETPLACES).delete
        await attempt.interruptible(delete(work["bucket"], work["key"], attempt.lock))
        return {"outcome": "done"}
    host = work["file"]["host"]
    path = work["file"]["path"]
    if await system.names(path, host):
        raise Failed(f"{path} is a directory, not the file of an app")
    if await system.exists(dirname(path), host):
        await disks.remove_partial(system, work["file"])
        await system.remove(path, host)
        await system.sync(dirname(path), host)
    return {"outcome": "done"}


async def _remove_staged(attempt: Attempt, staged: str) -> None:
    """Delete the staged copy at the path ``staged``, and any partial copies. Do nothing for ""."""
    if staged and await attempt.system.exists(dirname(staged)):
        await disks.remove_partial(attempt.system, disks.local(staged))
        await attempt.system.remove(staged)
        await attempt.system.sync(dirname(staged))


async def _release_source(attempt: Attempt, work: Work) -> None:
    """Have the storage backend end this host's access to the image ``work["source"]``, if that is
    set.

    An order that cancels an unfinished publication sets it too.
    """
    if source := work.get("source"):
        await storage.backend(source).release_image(attempt, source)


def _mounts(work: Publish) -> Iterable[str]:
    """Return the directory of the staged copy, or else of the image, which must be reachable."""
    return [dirname(work["staged"] or work["source"]["path"])]


ACTIONS = {"publish": Action(publish, _mounts), "unpublish": Action(unpublish)}
