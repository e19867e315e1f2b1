"""The operator is killed at every API call, and its successor finishes the operation.

For each operation, a first run counts the calls, including reads. The tests then cover:

- killed: one run for each state that a killed operator can leave (see ``Course.kills``), at the
  start of a pass and after a write whose response is lost. A new operator starts at once, a second
  later, or much later.
- late: the same calls arrive after the successor has run some passes.
- killed twice, at random calls, in fast and slow clusters and zones.

``support.convergence`` has the invariants. A run ends when it reaches a state from which another
run has succeeded (``support.futures``). With ONEZONE_EVERY_CALL set, every call is tried and every
run is completed. ``pytest -s`` prints a line for each operation.
"""

import asyncio
import contextlib
import functools
import logging
import os
import pickle
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

import pytest
import structlog
from hypothesis import given, settings
from hypothesis import strategies as st

from onezone_operator.errors import Conflict, OperatorError
from onezone_operator.handlers import reconciler
from onezone_operator.reconcile import plan
from onezone_operator.reconcile.objects import certificates
from onezone_operator.reconcile.servers import volumes
from onezone_operator.reconcile.steps import (
    ApplyObjects,
    CreateObject,
    DeleteObject,
    DeleteVolume,
    Nothing,
    RecordBootstrap,
    RegisterMember,
    RemoveMember,
    RepairRoute,
    ReportBackup,
    SetReplicas,
    Step,
)
from tests.operator.support.cluster import READING, ZONE, ViolationError
from tests.operator.support.convergence import (
    RECOVERY_PASSES_MAX,
    UNDISTURBED_PASSES_MAX,
    check_end,
    converge,
    prepare,
)
from tests.operator.support.futures import Futures, identify
from tests.operator.support.operations import OPERATIONS, Operation
from tests.operator.support.world import Wire, World

pytestmark = pytest.mark.spread

OUTAGES = (0, 1, 7)
"""Seconds without an operator: none, a moment, and long enough for everything else to settle."""

DELAYS = (1, 2, 4, 5)
"""Passes of the successor before its predecessor's last call arrives."""

KILLED_SECONDS = 900
"""Timeout for the hundreds of runs of one operation, on a busy machine."""

REPAIR_PASSES_MAX = 4
"""Passes within which the effect of a late call must be repaired."""


EVERY_CALL = bool(os.environ.get("ONEZONE_EVERY_CALL"))


@pytest.fixture(autouse=True)
def quiet():
    """Silence the log of thousands of reconciliations."""
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.ERROR))


def changes_something(request: str) -> bool:
    """Whether a call changes the state. Reads and Events do not."""
    return not request.startswith(READING) and (request != "create Event" or EVERY_CALL)


@dataclass
class Course:
    """An undisturbed run, with the world before each reconciliation."""

    operation: Operation
    passes: int = 0
    requests: list[str] = field(default_factory=list)
    before_pass: list[tuple[int, bytes]] = field(default_factory=list)
    """Number of calls so far, and the world."""
    futures: Futures = field(init=False)

    def __post_init__(self) -> None:
        self.futures = Futures(self.operation, is_kept=not EVERY_CALL)

    def kills(self) -> Iterator[tuple[int, str]]:
        """Yield the call and the moment of each kill.

        Within a pass, a kill before a call leaves the same state as a kill after the previous one,
        and reads change nothing. So each state is tried once, unless ONEZONE_EVERY_CALL is set.
        """
        begins = {calls + 1 for calls, _ in self.before_pass}
        for call, request in enumerate(self.requests, start=1):
            if call in begins or EVERY_CALL:
                yield call, "before"
            if changes_something(request):
                yield call, "after"

    def world_before(self, call: int) -> tuple[int, World]:
        """Return the number of passes before the one with this call, and the world then."""
        found = max(number for number, (calls, _) in enumerate(self.before_pass) if calls < call)
        return found, pickle.loads(self.before_pass[found][1])


async def run_undisturbed(operation: Operation) -> Course:
    course = Course(operation)
    trail = []

    def look(now: World) -> None:
        course.before_pass.append((len(now.requests), pickle.dumps(now)))
        trail.append(identify(now))

    world = pickle.loads(await prepare(operation))
    course.passes = await converge(
        world, UNDISTURBED_PASSES_MAX, operation=operation, before_pass=look
    )
    course.requests = list(world.requests)
    await check_end(world, operation)
    course.futures.note(trail, course.passes)
    return course


async def run_killed(course: Course, call: int, moment: str, outage: int) -> int:
    """Kill the operator at this call, let its successors finish, and return the total passes."""
    before, world = course.world_before(call)
    setattr(world, f"cut_{moment}", call)
    bound = course.passes + RECOVERY_PASSES_MAX - before
    try:
        passes = await course.futures.follow(world, bound, outage=outage)
        assert world.cuts == 1, "the operator was to be killed, and was not"
    except AssertionError as error:
        request = course.requests[call - 1]
        text = f"killed {moment} call {call} ({request}), then {outage} s without operator: {error}"
        raise AssertionError(text) from error
    return before + passes


