"""The core's timeouts. All times are the caller's monotonic seconds."""

import math
from dataclasses import dataclass

NEVER = math.inf
"""Later than any time: a deadline that is not set."""

NOT_YET = -NEVER
"""Earlier than any time: an event that has not happened."""


@dataclass(frozen=True, slots=True)
class Options:
    """Timers in seconds, and the size of a batch.

    Attributes:
        election_timeout: the shortest silence of a leader that starts an election; each server
            waits one to two times as long, at random.
        heartbeat: the interval between heartbeats.
        commit_delay: how long a new commit index may wait for a request to carry it. A single
            writer's next entry usually comes sooner. With 0, it is sent immediately.
        apply_batch: how many committed entries a follower gathers before it applies them, while
            more are on their way. With 1, it applies each at once.
    """

    election_timeout: float = 1.0
    heartbeat: float = 0.15
    commit_delay: float = 0.005
    apply_batch: int = 16

    @property
    def lease(self) -> float:
        """The seconds after a new heartbeat during which a voter votes for no other candidate.

        The leader relies on this *lease* to serve reads by itself. Each heartbeat renews it, and
        the replies may take a third of the interval. When the leader's process is known to have
        ended, an election waits only for the rest of the lease.
        """
        return min(1.5 * self.heartbeat, self.election_timeout)

    @property
    def loyalty(self) -> float:
        """The seconds after any message from its leader during which a voter ignores candidates.

        This does not apply once the leader's process is known to have ended. It outlasts one lost
        heartbeat, so that a server that is cut off finds no supporter.
        """
        return min(2 * self.heartbeat, self.election_timeout)
