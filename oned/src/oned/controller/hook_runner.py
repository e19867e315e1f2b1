"""Runs the queued jobs of each hook in order. A job stays queued until its result is in the log."""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

import structlog

from oned.agent.protocol.hooks import Invocation, Outcome, not_run
from oned.controller.tasks import Tasks
from oned.model.calls.failures import Failure
from oned.model.common import sealing
from oned.model.tables import at_rest
from oned.model.tables.orders import Target
from oned.model.tables.row_changes import RowChange
from oned.resources.hooks import invocation, log, queue, scripts
from oned.resources.hooks.model import Hook
from oned.resources.hooks.queue import QUEUE, Job, Queued
from oned.transactions.changes import Changes

type Execute = Callable[[Invocation, Target | None, bytes | None], Awaitable[Outcome]]

HEAD_START_SECONDS = 0.1
"""An idle hook waits this long, so that the caller gets its answer first, as in OpenNebula."""

_BACKLOGS = "SELECT hook, SUM(size) FROM hook_queue GROUP BY hook"
_BATCH = "SELECT oid FROM hook_queue WHERE hook = ? LIMIT 64"
_log = structlog.get_logger()


async def no_commands(
    command: Invocation, _target: Target | None, _script: bytes | None
) -> Outcome:
    """Return a "not run" outcome. This is the ``Execute`` of a server that runs no hooks."""
    return not_run(command.program, "This server runs no commands")


class HookRunner:
    """Runs the hooks' queues during one term."""

    def __init__(self, changes: Changes, tasks: Tasks, execute: Execute) -> None:
        self._changes = changes
        self._tasks = tasks
        self._execute = execute
        self._database = changes.services.database
        self._backlog = changes.outbox.backlog
        self._busy: set[int] = set()
        self._unrecorded: dict[int, Outcome] = {}

    def load(self) -> None:
        """Read the size of each hook's queue, and start a task for each hook that has jobs."""
        for hook, size in self._database.reader.rows(_BACKLOGS):
            self._backlog[int(hook or 0)] = int(size or 0)
            self._wake(int(hook or 0))

    def row_changed(self, change: RowChange) -> None:
        """Update a hook's queue size for an added or deleted job, and start its task for a new
        one.
        """
        if change.before and change.after:  # The job was only encrypted.
            return
        if row := change.after or change.before:
            hook = int(row["hook"] or 0)
            size = int(row["size"] or 0)
            if change.after:
                self._wake(hook)
            if hook in self._busy:
                self._backlog[hook] += size if change.after else -size

    def _wake(self, hook: int) -> None:
        """Start the task that runs a hook's jobs, unless it is running."""
        if hook not in self._busy:
            self._busy.add(hook)
            self._tasks.start(("hook", hook), partial(self._drain, hook))

    async def _drain(self, oid: int) -> None:
        """Run the queued jobs of the hook ``oid`` until none is left.

        If the hook was deleted, its jobs are discarded instead.
        """
        await asyncio.sleep(HEAD_START_SECONDS)
        while jobs := QUEUE.find(self._database.reader, limit=1, hook=oid):
            if hook := Hook.load(self._database.reader, oid):
                await self._finish(hook, jobs[0])
            else:
                batch = [int(key or 0) for (key,) in self._database.reader.rows(_BATCH, (oid,))]
                await self._changes.decide(queue.discard, batch)
        self._busy.remove(oid)
        del self._backlog[oid]

    async def _finish(self, hook: Hook, queued: Queued) -> None:
        """Run a job, store its outcome in the hook's log, and remove it from the queue.

        If storing fails, the outcome stays in memory, so that a retry does not run the command
        again.
        """
        if self._changes.services.observed.lacks_key():
            self._changes.read(sealing.zones_key)  # This raises, so the job waits for the key.
        if queued.oid not in self._unrecorded:  # A refused write must not repeat the command.
            await self._database.wait_until_mirrored()  # The command may query MySQL.
            self._unrecorded[queued.oid] = await self._run(hook, queued)
        await self._changes.decide(log.record, queued, self._unrecorded[queued.oid])
        if code := self._unrecorded.pop(queued.oid).code:
            _log.warning("a hook's command failed: see 'onehook log'", hook=hook.oid, code=code)

    async def _run(self, hook: Hook, queued: Queued) -> Outcome:
        """Execute a job's command here or on its host, and return the outcome or why it was not
        run.
        """
        job = Job.parse(queued.body)
        refuse = partial(not_run, hook.template.get("COMMAND"))
        if job.is_oversized:
            return refuse("The event is too large to pass to a hook")
        if at_rest.MARKER.fullmatch(job.arguments):
            return refuse("The event was encrypted with a one_key that is lost")
        if hook.is_remote and not job.host:
            return refuse("The hook is REMOTE, but the event has no host")
        try:
            command = invocation.build(hook, job.arguments, self._changes.services.config)
            script = self._changes.read(scripts.content, command.program)
        except Failure as failure:
            return refuse(failure.text)
        command.environment["ONE_EVENT_ID"] = str(queued.oid)
        target = Target(job.driver, job.host) if hook.is_remote else None
        return await self._execute(command, target, script)
