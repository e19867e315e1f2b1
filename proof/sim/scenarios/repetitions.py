"""Scenarios: a write that is sent again takes effect once, and gets its true answer."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from oned.base.constants import HOLD_SECONDS
from proof.chaos.clients import DOCUMENT_TYPE, Answer
from proof.linearizability import Outcome
from proof.sim.clients import SimCaller
from proof.sim.liveness import TIMEOUT
from proof.sim.machine import HEARTBEAT, Machine
from proof.sim.situations import another_leads, others
from proof.sim.world import SESSION

if TYPE_CHECKING:
    from proof.sim.trial import Trial

CALLS = 12
SPACING = 0.001
"""Less than a write takes, so that a fault meets calls before and after their commit."""

PATIENCE = 3 * HOLD_SECONDS
TRUE_ANSWER = "a call gets its true answer"


def _caller(trial: Trial) -> SimCaller:
    return SimCaller(trial.world, SESSION, PATIENCE)


def _send(trial: Trial, at: Machine, method: str, *arguments: Any, key: str = "") -> list[Answer]:
    """Begin a call, and return the list that will hold its answer."""
    answers: list[Answer] = []

    async def send() -> None:
        answer, _ = await _caller(trial).send(at.endpoint, f"one.document.{method}", arguments, key)
        answers.append(answer)

    trial.crowd.begin(send())
    return answers


def _all_answered(trial: Trial) -> None:
    trial.wait(PATIENCE + 1, lambda: trial.crowd.done, "a call is answered")


def _documents(trial: Trial, name: str) -> list[Any]:
    sql = "SELECT oid FROM document_pool WHERE name = ?"
    return [oid for (oid,) in trial.world.rules.ledger.reference.rows(sql, (name,))]


def _check_created(trial: Trial, name: str, answers: list[Answer]) -> None:
    """Check that one document has the name, and that each answer is its ID."""
    found = _documents(trial, name)
    if len(found) > 1:
        trial.world.rules.broken("a write takes effect once", f"{name}: {found}")
    if any(it.outcome is not Outcome.OK or [it.value] != found for it in answers):
        trial.world.rules.broken(TRUE_ANSWER, f"{name} is {found}, but {answers}")


def forwarded_through_a_failover(trial: Trial) -> None:
    """However the leader fails, each write at a follower succeeds, and none is doubled."""
    faults: dict[str, Callable[[Machine], None]] = {
        "killed": lambda leader: leader.crash(power_lost=False),
        "dead": Machine.die,
        "frozen": Machine.pause,
        "cut-off": trial.isolate,
    }
    for kind in trial.world.chance("repetitions").sample(sorted(faults), 2):
        trial.write()
        leader = trial.leader()
        followers = others(trial, leader)
        calls = {}
        for number in range(CALLS):
            name, at = f"{kind}-{number}", followers[number % len(followers)]
            calls[name] = _send(trial, at, "allocate", f"NAME={name}", DOCUMENT_TYPE)
            trial.world.run(SPACING)
        faults[kind](leader)
        another_leads(trial, leader)
        _all_answered(trial)
        trial.heal()
        trial.converge()
        trial.until_all_are_fit()
        for name, answers in calls.items():
            _check_created(trial, name, answers)


def one_key_at_all_servers(trial: Trial) -> None:
    """A key that is sent to all servers at once, and again after a failover, has one effect."""
    call = "allocate", "NAME=keyed", DOCUMENT_TYPE
    trial.write()
    leader = trial.leader()
    sent = [_send(trial, at, *call, key="once") for at in (leader, *others(trial, leader))]
    _all_answered(trial)
    leader.crash(power_lost=False)
    sent += [_send(trial, at, *call, key="once") for at in others(trial, leader)]
    _all_answered(trial)
    leader.start()
    _check_created(trial, "keyed", [answer for (answer,) in sent])


def stale_attempt(trial: Trial) -> None:
    """A frozen leader that wakes up does not pass on a write whose repetition was refused."""
    leader = trial.leader()
    follower = others(trial, leader)[0]
    last = _send(trial, follower, "allocate", "NAME=last", DOCUMENT_TYPE)
    _all_answered(trial)
    _check_created(trial, "last", last)
    trial.world.run(HEARTBEAT)
    arrived = trial.count(lambda data: b">renamed<" in data)
    refused = _send(trial, follower, "rename", last[0].value + 1, "renamed")
    trial.wait(TIMEOUT, lambda: arrived() > 1, "a write is forwarded")
    leader.pause()
    another_leads(trial, leader)
    _all_answered(trial)
    _send(trial, follower, "allocate", "NAME=next", DOCUMENT_TYPE)
    _all_answered(trial)
    leader.resume()
    trial.world.run(2 * TIMEOUT)
    # A write that a server still holds from an earlier scenario may have created the document.
    renamed = _documents(trial, "renamed")
    if refused[0].outcome is not (Outcome.OK if renamed else Outcome.FAILED):
        trial.world.rules.broken(TRUE_ANSWER, f"{refused}; renamed {renamed}")


def no_leader_in_time(trial: Trial) -> None:
    """Writes that all servers have stored, but none can commit, neither succeed nor fail."""
    trial.write()
    leader = trial.leader()
    followers = others(trial, leader)
    arrived = trial.count(lambda data: b"NAME=forwarded" in data)
    calls = {"forwarded": _send(trial, followers[0], "allocate", "NAME=forwarded", DOCUMENT_TYPE)}
    trial.wait(TIMEOUT, lambda: arrived() > 1, "a write is forwarded")
    everyone = (leader, *followers)
    trial.world.network.set_cut({(a.name, b.name) for a in followers for b in everyone})
    calls["direct"] = _send(trial, leader, "allocate", "NAME=direct", DOCUMENT_TYPE)
    _all_answered(trial)
    for name, (answer,) in calls.items():
        if answer.outcome is not Outcome.UNKNOWN or "Outcome unknown" not in answer.text:
            trial.world.rules.broken("outcomes are honest", f"{name}: {answer}")
    trial.world.network.set_cut(set())


SCENARIOS = {
    "forwarded-through-a-failover": forwarded_through_a_failover,
    "one-key-at-all-servers": one_key_at_all_servers,
    "stale-attempt": stale_attempt,
    "no-leader-in-time": no_leader_in_time,
}
