"""Decides whether this server has lost hosts that others reach, and whether one may be fenced.

Servers exchange facts: questions, which ask all servers to try an SSH login to a host, and the
answers. A server asks about the hosts at which its own logins fail, and about those that it wants
to fence (power off).
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from typing import NamedTuple

from oned.fitness.hosts.logins import Logins, Outcome
from oned.fitness.hosts.questions import Answer, Asked, Board, Heard, HostFacts, Question
from oned.fitness.impairments import HOSTS, NO_HOSTS, Finding, listed
from oned.fitness.reports import FRESH_SECONDS

FAILING_HOSTS_MAX = 16
FAILING_TURN_SECONDS = 10.0
FENCINGS_MAX = 64

SILENT_SECONDS = 2.5
"""For how long a server's attempts must have failed before it calls a host silent."""
STALE_SECONDS = 15.0
"""An older attempt is no reason for fencing."""
ANSWER_SECONDS = 30.0
"""How long fencing waits for a peer that is connected, but does not answer."""

_CAUSES: dict[Outcome | None, str] = {
    Outcome.DENIED: "its SSH key is refused",
    Outcome.BROKEN_OFF: "the host key is unknown, or the handshake fails",
    Outcome.SILENT: "nothing accepts its connection",
    Outcome.UNTRIED: "its SSH key or config is unusable, or it cannot resolve the name",
}


class Objection(NamedTuple):
    """Why a host must not be fenced now. Unless it ``is_alive``, an answer is still awaited."""

    text: str
    is_alive: bool = False


@dataclass(slots=True)
class _Task:
    """A question that this server has received, and the outcome of its attempts since then."""

    arrived: float
    outcome: Outcome | None = None
    is_repeated: bool = False


