"""Rows of Activity for stored failures: errors in the logs of VMs, and other objects' failed tasks.

They do not depend on the audit trail. Each has a ``source``: the type of its object, and the number
of its log line or task.
"""

from oned.console import messages, task_states
from oned.console import tasks as labels
from oned.console.names import Names
from oned.console.views.base import Json
from oned.model.calls.call import Call
from oned.model.calls.tasks import TASKS, Status, Subject, Task
from oned.resources.vms.history import lines
from oned.resources.vms.history.events import SCHEDULE, Stage
from oned.resources.vms.history.lines import Line
from oned.resources.vms.methods import endings

_FAILED = "SELECT id, oid FROM object_tasks WHERE status = ? AND subject = ?"
_STARTS_TRIED = 2
"""An operation may begin while the one before it, such as a reboot, has yet to fail."""


def of_line(oid: int, line: Line) -> Json:
    """Return the row for an error in the log of the VM ``oid``.

    A task that the leader could not begin is "refused", as in the row of its audit record.
    """
    row: Json = {"key": f"{oid}-{line.number}", "source": ("vm", line.number), "id": oid, "vm": oid}
    for event in line.events:
        if event.stage is Stage.REFUSED:
            row |= {"status": "refused", "seconds": None, "via": "server", "author": "a schedule"}
            if event.kind != SCHEDULE:
                row |= {"task": labels.of_operation(event.kind), "author": "a job or schedule"}
    return row | {"time": line.time, "reason": messages.plain(line.message)}


def operation_of(call: Call, oid: int, number: int) -> Json:
    """Return the label and duration of the operation that failed with this error line, if any."""
    for first in lines.newest(call.reader, oid, "<STAGE>started<", _STARTS_TRIED, number):
        ending = endings.find(call, oid, first)
        if first.start and number in ending.errors:
            seconds = task_states.of_ending(oid, first, ending).seconds
            return {"task": labels.of_operation(first.start.kind), "seconds": seconds}
    return {"seconds": None}


async def of_objects(
    call: Call, names: Names, subjects: list[tuple[str, int]] | None, until: int, most: int
) -> list[Json]:
    """Return rows for the ``most`` newest failed tasks of visible images and backup jobs.

    Administrators also get those of deleted ones. ``subjects`` limits the objects unless it is
    None, and ``until`` limits the time unless it is 0.
    """
    failed: list[int] = []
    for subject in (Subject.IMAGE, Subject.BACKUPJOB):
        sql = _FAILED + (f" AND ended < {until:d}" if until else "")
        objects = {
            int(number or 0): int(oid or 0)
            for number, oid in call.reader.rows(sql, (Status.FAILED.value, subject.value))
            if subjects is None or (subject.noun, oid) in subjects
        }
        visible = set(objects.values())
        if not call.caller.is_admin:
            visible = await names.visible(subject.noun, list(visible))
        failed += [number for number, oid in objects.items() if oid in visible]
    newest = (TASKS.get(call.reader, number) for number in sorted(failed, reverse=True)[:most])
    return [_of_task(task) for task in newest if task]


def _of_task(task: Task) -> Json:
    """Return the row for a failed task of an image or a backup job."""
    state = task_states.of_row(task)
    is_job = task.subject == Subject.BACKUPJOB
    return {
        "key": f"task-{task.id}",
        "source": state.errors[0],
        "id": task.oid,
        "time": task.ended,
        "task": labels.of_call("backupjob.run" if is_job else task.method, {}),
        "reason": state.reason,
        "seconds": state.seconds,
    }
