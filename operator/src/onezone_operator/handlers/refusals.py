"""Remembers the steps of one zone that Kubernetes has refused, and when to retry them.

A step's key is a string that identifies it across retries.
"""

from dataclasses import dataclass, field
from datetime import datetime

from cachetools import FIFOCache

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

    _failures: FIFOCache[str, _Failure] = field(default_factory=lambda: FIFOCache(REMEMBERED_MAX))
    _inputs: object = field(default=None, compare=False)

    @property
    def steps(self) -> dict[str, RefusedStep]:
        """The steps that count as refused, the oldest first."""
        return {key: failure.refused for key, failure in self._failures.items() if failure.refused}

    def note_inputs(self, zone: OneZone, observed: ObservedZone) -> None:
        """Forget all failures if the zone's spec, credentials or federation token have changed.

        A user may have corrected their cause. The current values are remembered for the next call.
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
        """Record a failed attempt of the step ``key``, and return True if it now counts as refused.

        It counts as soon as the API server has rejected it (``is_answered``), or after
        ``UNANSWERED_MAX`` attempts without a usable answer.
        """
        before = self._failures.get(key, _Failure(None, 0, now))
        attempts = before.attempts + 1
        counts = is_answered or before.refused is not None or attempts >= UNANSWERED_MAX
        self._failures[key] = _Failure(refused if counts else None, attempts, now)
        return counts

    def due(self, now: datetime) -> set[str]:
        """Return the keys of the refused steps whose retry is due, also if the clock was set
        back.
        """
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
