"""The interface of a view, and the reading of XML that views share."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from dataclasses import dataclass, field
from functools import cache
from typing import Annotated, Any, TypeAlias, cast

from lxml import etree
from msgspec import Meta, Struct

from oned.console.assets import Assets
from oned.console.cache import Cache
from oned.console.changed_objects import Journal
from oned.console.peers import Survey
from oned.console.ticks import Ticks
from oned.console.viewer import Viewer
from oned.transactions.problem_index import ProblemIndex

Json: TypeAlias = dict[str, Any]
Id: TypeAlias = Annotated[int, Meta(ge=-1, lt=2**31)]
_Count: TypeAlias = Annotated[int, Meta(ge=0, lt=2**31)]


class Query(Struct, frozen=True, forbid_unknown_fields=True):
    """A page's request for a view. Each view uses the fields that apply to it."""

    view: str
    id: Id = -1
    search: Annotated[str, Meta(max_length=200)] = ""
    group: str = ""
    sort: Annotated[str, Meta(max_length=40)] = ""
    host: Id = -1
    datastore: Id = -1
    image: Id = -1
    gid: Id = -1
    offset: _Count = 0
    limit: Annotated[int, Meta(ge=0, le=100)] = 50
    seconds: _Count = 3600
    until: Annotated[int, Meta(ge=0, lt=2**40)] = 0


@dataclass(frozen=True, slots=True)
class Shared:
    """What all views of a server share.

    Attributes:
        report: returns the content of ``/status``, and the elections that this server has seen.
    """

    journal: Journal
    cache: Cache
    survey: Survey
    assets: Assets
    report: Callable[[], Json]
    problems: ProblemIndex
    ticks: Ticks = field(default_factory=Ticks)


class View:
    """The data of one part of a page."""

    def __init__(self, viewer: Viewer, shared: Shared, query: Query) -> None:
        self.viewer = viewer
        self.shared = shared
        self.query = query

    def stamp(self) -> Hashable:
        """Return, cheaply, a value that differs whenever ``read`` may return something new."""
        raise NotImplementedError

    async def read(self) -> Json:
        """Compute the data, or raise ``Failure``."""
        raise NotImplementedError


class Paced(View):
    """A view of a whole zone, where something changes all the time. It follows less closely."""

    SECONDS = 2

    _paced: tuple[int, Hashable] | None = None

    def changes(self) -> Hashable:
        """Return what ``stamp`` does in other views."""
        return super().stamp()

    def stamp(self) -> Hashable:
        period = self.viewer.every(self.SECONDS)
        if self._paced is None or self._paced[0] != period:
            self._paced = period, self.changes()
        return self._paced[1]


@cache
def _text_at(path: str) -> Callable[[etree._Element], str]:
    """Compile one of the views' constant paths. ``findtext`` would interpret it in Python."""
    compiled = etree.XPath(f"string(({path})[1]/text())", smart_strings=False)
    return cast("Callable[..., str]", compiled)


def texts(element: etree._Element, **paths: str) -> Json:
    """Pick texts by their paths; a missing one is empty."""
    return {name: _text_at(path)(element) for name, path in paths.items()}


def numbers(element: etree._Element, **paths: str) -> Json:
    """Pick numbers by their paths; a missing or malformed one is None."""
    return {name: number(_text_at(path)(element)) for name, path in paths.items()}


def number(text: str | None) -> int | float | None:
    try:
        value = float(text or "")
    except ValueError:
        return None
    return int(value) if value.is_integer() else value


def identity(element: etree._Element) -> Json:
    return numbers(element, id="ID") | texts(element, name="NAME", owner="UNAME")
