"""Finds the hooks that a change triggers, and queues a job, a pending run, for each.

The queue is a transactional outbox: a job is stored in the same Raft entry as the change that
caused it.
"""

import json
from base64 import b64encode
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache
from typing import NamedTuple, Self

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables.entry import Reader, Statement
from oned.model.tables.table import Table
from oned.resources.hooks import bodies, state_events
from oned.resources.hooks.call_events import CallEvent
from oned.resources.hooks.model import API, Hook

ARGUMENTS_MAX = 2**20
"""Characters in the arguments of one event."""
ENTRY_MAX = 4 * 2**20
"""The same for all events of one log entry."""

_LOCAL = ("", "")

type Subscriptions = Mapping[str, Sequence[Hook]]
"""Hooks by their trigger."""


class Job(NamedTuple):
    """The part of a hook's run that depends on the event.

    Attributes:
        driver: reaches ``host``, for a remote hook.
        is_oversized: the arguments were too long to store, so the run fails.
    """

    arguments: str
    driver: str = ""
    host: str = ""
    is_retry: bool = False
    is_oversized: bool = False

    @classmethod
    def parse(cls, text: str) -> Self:
        return cls(**json.loads(text))


class Queued(NamedTuple):
    """A job that has no result yet. ``size`` is the length of ``body``."""

    oid: int
    hook: int
    size: int
    body: str


QUEUE = Table(
    "hook_queue",
    Queued,
    indexes=(("hook",),),
    has_counter=True,
    shared=False,
)


def subscriptions(reader: Reader, parsed: dict[str, Hook] | None = None) -> Subscriptions:
    """Load all hooks, grouped by the method or state that triggers them.

    ``parsed`` has the hooks of the previous call by their bodies, and is updated. With it, a change
    of one hook does not parse all others again, which may be more than the cache of objects holds.
    """
    parsed = {} if parsed is None else parsed
    rows = reader.rows(f"SELECT body FROM {Hook.KIND.table} ORDER BY oid")  # noqa: S608
    bodies = [str(body) for (body,) in rows]
    hooks = {body: parsed.get(body) or Hook.parse(body) for body in bodies}
    parsed.clear()
    parsed.update(hooks)
    by_trigger: dict[str, list[Hook]] = {}
    for hook in hooks.values():
        by_trigger.setdefault(hook.trigger, []).append(hook)
    return by_trigger


def triggered(
    view: Call,
    hooks: Subscriptions,
    entry: Sequence[Statement],
    call: CallEvent | None,
    copied: Iterable[CallEvent] = (),
) -> Iterator[tuple[int, Job]]:
    """Yield a hook's ID and the job to queue, for each hook run that the Raft ``entry`` causes.

    Hooks are triggered by the entry's state changes, and by its API ``call``. Without a ``call``,
    the calls in ``copied`` count, whose changes the entry copies from a federation's master. A job
    whose arguments are too long, alone or together with those of the entry's earlier jobs, is
    marked as oversized, and will fail.
    """
    room = ENTRY_MAX
    encoded = cache(lambda text: b64encode(text.encode()).decode())
    for hook, document, target in _matches(view, hooks, entry, [call] if call else copied):
        variables = {"$API": "", "$TEMPLATE": ""}
        variables["$API" if hook.type == API else "$TEMPLATE"] = encoded(document)
        words = [variables.get(word, word) for word in hook.template.get("ARGUMENTS").split()]
        if (size := sum(map(len, words))) > min(room, ARGUMENTS_MAX):
            yield hook.oid, Job("", is_oversized=True)
        else:
            room -= size
            yield hook.oid, Job(" ".join(filter(None, words)), *target)


def _matches(
    view: Call, hooks: Subscriptions, entry: Sequence[Statement], calls: Iterable[CallEvent]
) -> Iterator[tuple[Hook, str, tuple[str, str]]]:
    """Yield each hook that the state changes in ``entry``, or the API ``calls``, trigger.

    Each item is ``(hook, the event's XML, (driver, host))``. Driver and host say where a remote
    hook runs, and are empty for a local run.
    """
    for source in state_events.SOURCES.values():
        for oid, body in dict(bodies.written(source.model.KIND.rows, entry)).items():
            event = state_events.detect(source, oid, bodies.stored(view, source.model, oid), body)
            if event is not None and event.trigger in hooks:
                document = event.render(view, entry)
                for hook in hooks[event.trigger]:
                    yield hook, document, (event.target if hook.is_remote else None) or _LOCAL
    for call in calls:
        for hook in hooks.get(call.name, ()):
            yield hook, call.info, _LOCAL


def add(draft: Draft, hook: int, job: Job) -> None:
    """Queue a job for the hook with the ID ``hook`` in ``draft``."""
    body = json.dumps(job._asdict(), separators=(",", ":"))
    draft.put(QUEUE, Queued(draft.new_id(QUEUE.name), hook, len(body), body), is_new=True)


def discard(call: Call, oids: Sequence[int]) -> None:
    """Delete the queued jobs with these IDs. This is for jobs whose hook no longer exists."""
    with Draft(call) as draft:
        for oid in oids:
            draft.clear(QUEUE, oid)
