"""The core's timeouts. All times are the caller's monotonic seconds."""

from __future__ import annotations

import math
from dataclasses import dataclass

NEVER = math.inf
"""Later than any time: a deadline that is not set."""

NOT_YET = -NEVER
"""Earlier than any time: an event that has not happened."""


@dataclass(frozen=True, slots=True)
class Options:
    """Timers in seconds.

    Attributes:
        election_timeout: the shortest silence of a leader that starts an election; each server
            waits one to two times as long, at random.
        heartbeat: the interval between heartbeats.
        commit_delay: how long a new commit index may wait for a request to carry it. A single
            writer's next entry usually comes sooner. With 0, it is sent immediately.
    """

    election_timeout: float = 1.0
    heartbeat: float = 0.15
    commit_delay: float = 0.005

    @property
    def lease(self) -> float:
        """For how long a voter that has heard this leader votes for no other candidate.

        Each heartbeat renews the lease, and one round of replies may be late. When the leader's
        process is known to have ended, an election waits only this long.
        """
        return min(2 * self.heartbeat, self.election_timeout)
