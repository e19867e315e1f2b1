"""Copies images and the files of stopped VMs from OpenNebula's front-end. The originals stay."""

from __future__ import annotations

from collections.abc import Sequence
from posixpath import dirname, split

from oned.agent import files
from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.opennebula import OPENNEBULA
from oned.agent.protocol import Location
from oned.agent.storage import directories
from oned.agent.storage.files import snapshot_files
from oned.agent.storage.files.adoption import write_lock
from oned.agent.storage.files.adoption.layers import Chain


async def image(
    attempt: Attempt, path: str, front_ends: Sequence[str], layers: Sequence[int] | None
) -> None:
    """Copy the image at ``path`` and its snapshots from the first of ``front_ends`` that has it.

    Nothing is copied if ``path`` exists on this host. ``layers`` lists the snapshot IDs of a qcow2
    image, whose backing chain is then converted to independent files. With None, nothing is
    converted. Raises ``Failed`` if no front-end has the image.
    """
    system = attempt.system
    directory, name = split(path)
    scratch = f"{path}.part-fetch"
    snapshots = snapshot_files.directory(name)
    if not await system.exists(path):
        host = await _holder(attempt, path, front_ends)
        has_snapshots = await system.exists(snapshot_files.directory(path), host)
        names = [snapshots, name] if has_snapshots else [name]
        await _copy(attempt, Location(host=host, path=directory), names, scratch)
        if layers is not None:
            await Chain(attempt, f"{scratch}/{name}", "", None).convert(layers)
        # The image comes last. A VM may have saved its newer disk there meanwhile.
        if not await system.exists(path):
            await snapshot_files.delete_all(attempt, path)
            for entry in names:
                await attempt.check()
                await files.rename(system, f"{scratch}/{entry}", f"{directory}/{entry}")
    await system.remove(scratch)


async def vm_directory(
    attempt: Attempt, directory: str, former: str, front_ends: Sequence[str]
) -> None:
    """Copy a stopped or undeployed VM's files to ``directory``, and mark that as the VM's, unless
    it is already.

    They come from the path ``former`` on the first of ``front_ends`` that has it, or else on this
    host.
    """
    system = attempt.system
    if not await directories.is_owned(attempt, directory):
        # This host is last, for an administrator who has copied the files by hand.
        source = Location(host=await _holder(attempt, former, [*front_ends, ""]), path=former)
        scratch = directories.scratch_path(attempt, directory, "")
        await _copy(attempt, source, ["."], scratch)
        await directories.mark(attempt, scratch)
        await attempt.check()
        await system.rename(scratch, directory)
    await system.sync(dirname(directory))


async def _holder(attempt: Attempt, path: str, hosts: Sequence[str]) -> str:
    """Return the first of the hosts on which ``path`` exists, or raise ``Failed``."""
    for host in hosts:
        if await attempt.system.exists(path, host):
            return host
    where = "".join(f" and on {host}" for host in hosts if host)
    raise Failed(f"{path} is missing on this host{where}")


async def _copy(attempt: Attempt, source: Location, names: list[str], scratch: str) -> None:
    """Recreate the directory ``scratch``, and copy these entries of ``source`` into it.

    This waits for the host's other large writes, and raises ``Failed`` if space is lacking.
    """
    system = attempt.system
    leftovers = attempt.system.facet(OPENNEBULA)
    await attempt.check()
    await system.remove(scratch)
    await system.make_directory(scratch)
    size_mb = await leftovers.used_mb(source, names)
    purpose = f"copy {source['path']}/{names[-1]}".removesuffix("/.")
    try:
        async with write_lock.taken(attempt, dirname(scratch), size_mb, purpose):
            await attempt.say(f"Copying {size_mb} MB from {source['host'] or source['path']}")
            await attempt.interruptible(leftovers.fetch(source, names, scratch, attempt.lock))
    except Failed:
        await system.remove(scratch)
        raise
