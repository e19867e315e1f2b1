"""Remembers the steps of one zone that Kubernetes has refused, and when to retry them."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime

from onezone_operator.backoff import Backoff
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.refusals import RefusedStep

RETRY = Backoff(1.0, 10.0)
"""No watch reports that a quota or a policy has changed, so the longest pause is short."""

UNANSWERED_MAX = 3
"""A step that gets no usable answer this often counts as refused, as by a webhook that is down."""

REMEMBERED_MAX = 64


@dataclass(frozen=True, slots=True)
class _Failure:
    refused: RefusedStep | None
    attempts: int
    last: datetime


@dataclass(slots=True)
class Refusals:
    """Failed steps by ``reconcile.refusals.step_key``."""

    _failures: dict[str, _Failure] = field(default_factory=dict)
    _inputs: object = field(default=None, compare=False)

    @property
    def steps(self) -> dict[str, RefusedStep]:
        """The steps that count as refused, the oldest first."""
        return {key: failure.refused for key, failure in self._failures.items() if failure.refused}

    def note_inputs(self, zone: OneZone, observed: ObservedZone) -> None:
        """Forget all failures if the spec, the credentials or the token changed since last time.

        A user may have corrected their cause.
        """
        credentials = observed.objects.get(("Secret", zone.auth_secret_name), {})
        version = credentials.get("metadata", {}).get("resourceVersion")
        inputs = zone.metadata.generation, version, observed.token
        if inputs != self._inputs:
            self._failures.clear()
            self._inputs = inputs

    def note_failure(
        self, key: str, refused: RefusedStep, now: datetime, *, is_answered: bool
    ) -> bool:
        """Record a failed attempt, and return whether the step counts as refused."""
        before = self._failures.get(key, _Failure(None, 0, now))
        attempts = before.attempts + 1
        counts = is_answered or before.refused is not None or attempts >= UNANSWERED_MAX
        self._failures[key] = _Failure(refused if counts else None, attempts, now)
        if len(self._failures) > REMEMBERED_MAX:
            self.forget(next(iter(self._failures)))
        return counts

    def due(self, now: datetime) -> set[str]:
        """Return the refused steps whose pause is over, also if the clock was set back."""
        return {
            key
            for key, failure in self._failures.items()
            if failure.refused
            and abs(now - failure.last).total_seconds() >= RETRY.seconds(failure.attempts)
        }

    def forget(self, *keys: str) -> None:
        """Forget steps that have succeeded, or are no longer needed."""
        for key in keys:
            self._failures.pop(key, None)
