"""Linearizable reads on a follower, with the read index protocol (dissertation, 6.4).

The follower sends numbered questions to its leader, which answers each with an index once it has
confirmed that it led when the question arrived. When the follower has applied that index, its
tables have everything that was acknowledged before the question was sent. That holds even if the
leader changes afterwards.

A question is sent in two ways. A read index request is sent as soon as a read waits. There is only
one at a time, and it covers all reads that arrived before it. In addition, the first reply to each
heartbeat piggybacks a question, which a later append request answers. That costs no message, and
bounds the staleness of the follower's tables.
"""

from collections import deque
from collections.abc import Callable

from oned.raft.timing import NEVER, NOT_YET
from oned.raft.types import Index

QUESTIONS = 64
"""How many questions are remembered. An answer to an older one is ignored."""

ANSWERS = 16
"""The most answers that wait to be applied. Beyond that, the newest replaces the last."""

_NUMBERS = 1 << 52
"""Numbers start at random below this, so a restarted server ignores answers to its last run."""


class Reads:
    """One follower's questions, their answers, and the reads that wait for them.

    Attributes:
        reached: the newest question whose answer is applied here.
        fresh_at: when that question was sent. Everything acknowledged earlier is applied.
        outstanding: the question of the current read index request; 0 for none.
        deadline: when that request must be repeated or abandoned.
        heartbeat: the leader's round whose reply piggybacked the last question.
    """

    __slots__ = (
        "_answers",
        "_failed",
        "_give_up_at",
        "_last",
        "_questions",
        "_random",
        "_wanted",
        "deadline",
        "fresh_at",
        "heartbeat",
        "outstanding",
        "reached",
    )

    def __init__(self, random: Callable[[], float]) -> None:
        self.reached = 0
        self.fresh_at = NOT_YET
        self.outstanding = 0
        self.deadline = NEVER
        self.heartbeat = 0
        self._random = random
        self._last = 0
        self._questions: deque[tuple[int, float]] = deque(maxlen=QUESTIONS)
        self._answers: deque[tuple[int, Index, float]] = deque()
        self._give_up_at = NEVER
        self._wanted = 0
        self._failed = 0

    def put(self, now: float) -> int:
        """Create a question, and return its number."""
        self._last = self._newest() + 1
        self._questions.append((self._last, now))
        return self._last

    def join(self) -> int:
        """Register a read, and return its ticket: the lowest question number that can cover it."""
        self._wanted = self._newest() + 1
        return self._wanted

    def outcome(self, ticket: int) -> bool | None:
        """Return True if a read may proceed, False if it has failed, and None while it waits."""
        if self.reached >= ticket:
            return True
        if self._answers and self._answers[-1][0] >= ticket:
            return None
        return False if ticket <= self._failed else None

    @property
    def must_ask(self) -> bool:
        """Whether reads are waiting, and no request is outstanding."""
        return not self.outstanding and self._wanted > 0

    @property
    def waits_for_entries(self) -> bool:
        """Whether an answer names an index that is not applied yet."""
        return bool(self._answers)

    def sent(self, now: float, *, retry_seconds: float, max_wait_seconds: float) -> int:
        """Record a new read index request for all waiting reads, and return its question's number.

        The caller sends the request. It is due for a retry after ``retry_seconds``, and fails after
        ``max_wait_seconds``.
        """
        self.outstanding = self.put(now)
        self._give_up_at = now + max_wait_seconds
        self.deadline = min(now + retry_seconds, self._give_up_at)
        return self.outstanding

    def repeat(self, now: float, retry_seconds: float) -> bool:
        """Return True and set the next deadline if the outstanding request should be sent again.

        If it has timed out, fail the waiting reads and return False.
        """
        if now >= self._give_up_at:
            self.give_up()
            return False
        self.deadline = min(now + retry_seconds, self._give_up_at)
        return True

    def give_up(self) -> None:
        """Fail the reads that have no answer yet."""
        self._failed = self._last = max(self._wanted, self._last)
        self.outstanding = self._wanted = 0
        self.deadline = self._give_up_at = NEVER

    def answer(self, number: int, index: Index) -> None:
        """Record the leader's answer to question ``number``: its reads may proceed once ``index``
        is applied.

        This covers all earlier questions too. An answer to an unknown or already answered question
        is ignored.
        """
        questions = self._questions
        if not questions or not questions[0][0] <= number <= questions[-1][0]:
            return  # a duplicate, too old, or from a previous run of this server
        while questions[0][0] < number:
            questions.popleft()
        if questions[0][0] != number:
            return
        answer = (number, index, questions.popleft()[1])
        if len(self._answers) < ANSWERS:
            self._answers.append(answer)
        else:
            self._answers[-1] = answer
        if number >= self._wanted:
            self._wanted = 0
        if number >= self.outstanding:
            self.outstanding = 0
            self.deadline = self._give_up_at = NEVER

    def applied(self, index: Index) -> None:
        """Release the reads whose read index is at most ``index``, which is now applied."""
        while self._answers and self._answers[0][1] <= index:
            self.reached, _, at = self._answers.popleft()
            self.fresh_at = max(self.fresh_at, at)

    def _newest(self) -> int:
        """Return the last question number, and choose a random starting number on first use."""
        if not self._last:
            self._last = 1 + int(self._random() * _NUMBERS)
        return self._last
