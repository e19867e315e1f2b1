"""State that is kept between reconciliations of a zone, mostly to avoid futile retries.

Losing it costs a few API calls, and the copies from which deleted Secrets are restored.
"""

from collections.abc import Collection
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from onezone_operator import naming
from onezone_operator.handlers.keys import KeyMemory
from onezone_operator.handlers.refusals import Refusals
from onezone_operator.kube.memos import MemoFailures
from onezone_operator.models.observed import ObjectKey
from onezone_operator.reconcile.steps import ApplyObjects, Step

REPEATS_MAX = 3
"""An object that drifts again right after this many writes in a row is contested: something else,
such as an admission webhook, keeps changing it.
"""

CONTEST_PAUSE = timedelta(seconds=60)
"""A contested object is written once per interval, and does not block other steps meanwhile."""


ASK_AGAIN = timedelta(minutes=10)
"""A refused volume expansion is retried after this time, and when the operator starts.

The storage class may allow it by then, and no event reports that.
"""

SILENCE_KEPT = timedelta(seconds=1)
"""A reconciliation that follows a poll this closely does not wait again for a silent server."""


@dataclass(slots=True)
class _Attempts:
    digest: str
    count: int
    last: datetime


@dataclass(slots=True)
class ZoneMemory:
    """The retry state of one zone.

    Attributes:
        failed_step: the last step that failed in the zone, as long as it is still the planned one.
        failure: its error message.
        is_failure_lasting: a retry is unlikely to help.
        asked_at: when a volume expansion was last requested.
        refusals: the steps that Kubernetes has refused.
    """

    failed_step: Step | None = None
    failure: str = ""
    asked_at: datetime | None = None
    is_failure_lasting: bool = False
    refusals: Refusals = field(default_factory=Refusals, kw_only=True)
    keys: KeyMemory = field(default_factory=KeyMemory, kw_only=True, compare=False)
    memo_failures: MemoFailures = field(default_factory=MemoFailures, kw_only=True)
    _attempts: dict[ObjectKey, _Attempts] = field(default_factory=dict)
    _silence: tuple[datetime, Collection[str]] | None = field(default=None, init=False)

    def note_silence(self, addresses: Collection[str], now: datetime) -> None:
        """Record the addresses at which no server has answered a poll."""
        self._silence = now, addresses

    def take_silence(self, now: datetime) -> Collection[str]:
        """Return the addresses that a poll has just found silent, and forget them."""
        since, addresses = self._silence or (now, ())
        self._silence = None
        return addresses if abs(now - since) < SILENCE_KEPT else ()

    def contested(self, now: datetime) -> frozenset[ObjectKey]:
        """Return the objects whose writes are paused, because something keeps reverting them."""
        return frozenset(
            key
            for key, attempts in self._attempts.items()
            if attempts.count >= REPEATS_MAX and now - attempts.last < CONTEST_PAUSE
        )

    def has_retries(self, now: datetime) -> bool:
        """Return True if a write has failed or is paused, and a reconciliation must repeat it."""
        return bool(self.refusals.steps or self.contested(now) or self.memo_failures.any_waits(now))

    def may_ask_again(self, now: datetime) -> bool:
        """Whether it is time to retry a refused volume expansion."""
        return self.asked_at is None or now - self.asked_at >= ASK_AGAIN

    def note_step(self, step: Step, now: datetime) -> None:
        """Record the objects that the executed ``step`` has written, if it is an ``ApplyObjects``.

        For each, count how often in a row it got the same content, which reveals that something
        keeps reverting it. After any step, the counts of all other objects are dropped, unless
        their writes are paused for that reason.
        """
        written: dict[ObjectKey, str] = {}
        if isinstance(step, ApplyObjects):
            for manifest in step.manifests:
                metadata = manifest["metadata"]
                digest = metadata["annotations"][naming.DESIRED_ANNOTATION]
                written[manifest["kind"], metadata["name"]] = digest
        paused = self.contested(now)
        for key in [key for key in self._attempts if key not in written and key not in paused]:
            del self._attempts[key]
        for key, digest in written.items():
            before = self._attempts.get(key)
            same = before is not None and before.digest == digest
            count = before.count + 1 if before is not None and same else 1
            self._attempts[key] = _Attempts(digest, count, now)
