"""Writes a VM's record, its encrypted description for recovery, but never over a newer one.

A ``Deposit`` is a record with its directory.

Two hosts may write to one shared directory, and a lock there would outlive a dead host. So each
writer first creates a temporary file that is named after its stamp, and then looks for others. It
gives up if it finds a newer one, and deletes an older one, whose rename then fails.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from posixpath import basename, dirname

from oned.agent import files
from oned.agent.errors import Failed, Stale, Stalled
from oned.agent.execution.leader_token import LeaderToken
from oned.agent.execution.mounts import SPACE_SECONDS, Mounts
from oned.agent.protocol import Order, Result, records
from oned.agent.protocol.records import Deposit, Stamp, WriteRecords, Written
from oned.agent.records.survey import read_record
from oned.agent.storage.directories import OWNER
from oned.agent.system import System

LISTED_MAX = 4096

_TEMPORARY = f"{records.FILE}.new-"


class Writer:
    """Writes records for one leader. No call waits long for a mount that hangs."""

    def __init__(self, mounts: Mounts, leader: LeaderToken) -> None:
        self._mounts = mounts
        self._system = mounts.system
        self._leader = leader

    async def answer(self, query: WriteRecords) -> Result:
        """Write a query's records and delete its obsolete detached ones, concurrently.

        The result has the errors by directory, and up to ``LISTED_MAX`` remaining detached records
        in the query's datastores. One directory's error does not affect the others.
        """
        steps = {deposit["directory"]: self.write(deposit) for deposit in query["deposits"]}
        for path in query["obsolete"]:
            steps[path] = self._attempt(path, "delete", partial(self._delete_detached, path))
        errors = zip(steps, await asyncio.gather(*steps.values()))
        written = Written(errors={path: error for path, error in errors if error})
        listed = await asyncio.gather(*map(self._list_detached, query["datastores"]))
        written["detached"] = [path for paths in listed for path in paths][:LISTED_MAX]
        return {"outcome": "done", "details": dict(written)}

    async def accompany(self, order: Order, work: Callable[[], Awaitable[Result]]) -> Result:
        """Write the order's record, if it has one, then run ``work`` and return its result.

        A failed write is retried after successful work, which may have created the directory. It
        never changes the result: the leader writes again when the order has ended.
        """
        deposit = order.get("record")
        has_failed = deposit and await self.write(deposit)
        result = await work()
        if deposit and has_failed and result["outcome"] == "done":
            with suppress(Stale):  # The next leader needs the result.
                await self.write(deposit)
        return result

    async def _list_detached(self, datastore: str) -> list[str]:
        """Return the directories of a datastore's detached records; none if it is unreadable."""
        folder = f"{datastore}/{records.DETACHED}"
        try:
            names = await self._mounts.read(self._system.names, folder)
        except (Failed, Stalled):
            return []  # Its obsolete records wait for the next leader.
        return [f"{folder}/{name}" for name in names]

    async def write(self, deposit: Deposit) -> str:
        """Write a record unless there is a newer one. Return an error message, or "" if none."""
        step = partial(self._write, deposit)
        return await self._attempt(deposit["directory"], deposit["serial"], step)

    async def _attempt(
        self, directory: str, identity: object, step: Callable[[], Awaitable[None]]
    ) -> str:
        """Call ``step``, which changes the record in ``directory``.

        Return an error message, or "" on success.

        A timeout counts as an error. If another step is still running in the directory, this waits
        for it first, and returns its error if it fails. If that step has the same ``identity``, it
        counts as this one.
        """

        async def change_record(_directory: str) -> object:
            """Run ``step``, and return ``identity``.

            Concurrent callers share one run, and learn from this value whether it was their own
            step.
            """
            await step()
            return identity

        try:
            # A call joins the one in progress, so that a hanging directory holds only one thread.
            while await self._mounts.read(change_record, directory, SPACE_SECONDS) != identity:
                pass
        except (Failed, Stalled) as error:
            return str(error)
        return ""

    async def _write(self, deposit: Deposit) -> None:
        """Write a record atomically, unless a newer one exists or is being written.

        For a detached record, the directory is created. For an ordinary one, raises ``Failed`` if
        the directory is missing or belongs to another VM. Also raises ``Failed`` if the disk is
        full.
        """
        system = self._system
        directory = deposit["directory"]
        header = records.header_of(deposit["sealed"])
        assert header is not None
        # A write to a full disk would use up the space that is reserved for the journal.
        if not (await self._mounts.space(dirname(directory)))["free_mb"]:
            raise Failed(f"{dirname(directory)} is full")
        owner = f"{header.subject}\n".encode()
        if await system.read(f"{directory}/{OWNER}") != owner:
            if not deposit["is_detached"]:
                raise Failed(f"{directory} is missing or belongs to another VM")
            await system.make_directory(directory)
            await files.replace(system, f"{directory}/{OWNER}", owner)
        stamp = header.stamp
        name = f"{_prefix(stamp)}{stamp.applied}-{self._leader.token['term']}-{deposit['serial']}"
        temporary = f"{directory}/{name}"
        try:
            await system.write(temporary, f"{deposit['sealed']}\n".encode())
            await system.sync(temporary)
            # The directory may have been replaced before the temporary file was in it.
            is_owned = await system.read(f"{directory}/{OWNER}") == owner
            if is_owned and await _prevails(system, directory, name, stamp):
                await self._leader.check()
                await files.rename(system, temporary, f"{directory}/{records.FILE}")
            else:
                await system.remove(temporary)
        except Failed:
            with suppress(Failed):
                await system.remove(temporary)
            raise

    async def _delete_detached(self, directory: str) -> None:
        """Delete a detached record's directory.

        Raises ``Failed`` if ``directory`` is outside the folder for detached records, or contains
        other files than a record and its owner file.
        """
        if basename(dirname(directory)) != records.DETACHED:
            raise Failed(f"{directory} is not the directory of a detached record")
        names = await self._system.names(directory)
        if not all(name.startswith((OWNER, records.FILE)) for name in names):
            raise Failed(f"{directory} has other files than a record, so it is kept")
        await self._leader.check()
        await self._system.remove(directory)
        if names:
            await self._system.sync(dirname(directory))


def _prefix(stamp: Stamp) -> str:
    """Return the name prefix of temporary records, which changes with each restore of the zone."""
    return f"{_TEMPORARY}{stamp.history.rpartition('.')[2]}-"


async def _prevails(system: System, directory: str, own_name: str, stamp: Stamp) -> bool:
    """Return True if ``directory`` has no record newer than ``stamp``, either stored or being
    written.

    This deletes the temporary files of other writers, until it meets a newer one of the same
    history. ``own_name`` is the caller's temporary file, which stays.
    """
    for name in await system.names(directory):
        if name.startswith(_TEMPORARY) and name != own_name:
            applied = name.removeprefix(_prefix(stamp)).partition("-")[0]
            if applied.isdecimal() and int(applied) > stamp.applied:
                return False
            await system.remove(f"{directory}/{name}")
    present = records.header_of(await read_record(system, directory))
    if present is None:
        return True
    if present.stamp.history == stamp.history:
        return present.stamp.applied <= stamp.applied
    # Among other histories the leader token decides, because their clocks may have been wrong.
    return not present.stamp.history.startswith(f"{stamp.history}.")
