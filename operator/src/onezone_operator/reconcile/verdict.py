"""The value of a condition, and how it is written to the status of a zone, task or backup."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Literal

from onezone_operator.models.base import timestamp
from onezone_operator.models.request import SUCCEEDED, Request
from onezone_operator.models.status import Condition

TEXT_MAX = 1024
"""Longest message in the status of a task or backup, in characters."""


@dataclass(frozen=True, slots=True)
class Verdict:
    """Status, reason and message of one condition."""

    status: Literal["True", "False", "Unknown"]
    reason: str
    message: str = ""

    @property
    def holds(self) -> bool:
        return self.status == "True"

    def as_condition(
        self, kind: str, before: Condition | None, generation: int, now: datetime
    ) -> Condition:
        """Build the condition. Its transition time changes only if its status does."""
        kept = before if before is not None and before.status == self.status else None
        return Condition(
            type=kind,
            status=self.status,
            reason=self.reason,
            message=self.message,
            last_transition_time=kept.last_transition_time if kept else timestamp(now),
            observed_generation=generation,
        )


def progress(request: Request, verdict: Verdict, now: datetime) -> dict[str, Any]:
    """Return the fields of a task's or backup's status that report this verdict."""
    generation, message = request.metadata.generation, verdict.message[:TEXT_MAX]
    condition = replace(verdict, message=message).as_condition(
        SUCCEEDED, request.status.outcome, generation, now
    )
    fields = {"observed_generation": generation, "message": message, "conditions": [condition]}
    return fields if verdict.status == "Unknown" else {**fields, "completed_at": timestamp(now)}
