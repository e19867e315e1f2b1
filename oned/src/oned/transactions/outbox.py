"""Adds the jobs of hooks to a call's log entry, and reports API calls to a listener.

The *listener* passes events to external subscribers.
"""

from collections import Counter
from collections.abc import Collection
from functools import partial
from typing import Protocol

import structlog

from oned.model.activation import Phase
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.resources.hooks import bodies, queue, shared_calls
from oned.resources.hooks.call_events import CallEvent
from oned.resources.hooks.model import Hook
from oned.transactions.readers import Current
from oned.transactions.services import Followed, TransactionServices
from oned.transactions.throttle import characters

BACKLOG_MAX = 256 * 2**20
"""Characters that may wait for one hook. A hook that hangs must not fill the servers' disks."""

_log = structlog.get_logger()


class CallListener(Protocol):
    def wants(self, method: str) -> bool:
        """Return True if a subscriber needs the events of this API method."""

    def called(self, event: CallEvent) -> None:
        """Receive the event of a finished API call."""


class Outbox:
    """The hooks and the event listener of one server.

    Attributes:
        hooks: by trigger. Decisions do not wait for a change of a hook that is still in flight.
        backlog: the size of each hook's waiting jobs, which the leader's controller updates.
        listener: set while somebody subscribes to events.
    """

    def __init__(self, services: TransactionServices) -> None:
        self._services = services
        load = partial(queue.subscriptions, parsed={})
        self.hooks = Followed(services.database, Hook.KIND.table, load)
        self.backlog: Counter[int] = Counter()
        self.listener: CallListener | None = None

    @property
    def triggers(self) -> Collection[str]:
        """The names of the events that have a hook.

        Empty while an imported or restored zone is inactive.
        """
        hooks = self.hooks.value
        return hooks if not hooks or self._services.phase is Phase.ACTIVE else ()

    def wants(self, method: str) -> bool:
        """Whether a hook or the listener needs the event of a call."""
        is_hooked = method in self.hooks.value and method in self.triggers
        return is_hooked or bool(self.listener and self.listener.wants(method))

    def view(self) -> Call:
        """Return a read-only ``Call`` on the current tables, to render the objects in events."""
        return self._services.call("event", bodies.SUBSCRIBER, Current(self._services))

    def add(self, call: Call, event: CallEvent | None) -> int:
        """Append the hook jobs that the change or ``event`` triggers to ``call.changes``.

        Return the number of characters added. A job is dropped, and an error logged, if its hook's
        queue is full.
        """
        draft = Draft(call)
        copied = shared_calls.copied(call.changes) if call.replicates else ()
        for hook, job in queue.triggered(
            self.view(), self.hooks.value, call.changes, event, copied
        ):
            if self.backlog[hook] < BACKLOG_MAX:
                queue.add(draft, hook, job)
            else:
                _log.error("an event is dropped because the hook's queue is full", hook=hook)
        added = draft.statements()
        call.changes += added
        return sum(characters(statement.parameters) for statement in added)

    def publish(self, event: CallEvent) -> None:
        """Pass a call's event to the listener, if there is one."""
        if self.listener is not None:
            self.listener.called(event)
