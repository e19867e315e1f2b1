"""Polls hosts for the results of the commands that run in guests."""

import asyncio
from functools import partial

from oned.agent.backoff import Backoff
from oned.controller.links import Links
from oned.controller.tasks import Tasks
from oned.resources.vms.guest import guest_commands
from oned.resources.vms.guest.guest_commands import RUNNING
from oned.transactions.changes import Changes

POLL_SECONDS = (0.25, 5.0)
"""The first and the longest pause."""


class GuestCommands:
    """Has a task for each running command. Hosts keep results, so the next leader asks again."""

    def __init__(self, changes: Changes, links: Links, tasks: Tasks) -> None:
        self._changes = changes
        self._links = links
        self._tasks = tasks
        self._database = changes.services.database

    def load(self) -> None:
        """Start polling for each command that is stored as running."""
        for command in RUNNING.find(self._database.reader):
            self.follow(command.vm)

    def follow(self, oid: int) -> None:
        """Start or restart polling, because a VM's command has started or ended."""
        self._tasks.start(("command", oid), partial(self._collect, oid))

    async def _collect(self, oid: int) -> None:
        """Poll with backoff until the command of the VM ``oid`` has ended, and store its result."""
        pauses = iter(Backoff(*POLL_SECONDS))
        while command := RUNNING.get(self._database.reader, oid):
            poll = self._changes.read(guest_commands.next_poll, command)
            result = await self._links.ask(*poll) if poll else None
            if result is None or result["outcome"] == "unknown" or "details" in result:
                await self._changes.decide(guest_commands.record, command, result)
            await asyncio.sleep(next(pauses))