class Reach:
    """One server's part in the comparison. It also answers its own questions.

    Args:
        factor: stretches the time limits, for slow hosts.

    Attributes:
        asked: the hosts that some server has asked about.
    """

    def __init__(self, name: str, factor: float = 1.0) -> None:
        """Start with no questions, for the server ``name``.

        A ``factor`` above 1 extends timeouts.
        """
        self.logins = Logins()
        self.asked: set[str] = set()
        self._name = name
        self._factor = max(factor, 1.0)
        self._failing_hosts = Board(FAILING_HOSTS_MAX, FAILING_TURN_SECONDS * self._factor)
        self._fencings = Board(FENCINGS_MAX, 1.5 * ANSWER_SECONDS * self._factor)
        self._to_fence: dict[str, None] = {}
        self._tasks: dict[str, dict[Question, _Task]] = {}

    # --- the exchange ------------------------------------------------------------------

    def facts(self, now: float) -> HostFacts:
        """Update which questions are open, and return this server's questions and answers.

        The result is also passed to ``hear``, because a server answers its own questions too.
        """
        self._failing_hosts.arrange(
            self.logins.failing, now, lambda asked: bool(_reached_by(asked, now))
        )
        self._fencings.arrange(self._to_fence, now)
        questions = (
            *self._failing_hosts.questions(is_for_fencing=False),
            *self._fencings.questions(is_for_fencing=True),
        )
        facts = HostFacts(questions, tuple(self._answers(now)))
        self.hear(self._name, facts, now)
        return facts

    def hear(self, server: str, facts: HostFacts, now: float) -> None:
        """Process a server's facts: store its questions, and its answers to this server's.

        The questions replace that server's earlier ones, and a new one may schedule a login.
        Questions about hosts that this server does not probe are ignored.
        """
        known = self._tasks.get(server, {})
        tasks = {}
        for question in facts.questions[: FAILING_HOSTS_MAX + FENCINGS_MAX]:
            if question.host in self.logins.trails:  # only hosts of this server's own tables
                tasks[question] = known.get(question) or _Task(now)
                if question not in known:
                    self._begin(server, question, now)
        self._tasks[server] = tasks
        self.keep(self._tasks)
        for answer in facts.answers:
            if answer.asker == self._name and answer.question.is_for_fencing:
                self._fencings.hear(server, answer, now)
            elif answer.asker == self._name != server:
                self._record_login_answer(server, answer, now)

    def keep(self, peers: Collection[str]) -> None:
        """Forget the questions received from servers other than this one and ``peers``.

        ``asked`` is then set to the hosts of the remaining questions.
        """
        self._tasks = {
            server: tasks for server, tasks in self._tasks.items() if server in (self._name, *peers)
        }
        self.asked = {question.host for tasks in self._tasks.values() for question in tasks}

    def record(self, host: str, outcome: Outcome, began: float, now: float) -> None:
        """Record the outcome of a login, also as the answer to earlier questions about the host.

        A success closes this server's own question about the failing host.
        """
        if not self.logins.record(host, outcome, began, now):
            return
        if outcome is Outcome.REACHED:
            self._failing_hosts.open.pop(host, None)
        for tasks in self._tasks.values() if host in self.asked else ():
            for question, task in tasks.items():
                if question.host == host and task.arrived <= began:
                    task.is_repeated = task.outcome is outcome
                    task.outcome = outcome

    def _begin(self, server: str, question: Question, now: float) -> None:
        """Schedule an urgent login to the host of a new question from ``server``.

        A question about fencing always gets one. Another question gets none if this server asked
        it, or if the host is failing and a login is already running.
        """
        trail = self.logins.failing.get(question.host)
        is_under_way = server == self._name or (trail is not None and trail.running)
        if question.is_for_fencing or not is_under_way:
            self.logins.hurry(question.host, now)

    def _answers(self, now: float) -> Iterator[Answer]:
        """Yield an answer to each received question whose host has been tried since it arrived.

        If the host accepted no connection, an attempt older than ``STALE_SECONDS`` gives no answer.
        Until such attempts have failed for ``SILENT_SECONDS``, the answer's outcome is None, for
        undecided.
        """
        for asker, tasks in self._tasks.items():
            for question, task in tasks.items():
                trail = self.logins.trails.get(question.host)
                outcome = task.outcome
                if trail is None or outcome is None:
                    continue
                if outcome is Outcome.SILENT:
                    if now - trail.ended > STALE_SECONDS * self._factor:
                        continue
                    if trail.ended - trail.same_since < SILENT_SECONDS:
                        outcome = None
                yield Answer(asker, question, outcome, task.is_repeated)

    # --- impairments -------------------------------------------------------------------

    def _record_login_answer(self, server: str, answer: Answer, now: float) -> None:
        """Store a peer's answer about a host at which this server's logins fail.

        When a peer first reaches the host, record the time and schedule an immediate retry.
        """
        self._failing_hosts.hear(server, answer, now)
        if asked := self._failing_hosts.open.get(answer.question.host):
            if all(heard.outcome is not Outcome.REACHED for heard in asked.heard.values()):
                asked.reached_at = None
            elif asked.reached_at is None:
                asked.reached_at = now
                self.logins.hurry(answer.question.host, now, despite_penalty=True)

    def lost(self, now: float) -> dict[str, list[str]]:
        """Return the hosts that this server cannot reach, each with the peers that can.

        This server has failed both before and after a peer's success, and the peer has succeeded
        again. A host that has just gone down or come back cannot cause that.
        """
        return {
            host: peers
            for host, asked in self._failing_hosts.open.items()
            if (trail := self.logins.failing.get(host))
            and asked.reached_at is not None
            and trail.failed_at >= asked.reached_at
            and (peers := _reached_by(asked, now))
        }

    def findings(self, now: float) -> Iterator[Finding]:
        """Yield an impairment if this server cannot reach hosts that a peer reaches.

        It is ``HOSTS`` if this server still reaches other hosts, and otherwise ``NO_HOSTS``.
        """
        if not (lost := self.lost(now)):
            return
        trails = [self.logins.failing[host] for host in sorted(lost)]
        peers = listed({peer for reaching in lost.values() for peer in reaching})
        cause = _CAUSES.get(trails[0].outcome, "its login hangs")
        hosts = f"{listed(lost)}, unlike {peers}: {cause}"
        last_loss = max(trail.failing_since or 0.0 for trail in trails)
        if self.logins.sessions or self.logins.reached_at > last_loss:
            yield HOSTS.found(f"cannot reach {hosts}")
        else:
            yield NO_HOSTS.found(f"reaches no host, such as {hosts}")

    # --- fencing -----------------------------------------------------------------------

    def objection(
        self, host: str, since: float, peers: Collection[str], now: float
    ) -> Objection | None:
        """Return why a host must not be fenced yet, or None once it may be.

        This also opens a question about the host, which is asked until ``withdraw``. Only attempts
        after ``since`` count. ``peers`` are the servers that are connected, and of a release that
        answers.
        """
        if host not in self._to_fence:
            self._to_fence[host] = None
            self._fencings.arrange(self._to_fence, now)
        if (asked := self._fencings.open.get(host)) is None:
            return Objection("the servers are busy with other hosts") if peers else None
        if asked.stamp < since:
            asked.stamp = now
            asked.heard = {name: _outdated(answer) for name, answer in asked.heard.items()}
        # A peer that has reached the host still objects for a while after it has disconnected.
        servers = [self._name, *peers] if peers else []
        asked.heard = {name: Heard(None, False, now) for name in servers} | {
            name: answer
            for name, answer in asked.heard.items()
            if name in servers or _is_alive(answer)
        }
        limit = ANSWER_SECONDS * self._factor
        heard = {name: answer for name, answer in asked.heard.items() if now - answer.at < limit}
        if alive := [name for name, answer in heard.items() if _is_alive(answer)]:
            return Objection(f"it still answers {listed(alive)}", is_alive=True)
        awaited = [
            name
            for name, answer in heard.items()
            if answer.outcome is None or now - answer.at > FRESH_SECONDS
        ]
        return Objection(f"{listed(awaited)} must try it first") if awaited else None

    def withdraw(self, host: str | None = None) -> None:
        """Stop asking whether ``host`` may be fenced. None stands for all hosts."""
        for name in list(self._to_fence) if host is None else [host]:
            self._to_fence.pop(name, None)
            self._fencings.open.pop(name, None)


def _reached_by(asked: Asked, now: float) -> list[str]:
    """Return the servers that recently reported two successful logins in a row for a question."""
    return [
        name
        for name, answer in asked.heard.items()
        if answer.outcome is Outcome.REACHED
        and answer.is_repeated
        and now - answer.at < FRESH_SECONDS
    ]


def _is_alive(heard: Heard) -> bool:
    """Return True if an answer says that the host accepted a connection."""
    return heard.outcome is not None and heard.outcome.is_sign_of_life


def _outdated(heard: Heard) -> Heard:
    """Return the answer without its outcome, or unchanged if it shows that the host is alive."""
    return heard if _is_alive(heard) else heard._replace(outcome=None)
