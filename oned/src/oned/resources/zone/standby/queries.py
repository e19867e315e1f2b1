"""Asks this server about the archive through which a standby zone follows its primary."""

from typing import NotRequired, TypedDict, Unpack, cast

from oned.agent.protocol import Query
from oned.model import standby
from oned.model.calls.call import Call
from oned.model.tables.orders import SSH, Target


class Awaited(TypedDict, total=False):
    """A standby first waits so many ``seconds`` for its primary's entry ``index``."""

    index: int
    seconds: int


class ArchiveState(TypedDict):
    """The answer.

    Attributes:
        error: why the archive cannot be read or written; empty if it can.
        is_behind: a standby lacks entries of the archive, or the archive those of a primary.
        lag_seconds: of a standby.
    """

    error: str
    is_behind: bool
    lag_seconds: NotRequired[float]


def ask_archive(call: Call, **awaited: Unpack[Awaited]) -> ArchiveState:
    """Return the archive's state: any ``error``, ``is_behind``, and a standby's lag.

    ``is_behind`` means that a standby lacks archived entries, or that a primary has entries that
    are not archived yet. A standby first waits up to ``seconds`` for the entry ``index``, if these
    are given. A failed query is reported in ``error``.
    """
    query = cast("Query", {"query": standby.ARCHIVE_QUERY, **awaited})
    result = call.reader.ask(Target(SSH, ""), query)
    if result["outcome"] != "done":
        return ArchiveState(error=result.get("message", "no answer"), is_behind=False)
    return cast("ArchiveState", result["details"])
