"""Resolves a restore target to a history, a base and segments. An ambiguous one is refused.

A *restore route* is the history, run and base from which a target can be restored.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from oned.base.errors import ConfigError, StorageError
from oned.storage.archive import timestamps
from oned.storage.archive.catalog import Base, History, Run

_WINDOWS_SHOWN = 10


@dataclass(frozen=True, slots=True)
class Target:
    """A time or an index. With neither, the end of the archive.

    Attributes:
        time_us: changes up to and including this time are restored.
        index: the last entry that is restored.
        history: its name; needed only if several histories have the target.
    """

    time_us: int | None = None
    index: int | None = None
    history: str | None = None

    def __str__(self) -> str:
        if self.time_us is not None:
            return timestamps.show(self.time_us)
        return "the latest state" if self.index is None else f"entry {self.index}"


def parse(
    *, time: str | None, index: int | None, latest: bool, history: str | None
) -> Target | None:
    """Return the target that the user's options name, or None if they name none.

    Raises:
        ConfigError: they contradict each other, or the time is not exact.
    """
    option_count = [time is not None, index is not None, latest].count(True)
    if option_count > 1:
        raise ConfigError("give only one of time, index and latest")
    if not option_count:
        if history is not None:
            raise ConfigError("a history needs a time, an index or latest")
        return None
    try:
        return Target(None if time is None else timestamps.parse(time), index, history)
    except ValueError as error:
        raise ConfigError(str(error)) from None


class Route(NamedTuple):
    """The base at which a restore starts, and the run that has the following segments."""

    history: History
    run: Run
    base: Base


def choose(histories: Sequence[History], target: Target) -> Route:
    """Find the one history that has the target, and the last base before it.

    Raises:
        StorageError: none has it, or several do. The message lists what can be restored.
    """
    usable = [history for history in histories if history.windows]
    if not usable:
        raise StorageError("it has no base snapshot. Give the LOCATION of ARCHIVE in oned.conf")
    named = [history for history in usable if target.history in (None, str(history.name))]
    if not named:
        raise _refusal(f"it has no history {target.history}", usable)
    if len({history.name.origin for history in named}) > 1:
        raise _refusal("it holds several zones: name the history", named)
    routes = [route for history in named if (route := _route(history, target))]
    if target.time_us is None and target.index is None:
        routes = _not_succeeded(routes)
    if not routes:
        raise _refusal(f"{target} is outside what it holds", named)
    if len(routes) > 1:
        matching = [route.history for route in routes]
        raise _refusal(f"several histories have {target}: name one", matching)
    return routes[0]


def _route(history: History, target: Target) -> Route | None:
    """Return the last run that covers the target, with its last base up to the target, or None."""
    for run in reversed(history.windows):
        bases = run.bases
        if target.time_us is not None:
            bases = [base for base in bases if base.time_us <= target.time_us <= run.until_us]
        elif target.index is not None:
            bases = [base for base in bases if base.end.at <= target.index <= run.end.at]
        if bases:
            return Route(history, run, bases[-1])
    return None


def _not_succeeded(routes: list[Route]) -> list[Route]:
    """Return the routes, without those whose history ended before another one began."""
    latest = max(route.history.windows[0].since_us for route in routes)
    return [route for route in routes if route.run.until_us >= latest]


def _refusal(reason: str, histories: Sequence[History]) -> StorageError:
    """Return an error with ``reason``, and a list of the latest periods that can be restored."""
    windows = sorted(
        (run.until_us, _describe(history, run)) for history in histories for run in history.windows
    )
    lines = "".join(f"\n  {line}" for _, line in windows[-_WINDOWS_SHOWN:])
    return StorageError(f"{reason}. It can restore:{lines}")


def _describe(history: History, run: Run) -> str:
    """Return one line with the times and entries that a run can restore, and its history's name."""
    return (
        f"{timestamps.show(run.since_us)} to {timestamps.show(run.until_us)},"
        f" entries {run.bases[0].end.at} to {run.end.at}, history {history.name}"
    )
