"""The declaration of a host action."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from typing import Any, NamedTuple

from oned.agent.execution.attempt import Attempt
from oned.agent.protocol import Result


class Action(NamedTuple):
    """One kind of work on a host.

    Attributes:
        run: does the work. It inspects first, because an earlier attempt may have done a part.
        mounts: returns the datastore directories that must answer before the work begins.
    """

    run: Callable[[Attempt, Any], Awaitable[Result]]
    mounts: Callable[[Any], Iterable[str]] = lambda _work: ()
