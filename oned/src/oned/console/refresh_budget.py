"""Limits the CPU time that a server spends on keeping open pages current.

Each refresh of a view adds its duration to the view's *debt*, and a view that is in debt waits. The
budget repays debts in equal parts for each user, and for each of a user's views. So only views that
change constantly or cost much are slowed, and no view can hold up a quiet one.
"""

from collections import Counter
from collections.abc import Callable, Hashable
from dataclasses import dataclass

_CORE_SHARE = 0.02
"""The budget, in seconds per second. Heartbeats and checks for changes come on top."""
_SAVINGS_MAX_SECONDS = 0.25
"""Unused budget is saved up to this amount, so that a burst of changes is shown without delay."""
_TOLERATED_SECONDS = 0.015
"""A debt up to this amount, about five refreshes of a VM's page, delays nothing."""
_DELAY_MAX_SECONDS = 60.0
"""After this long a view is refreshed whatever its debt."""
_REPAYMENT_INTERVAL_SECONDS = 0.25


@dataclass(slots=True)
class _Debt:
    uid: int
    seconds: float
    expires_at: float


class RefreshBudget:
    """The debts of one server's views. ``clock`` returns monotonic seconds."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._debts: dict[Hashable, _Debt] = {}
        self._savings = _SAVINGS_MAX_SECONDS
        self._repaid_at = clock()

    def charge(self, view: Hashable, uid: int, seconds: float) -> None:
        """Add the duration of a refresh to the debt of a view of the user ``uid``."""
        if former := self._debts.get(view):
            seconds += former.seconds
        self._debts[view] = _Debt(uid, seconds, self._clock() + _DELAY_MAX_SECONDS)

    def allows(self, view: Hashable) -> bool:
        """Repay debts with the budget that has accrued, and return whether the view may refresh."""
        if (now := self._clock()) - self._repaid_at >= _REPAYMENT_INTERVAL_SECONDS:
            self._repay(now)
        debt = self._debts.get(view)
        return debt is None or debt.seconds <= _TOLERATED_SECONDS

    def remove(self, view: Hashable) -> None:
        """Drop the debt of a view that is no longer shown."""
        self._debts.pop(view, None)

    def forgive(self, uid: int) -> None:
        """Drop the debts of a user's views, so that their next change is shown immediately."""
        self._debts = {view: debt for view, debt in self._debts.items() if debt.uid != uid}

    def _repay(self, now: float) -> None:
        """Divide the savings and the new budget among the debts. Drop paid and expired ones."""
        accrued = (now - self._repaid_at) * _CORE_SHARE
        self._savings = available = min(self._savings + accrued, _SAVINGS_MAX_SECONDS)
        self._repaid_at = now
        views_by_user = Counter(debt.uid for debt in self._debts.values())
        for view, debt in list(self._debts.items()):
            payment = min(debt.seconds, available / len(views_by_user) / views_by_user[debt.uid])
            debt.seconds -= payment
            self._savings -= payment
            if not debt.seconds or now >= debt.expires_at:
                del self._debts[view]
