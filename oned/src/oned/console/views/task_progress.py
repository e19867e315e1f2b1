"""Console views that follow tasks: the work that continues after a call was answered."""

from collections.abc import Hashable, Sequence
from functools import cached_property

from oned.console.task_states import UNFINISHED, TaskState, TaskStates
from oned.console.viewer import catch_up
from oned.console.views.base import Json, Query, View
from oned.console.views.operations import OperationsView
from oned.model.calls.tasks import TASKS, Handle
from oned.resources.accounts import receipts
from oned.resources.vms.model import Vm

PROGRESS_SECONDS = 2
"""How often the progress of running tasks is read. Younger tasks show none."""

_CATCH_UP_SECONDS = 0.3


class TaskView(View):
    """The base of views that show the states of tasks."""

    _is_running = False
    _progress: tuple[int, dict[tuple[str, int], Json]] = (-1, {})

    @cached_property
    def _task_states(self) -> TaskStates:
        return TaskStates(self.viewer, self.shared.journal)

    def _task_stamp(self) -> Hashable:
        """Return a value that changes with the rows of tasks, and periodically while one runs."""
        viewer = self.viewer
        return viewer.versions(TASKS.name), self._is_running and viewer.every(PROGRESS_SECONDS)

    async def _read_tasks(self, calls: Sequence[Sequence[Handle]]) -> list[TaskState]:
        """Return a state for each call's handles, with the progress that hosts report."""
        states = await self._task_states.read(calls)
        self._is_running = any(state.status == "running" for state in states)
        latest = self.viewer.services.now() - PROGRESS_SECONDS
        busy = {state.busy for state in states if state.busy and (state.began or 0) <= latest}
        operations = await self._read_progress(busy) if busy else {}
        for position, state in enumerate(states):
            if state.busy in busy and (operation := operations.get(state.busy)):
                text = operation.get("output") or operation["doing"]
                states[position] = state._replace(reason=text, percent=operation.get("percent"))
        return states

    async def _read_progress(self, busy: set[tuple[str, int]]) -> dict[tuple[str, int], Json]:
        """Return rows of ``OperationsView`` by object, cached for ``PROGRESS_SECONDS``."""
        period = self.viewer.every(PROGRESS_SECONDS)
        if self._progress[0] != period:
            only = dict(busy) if len(busy) == 1 else {}
            query = Query("operations", only.get("vm", -1), image=only.get("image", -1))
            rows = (await OperationsView(self.viewer, self.shared, query).read())["rows"]
            self._progress = period, {(row["subject"], row["id"]): row for row in rows}
        return self._progress[1]


class SubmittedView(TaskView):
    """The tasks of the user's submitted forms, from the idempotency key in ``search`` on.

    It reads the user's receipts, so it works without the audit trail, and on any server.
    """

    _is_current = False

    def stamp(self) -> Hashable:
        """Return a value that changes with VMs and tasks, and each second until caught up."""
        vms = self.shared.journal.latest(Vm.KIND.table)
        return vms, self._task_stamp(), self._is_current or self.viewer.every(1)

    async def read(self) -> Json:
        """Return ``tasks`` by key, and the query's ``offset`` as ``serial``.

        A submit that was answered before the query, and is not listed, was complete at once, unless
        its key is at most ``horizon``. The result is empty until this server has caught up.
        """
        viewer = self.viewer
        self._is_current = self._is_current or await catch_up(viewer.api, _CATCH_UP_SECONDS)
        if not self._is_current:
            return {}
        reader = viewer.services.database.reader
        handles, horizon = receipts.tasks_since(reader, viewer.uid, self.query.search)
        states = await self._read_tasks([*handles.values()])
        by_key = dict(zip(handles, map(shown, states), strict=True))
        return {"tasks": by_key, "horizon": horizon, "serial": self.query.offset}


def shown(state: TaskState) -> Json:
    """Return a task's state for a page. ``since`` is set while it runs, and ``seconds`` after."""
    return {
        "status": state.status,
        "reason": state.reason,
        "percent": state.percent,
        "since": state.began if state.status in UNFINISHED else None,
        "seconds": state.seconds,
    }
