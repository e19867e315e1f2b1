"""An idle zone is only polled, and yet nothing happens later than if it were reconciled each time.

No event wakes a zone here, so the polls alone must notice everything.
"""

import base64
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

import pytest

from onezone_operator import naming
from onezone_operator.handlers.reconciler import Outcome
from onezone_operator.models.observed import (
    Fitness,
    Impairment,
    Member,
    ReportedFederation,
    ReportedFitness,
    ReportedStandby,
    ServerReport,
)
from onezone_operator.models.status import ProblemStatus
from onezone_operator.reconcile.idleness import REPLAN, essence, find_next_turn
from onezone_operator.reconcile.quorum import CATCH_UP_LAG, CONTACT_SECONDS
from tests.operator.support.backup_facts import NIGHTLY
from tests.operator.support.cache import CachedWorld
from tests.operator.support.facts import NOW, build_zone
from tests.operator.support.nodes import add_node
from tests.operator.support.operations import COMPANIONS
from tests.operator.support.settling import LATE, settle, with_fitness
from tests.operator.support.world import SETTINGS

LOOKS_A_MINUTE = int(60 / SETTINGS.steady_seconds)
WITH_SECRET = {"DB": {"PASSWD": {"secretKeyRef": {"name": "onezone-db", "key": "password"}}}}


@dataclass
class Operator:
    """Looks at a zone as ``Wakeups`` does without events, and notes the time of each pass."""

    world: CachedWorld
    outcome: Outcome | None = None
    passes: list[datetime] = field(default_factory=list)

    async def look(self, times: int = 1) -> None:
        for _ in range(times):
            self.world.step(SETTINGS.steady_seconds)
            if not (self.outcome and self.outcome.is_idle and await self.outcome.is_idle()):
                self.outcome = await self.world.run_pass()
                self.passes.append(self.world.now)


def set_password(world: CachedWorld, password: bytes) -> None:
    world.put("Secret", "onezone-db", {"data": {"password": base64.b64encode(password).decode()}})


_SETTLED: dict[str, CachedWorld] = {}


async def settled(**spec: object) -> CachedWorld:
    """Return a copy of a zone at rest."""
    if repr(spec) not in _SETTLED:
        world = CachedWorld()
        for name in "abc":
            add_node(world, name)
        set_password(world, b"first")
        world.declare(replicas=3, **spec)
        await settle(world)
        _SETTLED[repr(spec)] = await with_fitness(world)
    return _SETTLED[repr(spec)].fork()


async def idle(**spec: object) -> Operator:
    """Return the operator of a zone whose turn has just passed."""
    operator = Operator(await settled(**spec))
    await operator.look(LOOKS_A_MINUTE)
    operator.passes.clear()
    while not operator.passes:
        await operator.look()
    operator.passes.clear()
    return operator


@pytest.mark.parametrize(
    "spec",
    [{}, {"config": WITH_SECRET}, COMPANIONS, {"backup": NIGHTLY}],
    ids=["plain", "a user's Secret", "companions", "backups"],
)
async def test_idle_zone_is_planned_once_a_minute_while_clients_write(spec):
    operator = await idle(**spec)
    world = operator.world
    writes, commit = world.writes, world.commit
    world.requests.clear()
    await operator.look(3 * LOOKS_A_MINUTE)
    assert len(operator.passes) == 3
    assert sum(each.startswith("read status") for each in world.requests) == 3 * LOOKS_A_MINUTE
    assert world.writes == writes
    assert world.commit > commit


def fail_over(world: CachedWorld) -> None:
    world.hook_works = False
    world.leader = next(each.name for each in world.members if each.name != world.leader)
    world.term += 1


