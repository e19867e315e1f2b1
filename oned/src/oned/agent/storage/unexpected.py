"""Finds the data that a leader's order does not expect, and so must not delete.

An order that deletes data has a list of the disks, snapshots and files in the zone's database: see
``oned.agent.protocol.expectations``. Other data is *unexpected*, as after a restore of an older
database. If an order has no such list, no data counts as unexpected.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from oned.agent.execution.attempt import Attempt
from oned.agent.facets.volumes import VOLUMES
from oned.agent.protocol import CHECKPOINT, CONTEXT_FILE, SNAPSHOTS_SUFFIX
from oned.agent.protocol.expectations import Expected

_NAMES_SHOWN = 5
_SYSTEM_SNAPSHOT = re.compile(r"snap-[0-9]+\.xml")
_DISK = re.compile(r"disk\.[0-9]+")
_DISPOSABLE = re.compile(
    "|".join(
        (
            # The agent's own marks, unfinished copies, and files that a boot provides or outdates.
            r"\..*|.*\.part-.*|snap-[0-9]+\.xml\.new|kernel|initrd|tpm2-00\.(volatile|save)state",
            rf"{CHECKPOINT}|{re.escape(CONTEXT_FILE)}.*",
            # What OpenNebula's drivers have left in the directory of an imported VM.
            r"deployment\.[0-9]+|(vm|ds|checkpoint)\.xml|disk\.[0-9]+\.iso|tpm|tmp",
        )
    )
)


def snapshots(attempt: Attempt, disk: str, names: Iterable[str]) -> list[str]:
    """Return the unexpected ones among the snapshot ``names`` of ``disk``.

    A name is expected if it is a number below the disk's next snapshot ID.
    """
    if (expected := _expected(attempt)) is None:
        return []
    next_id = expected["disks"].get(disk, 0)
    return [name for name in names if not (name.isdecimal() and int(name) < next_id)]


async def snapshot_files(attempt: Attempt, disk: str, folder: str) -> list[str]:
    """Return the names of the unexpected files in the folder of a disk's snapshots."""
    names = snapshots(attempt, disk, await attempt.system.names(folder))
    return [name for name in names if await _has_data(attempt, folder, name)]


async def files(attempt: Attempt, directory: str) -> list[str]:
    """Return the unexpected files in a VM's directory, as paths relative to it."""
    if (expected := _expected(attempt)) is None:
        return []
    kept: list[str] = []
    for name in await attempt.system.names(directory):
        if name in expected["disks"] or name in expected["files"]:
            continue
        if expected.get("is_moving") and not (_DISK.match(name) or _SYSTEM_SNAPSHOT.match(name)):
            continue
        if not await _has_data(attempt, directory, name):
            continue
        if name.endswith(SNAPSHOTS_SUFFIX):
            disk = name.removesuffix(SNAPSHOTS_SUFFIX)
            inner_names = await snapshot_files(attempt, disk, f"{directory}/{name}")
            kept += (f"{name}/{inner}" for inner in inner_names)
        else:
            kept.append(name)
    return kept


async def delete_the_rest(attempt: Attempt, directory: str) -> None:
    """Delete everything but the unexpected files from a VM's former directory, and warn about the
    kept ones.

    If a system snapshot is unexpected, only hidden files are deleted, because its data is inside
    the disks.
    """
    system = attempt.system
    kept = await files(attempt, directory)
    # A system snapshot's data is inside the disks.
    keeps_disks = any(map(_SYSTEM_SNAPSHOT.fullmatch, kept))
    for name in await system.names(directory):
        if name in kept or (keeps_disks and not name.startswith(".")):
            continue
        doomed = [name]
        if any(path.startswith(f"{name}/") for path in kept):
            paths = (f"{name}/{inner}" for inner in await system.names(f"{directory}/{name}"))
            doomed = [path for path in paths if path not in kept]
        for path in doomed:
            await system.remove(f"{directory}/{path}")
    await system.sync(directory)
    await report(attempt, kept, directory)


async def report(attempt: Attempt, names: list[str], place: str) -> None:
    """Add a warning to the order's result that says what was kept, and where."""
    await attempt.warn(f"Kept what the zone does not know in {place}: {summary(names)}")


async def new_name(attempt: Attempt, name: str, infix: str) -> str:
    """Return ``name`` with ``infix`` and a unique suffix, as the new name for unexpected data.

    The caller renames the data. This adds a warning with both names to the order's result.
    """
    renamed = f"{name}{infix}{attempt.unique_name()}"
    await attempt.warn(f"Kept an unknown {name} as {renamed}")
    return renamed


def summary(names: list[str]) -> str:
    """Join the first few names, and count the others."""
    more = len(names) - _NAMES_SHOWN
    return ", ".join(names[:_NAMES_SHOWN]) + (f" and {more} more" if more > 0 else "")


def _expected(attempt: Attempt) -> Expected | None:
    """Return the order's list of expected data, or None if it has none."""
    expected: Expected | None = attempt.order["work"].get("expected")
    return expected


async def _has_data(attempt: Attempt, directory: str, name: str) -> bool:
    """Return True unless an entry is a symbolic link, or is named like a disposable file."""
    if _DISPOSABLE.fullmatch(name):
        return False
    return not await attempt.system.facet(VOLUMES).is_link(f"{directory}/{name}")
