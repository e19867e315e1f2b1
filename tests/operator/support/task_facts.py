"""Builders of tasks for tests, and the steps that they lead to."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

from onezone_operator.models.observed import ObservedVolume
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.reconcile import plan
from onezone_operator.reconcile.steps import (
    ReportTask,
)
from onezone_operator.reconcile.tasks import timestamp
from tests.operator.support.facts import NOW, build_observed, build_zone

ONE = build_zone(replicas=3)
STARTED = {"startedAt": timestamp(NOW)}


def task(kind: str, *, name: str = "task", age: int = 0, **spec: Any) -> OneZoneTask:
    status = spec.pop("status", {})
    return OneZoneTask.model_validate(
        {
            "metadata": {
                "name": name,
                "namespace": "front",
                "uid": f"uid-{name}",
                "creationTimestamp": timestamp(NOW - timedelta(seconds=age)),
            },
            "spec": {"zoneRef": {"name": "zone"}, "type": kind, **spec},
            "status": status,
        }
    )


def started(kind: str, *, record: dict[str, Any] | None = None, **spec: Any) -> OneZoneTask:
    return task(kind, status={**STARTED, **(record or {})}, **spec)


def volumes(*ordinals: int, **changes: Any) -> tuple[ObservedVolume, ...]:
    return tuple(
        replace(ObservedVolume(f"data-zone-{each}", is_bound=True, uid=f"claim-{each}"), **changes)
        for each in ordinals
    )


def observed(*tasks: OneZoneTask, zone=ONE, **changes: Any):
    changes.setdefault("volumes", volumes(0, 1, 2))
    return build_observed(zone, tasks=tuple(sorted(tasks, key=lambda each: each.order)), **changes)


def step_of(*tasks: OneZoneTask, zone=ONE, now=NOW, **changes: Any):
    return plan(zone, observed(*tasks, zone=zone, **changes), now)


def outcome(step: Any) -> tuple[str, str]:
    assert isinstance(step, ReportTask), step
    assert step.status.outcome is not None
    return step.status.outcome.status, step.status.message


def failure(step: Any) -> str:
    status, message = outcome(step)
    assert status == "False"
    assert step.status.completed_at == timestamp(NOW)
    return message