CHANGES = {
    "failover without a new route": fail_over,
    "silent server": lambda world: world.down.add("zone-2"),
    "impairment": lambda world: world.findings.update({"zone-2": [LATE]}),
    "user's Secret": lambda world: set_password(world, b"second"),
    "node": lambda world: add_node(world, "d"),
    "deleted object": lambda world: world.objects.pop(("Service", "zone-any")),
    "task": lambda world: world.ask("task", type="HandOver"),
    "spec": lambda world: world.declare(paused=True),
    "answer of the leader": lambda world: setattr(world, "changed_password", "other"),
    "clock": lambda world: setattr(world, "now", world.now - timedelta(hours=1)),
}


@pytest.mark.parametrize("change", CHANGES)
async def test_change_is_noticed_by_the_next_poll(change):
    operator = await idle(config=WITH_SECRET, **COMPANIONS)
    await operator.look(2)
    assert not operator.passes
    CHANGES[change](operator.world)
    await operator.look()
    assert operator.passes


async def test_silent_server_is_waited_for_once():
    """A second timeout would delay the repair of the route."""
    operator = await idle()
    operator.world.down.add("zone-2")
    operator.world.requests.clear()
    await operator.look(2)
    asked = [each for each in operator.world.requests if each.startswith("read status")]
    assert ["zone-2" in each for each in asked] == [True, False, True]


async def test_backup_starts_on_time():
    operator = await idle(backup=NIGHTLY)
    world = operator.world
    due = world.now.replace(hour=2, minute=0, second=0)
    world.now = due - 2 * REPLAN
    known = len(world.backups())
    while len(world.backups()) == known:
        assert world.now < due
        await operator.look()
    assert world.now == due


@pytest.mark.parametrize("seconds", [100, 120, 140])
async def test_task_is_deleted_when_its_ttl_ends(seconds):
    operator = await idle()
    world = operator.world
    world.ask("task", type="HandOver", ttlSecondsAfterFinished=seconds)
    await operator.look(LOOKS_A_MINUTE)
    due = datetime.fromisoformat(world.task("task").status.completed_at) + timedelta(0, seconds)
    while (naming.TASK_KIND, "task") in world.objects:
        assert world.now < due
        await operator.look()


def test_turns_are_spread_over_the_minute():
    zone = build_zone()
    turns = []
    for number in range(300):
        metadata = zone.metadata.model_copy(update={"name": f"zone-{number}"})
        turns.append(find_next_turn(zone.model_copy(update={"metadata": metadata}), NOW) - NOW)
    assert all(timedelta(0) < turn <= REPLAN for turn in turns)
    assert max(sum(turn.seconds // 5 == part for turn in turns) for part in range(12)) < 50


def report(figure: int = 1, *, lag: int = 0, contact: float = 0.1) -> ServerReport:
    """Return a report with ``figure`` wherever a number keeps changing."""
    text = f"has {figure} MiB left"
    impairment = Impairment("disk", "notice", text, "Free some.")
    return ServerReport(
        *("zone-0", "uuid", 0, "leader", 3, 0, figure, True, True, True),
        members=(Member(1, "zone-1", "", True, lag, contact),),
        log_index=figure,
        federation=ReportedFederation("slave", figure, figure / 10),
        standby=ReportedStandby("history", figure, False),
        fitness=ReportedFitness({"zone-0": Fitness("fit", (impairment,))}, leader_stays=text),
        problems=(ProblemStatus(name="disk", severity="notice", text=text, remedy=""),),
        time=NOW + timedelta(seconds=figure),
    )


def test_figures_that_keep_changing_are_no_change():
    assert essence(report(1)) == essence(report(2, lag=3, contact=0.2))


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (report(lag=CATCH_UP_LAG), report(lag=CATCH_UP_LAG + 1)),
        (report(contact=CONTACT_SECONDS), report(contact=CONTACT_SECONDS + 0.1)),
        (report(), report(lag=100)),
        (report(), replace(report(), standby=ReportedStandby("history", 100, False))),
        (report(), replace(report(), problems=())),
        (report(), replace(report(), last_revert="now")),
    ],
)
def test_what_the_plan_or_the_status_shows_is_a_change(before, after):
    assert essence(before) != essence(after)
