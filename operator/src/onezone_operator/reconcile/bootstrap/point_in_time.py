"""Checks the target of a point-in-time Restore task before the servers are stopped.

The archive of a zone's log can hold several histories (timelines): each restore begins a new one.
"""

from datetime import datetime

from onezone_operator.models.observed import ServerReport
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.models.recovery import RecoveryTarget

_ADVICE = '"onedb archive-list" in a server\'s pod shows what can be restored'


def find_unreachable(
    target: RecoveryTarget, leader: ServerReport | None, now: datetime
) -> str | None:
    """Return why the archive cannot contain the target, or None if no reason is known.

    The leader's report describes the archive. A failed restore leaves the zone stopped, so the task
    waits instead.
    """
    time = None if target.time is None else datetime.fromisoformat(target.time)
    if time is not None and time > now:
        return f"{target.time} is in the future"
    if leader is None or (window := leader.archive) is None:
        return None
    if target.history not in (None, window.history):
        return None
    if window.is_failing or window.since is None:
        return f"The archive is not up to date: see /status of {leader.name}"
    if target.index is not None and target.index > leader.commit:
        return f"The log has no entry {target.index} yet"
    is_early = target.index is not None and target.index < window.first_index
    if is_early or (time is not None and time < window.since):
        return (
            f"The zone's history {window.history} can be restored from entry {window.first_index},"
            f" at {window.since.isoformat()}. For an earlier history, name it in a new task:"
            f" {_ADVICE}"
        )
    return None


def describe_loss(target: RecoveryTarget) -> str:
    """Return the warning for the task's preview that changes after ``target`` are lost."""
    point = target.time or (f"entry {target.index}" if target.index else "the end of the archive")
    return (
        f"Everything that was changed after {point} is lost. VMs that were created since keep"
        " running: 'kubectl onezone reclaim' takes them in afterwards."
    )


def pinned_history(task: OneZoneTask, leader: ServerReport | None) -> str | None:
    """Return the history to restore from: the one that the task names, or else the leader's.

    Return None if the task restores no archive, or neither is known.
    """
    if (target := task.spec.archive) is None:
        return None
    return target.history or (leader.archive.history if leader and leader.archive else None)


def target_of(task: OneZoneTask) -> RecoveryTarget | None:
    """Return the task's spec.archive, with ``history`` set to the one recorded when it started.

    Return None if the task has no spec.archive.
    """
    target = task.spec.archive
    return target and target.model_copy(update={"history": task.status.history})
