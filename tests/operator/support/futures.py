"""Recognizes equivalent worlds, so that each continuation is tested only once.

Runs with kills at different calls soon reach the same state, usually that of the undisturbed run a
pass later. A run can stop when it reaches a state from which another has succeeded.

Worlds are equivalent if they differ only in counters (uids, versions, addresses), the status's
history, and times. The exception is the age of times that ``plan`` compares with the present within
a run's minute.
"""

import dataclasses
import hashlib
import json
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from onezone_operator import naming
from onezone_operator.handlers.memory import ZoneMemory
from tests.operator.support.certificates import Certificates
from tests.operator.support.cluster import ZONE
from tests.operator.support.convergence import check_end, converge
from tests.operator.support.operations import Operation
from tests.operator.support.world import World

_UNSEEN = frozenset(
    {
        "_number",
        "_reconciler",
        "calls",
        "cut_after",
        "cut_before",
        "cuts",
        "now",
        "pods_before",
        "recorded_events",
        "requests",
        "writes",
    }
)
"""The model's bookkeeping for tests, which is ignored."""

_COUNTED = re.compile(r'(uid-|"10\.0\.0\.|"resourceVersion": "|"v)(\d+)')
_MOMENT = re.compile(r'"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d[^"]*"')


@dataclass
class Futures:
    """The states from which a run of one operation has succeeded, and the passes that it took.

    Without ``is_kept``, nothing is remembered and every run is completed.
    """

    operation: Operation
    is_kept: bool = True
    passes_left: dict[str, int] = field(default_factory=dict)

    def note(self, trail: Sequence[str | None], passes: int) -> None:
        """Record a successful run. ``trail`` has the state before each pass."""
        for number, state in enumerate(trail):
            if self.is_kept and state is not None:
                self.passes_left[state] = passes - number

    async def follow(self, world: World, passes_max: int, *, outage: int = 0) -> int:
        """Run ``converge`` and ``check_end`` until a known state. Return the number of passes."""
        trail: list[str | None] = []

        def look(now: World) -> None:
            # Until the operator is killed, it is the undisturbed run's world.
            trail.append(identify(now) if now.cuts else None)
            if trail[-1] in self.passes_left:
                raise _KnownError

        try:
            passes = await converge(
                world, passes_max, outage=outage, before_pass=look, operation=self.operation
            )
            await check_end(world, self.operation)
        except _KnownError:
            passes = len(trail) - 1 + self.passes_left[str(trail[-1])]
            assert passes <= passes_max, f"not converged: {passes} passes"
        self.note(trail, passes)
        return passes


class _KnownError(Exception):
    """Ends a run that has reached a known state."""


def identify(world: World) -> str:
    """Return a key that is equal for equivalent worlds."""
    state = {key: value for key, value in vars(world).items() if key not in _UNSEEN}
    state["objects"] = {f"{kind}/{name}": live for (kind, name), live in world.objects.items()}
    state["objects"][f"{naming.KIND}/{ZONE}"] = _without_history(world)
    # Clients write constantly, so only each server's lag matters.
    state["commit"] = None
    state["disks"] = {
        name: {**vars(disk), "commit": world.commit - disk.commit}
        for name, disk in world.disks.items()
    }
    state["ages"] = _ages(world)
    state["memory"] = _memory(world)
    text = json.dumps(state, sort_keys=True, default=_plain)
    numbers: dict[str, str] = {}
    text = _COUNTED.sub(
        lambda found: found[1] + numbers.setdefault(found[2], f"#{len(numbers)}"), text
    )
    return hashlib.sha256(_MOMENT.sub('""', text).encode()).hexdigest()


def _without_history(world: World) -> dict[str, Any]:
    """Return the OneZone without status.history."""
    live = world.objects[(naming.KIND, ZONE)]
    return {**live, "status": {**live.get("status", {}), "history": None}}


def _ages(world: World) -> list[float | None]:
    """Seconds since the route went wrong, and since another authority was announced."""
    zone = world.zone()
    route = zone.status.condition("RoutingInSync")
    authority = world.objects.get(("Secret", naming.authority_secret_name(ZONE)), {})
    annotations = authority.get("metadata", {}).get("annotations", {})
    moments = [
        None if route is None or route.status == "True" else route.last_transition_time,
        annotations.get(naming.ANNOUNCED_ANNOTATION),
    ]
    return [
        None if each is None else (world.now - datetime.fromisoformat(each)).total_seconds()
        for each in moments
    ]


def _memory(world: World) -> list[Any]:
    """Return the operator's in-memory state, which a new process lacks."""
    memories = [] if world.has_no_operator() else world.reconciler().memories.values()
    return [
        [
            repr(each.failed_step),
            each.asked_at is None,
            sorted((*key, tried.digest, tried.count) for key, tried in each._attempts.items()),
        ]
        for each in memories
        if each != ZoneMemory()
    ]


def _plain(value: Any) -> Any:
    """Convert values that JSON cannot encode."""
    if isinstance(value, set | frozenset):
        return sorted(value)
    if isinstance(value, bytes):
        return value.decode()
    if isinstance(value, type):
        return value.__name__
    if isinstance(value, Certificates) and value.version:
        return {**vars(value), "version": [f"v{each}" for each in value.version]}
    return dataclasses.asdict(value) if not hasattr(value, "__dict__") else vars(value)