@pytest.mark.timeout(KILLED_SECONDS)
@pytest.mark.parametrize("operation", OPERATIONS, ids=lambda each: each.name.replace(" ", "-"))
async def test_killed_at_every_call(operation):
    course = await run_undisturbed(operation)
    worst, runs = course.passes, 0
    for call, moment in course.kills():
        outage = OUTAGES[runs % len(OUTAGES)]
        worst = max(worst, await run_killed(course, call, moment, outage))
        runs += 1
    writes = sum(not request.startswith(READING) for request in course.requests)
    print(
        f"\n{operation.name}: {len(course.requests)} calls, {writes} of them write, {runs} runs; "
        f"converged after {course.passes} passes undisturbed, at most {worst} killed"
    )


async def run_late(course: Course, call: int, delays: Sequence[int]) -> None:
    """Kill the operator at this call, and deliver the call while its successor runs.

    The successor's passes are the same for all delays, so the world is copied after each.
    """
    before, world = course.world_before(call)
    wire = Wire(world)
    world.start_operator_on(wire)
    world.cut_before = call
    await world.run_pass()
    assert world.cuts == 1
    bound = course.passes + RECOVERY_PASSES_MAX + REPAIR_PASSES_MAX - before
    for delay in range(1, max(delays) + 1):
        with contextlib.suppress(OperatorError):
            await world.run_pass()
        world.step()
        if delay not in delays:
            continue
        late = world.fork()
        try:
            await wire.deliver(late)
            # A refused call changes nothing, and the runs above cover that case.
            if identify(late) != identify(world) or EVERY_CALL:
                await course.futures.follow(late, bound)
        except AssertionError as error:
            request = course.requests[call - 1]
            text = f"call {call} ({request}) arrived {delay} passes late: {error}"
            raise AssertionError(text) from error


@pytest.mark.timeout(KILLED_SECONDS)
@pytest.mark.parametrize("operation", OPERATIONS, ids=lambda each: each.name.replace(" ", "-"))
async def test_last_call_arrives_late(operation):
    course = await run_undisturbed(operation)
    for call, request in enumerate(course.requests, start=1):
        if changes_something(request):
            # A Secret's values are generated only once, so every delay matters.
            delays = DELAYS if " Secret" in request else (DELAYS[call % len(DELAYS)],)
            await run_late(course, call, delays)


def _pod_before_member(step: Step) -> Step:
    """A bug: scale down by removing the pod before the member."""
    if isinstance(step, RemoveMember):
        ordinal = int(step.server.rpartition("-")[2])
        manifest = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": ZONE}}
        return SetReplicas({**manifest, "spec": {"replicas": ordinal}}, ordinal + 1, ordinal)
    return step


def _leaves_the_pod(step: Step) -> Step:
    """A bug: keep the pod of a removed member."""
    return Nothing("AsDesired", "") if isinstance(step, SetReplicas) else step


def _leaves_the_route(step: Step) -> Step:
    return Nothing("AsDesired", "") if isinstance(step, RepairRoute) else step


def _keeps_the_volume(step: Step) -> Step:
    """A bug: replace a server without deleting its volume."""
    if not isinstance(step, DeleteVolume):
        return step
    host = f"{step.server}.{ZONE}-servers.front.svc"
    return RegisterMember(step.server, f"http://{host}:2633/RPC2", f"{host}:2635", step.leader)


def _takes_the_volume_first(step: Step) -> Step:
    if isinstance(step, RemoveMember):
        return DeleteVolume(step.server, f"data-{step.server}", "", None, step.leader)
    return step


def _lets_the_volumes_go(step: Step) -> Step:
    """A bug: stop all pods under a policy that deletes their PVCs."""
    if not isinstance(step, SetReplicas) or step.after:
        return step
    policy = {"whenDeleted": "Retain", "whenScaled": "Delete"}
    spec = {**step.manifest["spec"], "persistentVolumeClaimRetentionPolicy": policy}
    return replace(step, manifest={**step.manifest, "spec": spec})


def _forgets_who_founded(step: Step) -> Step:
    if isinstance(step, ApplyObjects) and "has rebuilt it" in " ".join(step.reasons):
        return Nothing("AsDesired", "")
    return step


def _leaves_the_file(step: Step) -> Step:
    """A bug: delete a backup but not its file."""
    if isinstance(step, CreateObject) and step.manifest["metadata"]["name"].endswith("-drop"):
        owner = step.manifest["metadata"]["ownerReferences"][0]
        return DeleteObject(owner["kind"], owner["name"], owner["uid"], "")
    return step


def _burdens_the_leader(step: Step) -> Step:
    if isinstance(step, ReportBackup) and step.status.attempts == 1:
        status = step.status.model_copy(update={"server": f"{ZONE}-0"})
        return replace(step, status=status)
    return step


def _writes_at_rest(step: Step) -> Step:
    return RecordBootstrap("") if isinstance(step, Nothing) else step


