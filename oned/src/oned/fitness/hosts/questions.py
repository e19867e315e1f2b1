"""Defines questions, by which a server asks its peers to try logging in to a host.

An answer repeats its question's timestamp, and is about attempts that began after the question
arrived. So the order of attempts on different servers is known without comparing their clocks. A
``Board`` holds up to ``size`` open questions of one server. If there are more hosts to ask about,
they take turns of ``turn_seconds``.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from typing import NamedTuple

from oned.fitness.hosts.logins import NEVER, Outcome


class Question(NamedTuple):
    """Asks to try a host, now and repeatedly. ``stamp`` is the asker's monotonic time."""

    host: str
    stamp: float
    is_for_fencing: bool = False


class Answer(NamedTuple):
    """The last attempt since a question.

    Attributes:
        outcome: None if the host is silent, but not yet for long enough to count.
        is_repeated: the attempt before it had the same outcome, and was also after the question.
    """

    asker: str
    question: Question
    outcome: Outcome | None
    is_repeated: bool


@dataclass(frozen=True, slots=True)
class HostFacts:
    """The questions and answers that a server sends its peers; empty while all hosts answer."""

    questions: tuple[Question, ...] = ()
    answers: tuple[Answer, ...] = ()


class Heard(NamedTuple):
    """A server's answer, and when it last arrived."""

    outcome: Outcome | None
    is_repeated: bool
    at: float


@dataclass(slots=True)
class Asked:
    """An open question of this server.

    Attributes:
        reached_at: when it first heard that a peer has reached the host.
    """

    opened: float
    stamp: float
    heard: dict[str, Heard] = field(default_factory=dict)
    reached_at: float | None = None


class Board:
    """At most ``size`` open questions. If more are wanted, they take turns of ``turn_seconds``."""

    def __init__(self, size: int, turn_seconds: float) -> None:
        self.open: dict[str, Asked] = {}
        self._size = size
        self._turn_seconds = turn_seconds
        self._last_turn: dict[str, float] = {}

    def arrange(
        self, wanted: Collection[str], now: float, stays: Callable[[Asked], bool] = lambda _: False
    ) -> None:
        """Open questions about as many ``wanted`` hosts as fit, and close all other questions.

        An open question keeps its place during its turn, and afterwards while ``stays`` returns
        True for it. Free places go to the hosts that have waited longest.
        """

        def place(host: str) -> tuple[bool, float]:
            """Return a sort key: hosts that keep their question first, then by their last turn."""
            asked = self.open.get(host)
            is_kept = asked is not None and (
                now - asked.opened < self._turn_seconds or stays(asked)
            )
            return not is_kept, self._last_turn.get(host, NEVER)

        chosen = sorted(wanted, key=place)[: self._size]
        self.open = {host: self.open.get(host) or Asked(now, now) for host in chosen}
        self._last_turn = {host: at for host, at in self._last_turn.items() if host in wanted}
        self._last_turn |= {host: asked.opened for host, asked in self.open.items()}

    def questions(self, *, is_for_fencing: bool) -> list[Question]:
        """Return the open questions, sorted by host, each with the flag ``is_for_fencing``."""
        return sorted(
            Question(host, asked.stamp, is_for_fencing) for host, asked in self.open.items()
        )

    def hear(self, server: str, answer: Answer, now: float) -> None:
        """Store a server's answer, if its question is still open and has the same timestamp."""
        host, stamp, _ = answer.question
        if (asked := self.open.get(host)) and asked.stamp == stamp:
            asked.heard[server] = Heard(answer.outcome, answer.is_repeated, now)
