"""The value of a condition, and how it is written to the status of a zone, task or backup.

A ``Verdict`` is the status, reason and message of one status condition. A ``Standing`` says which
one of the conditions Reconciled, Reconciling and Stalled is true.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Literal

from onezone_operator.models.base import timestamp
from onezone_operator.models.request import SUCCEEDED, Request
from onezone_operator.models.status import Condition

TEXT_MAX = 1024
"""Longest message in the status of a task or backup, in characters."""

STANDINGS = ("Reconciled", "Reconciling", "Stalled")
"""The conditions that every kind has."""


@dataclass(frozen=True, slots=True)
class Verdict:
    """Status, reason and message of one condition."""

    status: Literal["True", "False", "Unknown"]
    reason: str
    message: str = ""

    @property
    def holds(self) -> bool:
        """Whether the condition's status is "True"."""
        return self.status == "True"

    def as_condition(
        self, kind: str, before: Condition | None, generation: int, now: datetime
    ) -> Condition:
        """Return this verdict as a condition of type ``kind``.

        The transition time is that of the previous condition ``before`` if the status is the same,
        or else ``now``.
        """
        kept = before if before is not None and before.status == self.status else None
        return Condition(
            type=kind,
            status=self.status,
            reason=self.reason,
            message=self.message,
            last_transition_time=kept.last_transition_time if kept else timestamp(now),
            observed_generation=generation,
        )


@dataclass(frozen=True, slots=True)
class Standing:
    """Whether a spec is in force, as three conditions of which exactly one is True.

    kstatus reads Reconciling and Stalled. Reconciled is for ``kubectl wait``, which takes only one.
    """

    kind: str
    reason: str
    message: str

    @classmethod
    def reconciled(cls, reason: str, message: str) -> Standing:
        """Return the state Reconciled: the spec has been applied."""
        return cls("Reconciled", reason, message)

    @classmethod
    def reconciling(cls, reason: str, message: str) -> Standing:
        """Return the state Reconciling: the spec will be applied without a user's help."""
        return cls("Reconciling", reason, message)

    @classmethod
    def stalled(cls, reason: str, message: str) -> Standing:
        """Return the state Stalled: the spec is refused, or something must be corrected first."""
        return cls("Stalled", reason, message)

    @property
    def verdicts(self) -> dict[str, Verdict]:
        """The conditions by type. All have the reason; only the true one has the message."""
        true = Verdict("True", self.reason, self.message)
        return {
            kind: true if kind == self.kind else Verdict("False", self.reason) for kind in STANDINGS
        }


def as_conditions(
    verdicts: Mapping[str, Verdict], before: Iterable[Condition], generation: int, now: datetime
) -> list[Condition]:
    """Convert ``verdicts``, keyed by condition type, to a list of conditions.

    A condition keeps its transition time if ``before``, the previous conditions, has it with the
    same status.
    """
    known = {condition.type: condition for condition in before}
    return [
        verdict.as_condition(kind, known.get(kind), generation, now)
        for kind, verdict in verdicts.items()
    ]


def progress(
    request: Request, verdict: Verdict, now: datetime, *, is_refused: bool = False
) -> dict[str, Any]:
    """Return the status fields that make ``verdict`` the condition Succeeded of a task or backup.

    They are the conditions, the message, the observed generation and, unless the verdict is
    Unknown, the completion time. ``is_refused`` sets Stalled on a request that has not failed, but
    cannot start as it is.
    """
    generation = request.metadata.generation
    message = verdict.message[:TEXT_MAX]
    if verdict.holds:
        standing = Standing.reconciled(verdict.reason, message)
    elif is_refused or verdict.status == "False":
        standing = Standing.stalled(verdict.reason, message)
    else:
        standing = Standing.reconciling(verdict.reason, message)
    verdicts = {SUCCEEDED: replace(verdict, message=message)} | standing.verdicts
    conditions = as_conditions(verdicts, request.status.conditions, generation, now)
    fields = {"observed_generation": generation, "message": message, "conditions": conditions}
    if verdict.status == "Unknown":
        return fields
    return {**fields, "completed_at": request.status.completed_at or timestamp(now)}