@pytest.mark.parametrize(
    ("name", "mistake"),
    [
        ("shrink 3 to 1", _pod_before_member),
        ("shrink 3 to 1", _leaves_the_pod),
        ("repair the route", _leaves_the_route),
        ("grow 1 to 3", _writes_at_rest),
        ("replace the middle by task", _keeps_the_volume),
        ("replace the middle by task", _takes_the_volume_first),
        ("recover the quorum", _lets_the_volumes_go),
        ("restore in place", _forgets_who_founded),
        ("keep to the retention", _leaves_the_file),
        ("back up", _burdens_the_leader),
    ],
)
async def test_mistakes_are_noticed(monkeypatch, name, mistake):
    """The model catches an operator with a bug."""
    operation = next(each for each in OPERATIONS if each.name == name)
    world = pickle.loads(await prepare(operation))
    monkeypatch.setattr(reconciler, "plan", lambda *args, **kinds: mistake(plan(*args, **kinds)))

    async def run() -> None:
        await converge(world, UNDISTURBED_PASSES_MAX, operation=operation)
        await check_end(world, operation)

    with pytest.raises(AssertionError):
        await run()


async def test_rotation_that_does_not_wait_is_noticed(monkeypatch):
    """The model catches a certificate from a CA that some servers do not trust yet."""
    operation = next(each for each in OPERATIONS if each.name == "rotate the authority")
    world = pickle.loads(await prepare(operation))
    monkeypatch.setattr(certificates, "_lagging", lambda *_: [])
    with pytest.raises(ViolationError, match="does not accept"):
        await converge(world, UNDISTURBED_PASSES_MAX)


class Applies(Wire):
    """Records every apply request."""

    def __init__(self, world: World) -> None:
        super().__init__(world)
        self.sent: list[dict] = []

    async def apply(self, manifest: dict, *, manager: str) -> dict:
        self.sent.append(manifest)
        return await self.world.apply(manifest, manager=manager)


async def test_what_made_the_zone_changes_nothing_when_the_zone_has_grown():
    """If it were applied late, the first StatefulSet's single replica would stop two servers."""
    world = pickle.loads(await prepare(next(e for e in OPERATIONS if e.name == "make a new zone")))
    wire = Applies(world)
    world.start_operator_on(wire)
    world.declare(replicas=1)
    await settle(world)
    founding = list(wire.sent)
    assert {"StatefulSet", "ConfigMap"} <= {each["kind"] for each in founding}
    world.declare(replicas=3)
    await settle(world)
    grown = pickle.dumps(world.objects)
    for manifest in founding:
        with pytest.raises(Conflict):
            await world.apply(manifest, manager="the operator before")
    assert pickle.dumps(world.objects) == grown


async def settle(world: World) -> None:
    for _ in range(UNDISTURBED_PASSES_MAX):
        await world.run_pass()
        world.step()
        if world.is_as_desired():
            return
    raise AssertionError(world.zone().status.plan)


def _leader_first(monkeypatch):
    in_order = volumes._growing
    monkeypatch.setattr(
        volumes, "_growing", lambda *args: dict(reversed([*in_order(*args).items()]))
    )


def _all_at_once(monkeypatch):
    must = volumes._must_grow
    monkeypatch.setattr(
        volumes,
        "_must_grow",
        lambda zone, volume: must(zone, volume) and not volumes._is_requested(zone, volume),
    )


@pytest.mark.parametrize(
    ("name", "mistake", "noticed"),
    [
        ("grow the volumes", _leader_first, "the leader's volume grows before"),
        ("grow the volumes", _all_at_once, "grows beside another"),
    ],
)
async def test_volumes_that_grow_in_a_wrong_way_are_noticed(monkeypatch, name, mistake, noticed):
    operation = next(each for each in OPERATIONS if each.name == name)
    world = pickle.loads(await prepare(operation))
    mistake(monkeypatch)
    with pytest.raises(ViolationError, match=noticed):
        await converge(world, UNDISTURBED_PASSES_MAX, operation=operation)


@functools.cache
def prepared(operation: Operation, ticks: int, controller_takes: int) -> bytes:
    return asyncio.run(prepare(operation, ticks=ticks, controller_takes=controller_takes))


MOMENTS = st.sampled_from(["cut_before", "cut_after"])


@pytest.mark.timeout(240)
@settings(max_examples=100, deadline=None)
@given(
    operation=st.sampled_from(OPERATIONS),
    ticks=st.integers(0, 3),
    controller_takes=st.integers(0, 2),
    first=st.tuples(MOMENTS, st.integers(1, 250)),
    second=st.tuples(MOMENTS, st.integers(1, 120)),
    outage=st.integers(0, 8),
)
def test_killed_twice(*, operation, ticks, controller_takes, first, second, outage):
    """At two random calls, in clusters and zones that are quick or slow."""
    world = pickle.loads(prepared(operation, ticks, controller_takes))
    setattr(world, *first)

    def kill_again(now: World) -> None:
        moment, calls = second
        if now.cuts == 1 and getattr(now, moment) in {None, first[1]}:
            setattr(now, moment, len(now.requests) + calls)

    async def run() -> None:
        bound = UNDISTURBED_PASSES_MAX + 2 * RECOVERY_PASSES_MAX
        await converge(world, bound, outage=outage, before_pass=kill_again, operation=operation)
        await check_end(world, operation)

    asyncio.run(run())
