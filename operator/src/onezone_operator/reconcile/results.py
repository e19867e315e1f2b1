"""Plans to refresh the conditions of a finished OneZoneTask or OneZoneBackup (a request).

GitOps tools judge a resource by the rules of kstatus. They would misread a request whose spec has
changed since it finished, or whose stored failure lacks the condition Stalled.
"""

from datetime import datetime
from typing import Any

from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.request import Request
from onezone_operator.reconcile.backup.ownership import zone_backups
from onezone_operator.reconcile.steps import ReportBackup, ReportTask, Step
from onezone_operator.reconcile.verdict import Verdict, progress


def plan_results(zone: OneZone, observed: ObservedZone, now: datetime) -> Step | None:
    """Return the step that refreshes the first finished request with outdated conditions, or
    None.
    """
    for task in observed.tasks:
        if fields := _restated(task, now):
            return ReportTask(task, task.status.model_copy(update=fields))
    for backup in zone_backups(zone, observed):
        if fields := _restated(backup, now):
            return ReportBackup(backup, backup.status.model_copy(update=fields))
    return None


def _restated(request: Request, now: datetime) -> dict[str, Any] | None:
    """Return status fields that repeat a finished request's result with current conditions.

    Return None if the task or backup is unfinished, or its status is up to date.
    """
    outcome = request.status.outcome
    if outcome is None or not request.is_finished:
        return None
    is_complete = request.has_succeeded or len(request.status.conditions) > 1
    if is_complete and request.status.observed_generation == request.metadata.generation:
        return None
    return progress(request, Verdict(outcome.status, outcome.reason, request.status.message), now)
