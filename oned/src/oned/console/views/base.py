"""The base class of views, the JSON documents that pages subscribe to, and their XML helpers."""

from collections.abc import Callable, Hashable
from dataclasses import dataclass, field
from functools import cache
from typing import Annotated, Any, cast

from lxml import etree
from msgspec import Meta, Struct

from oned.console.assets import Assets
from oned.console.cache import Cache
from oned.console.changed_objects import Journal
from oned.console.peers import Survey
from oned.console.ticks import Ticks
from oned.console.viewer import Viewer
from oned.console.vm_usage import VmUsage
from oned.transactions.problem_index import ProblemIndex

type Json = dict[str, Any]
type Id = Annotated[int, Meta(ge=-1, lt=2**31)]
type _Count = Annotated[int, Meta(ge=0, lt=2**31)]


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
    vm_usage: VmUsage = field(default_factory=VmUsage)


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
        """Return the view's current JSON for ``self.query``. Subclasses must implement this.

        Raises ``Failure`` if the query is invalid, or the user may not see the data.
        """
        raise NotImplementedError


class Paced(View):
    """A view of data that changes constantly. It checks for changes only every ``SECONDS``."""

    SECONDS = 2

    _paced: tuple[int, Hashable] | None = None

    def changes(self) -> Hashable:
        """Return a value that changes with the view's data. Override this instead of ``stamp``."""
        return super().stamp()

    def stamp(self) -> Hashable:
        """Return the value of ``changes``, recomputed only once in each period of ``SECONDS``."""
        period = self.viewer.every(self.SECONDS)
        if self._paced is None or self._paced[0] != period:
            self._paced = period, self.changes()
        return self._paced[1]


@cache
def _text_at(path: str) -> Callable[[etree._Element], str]:
    """Return a cached function that extracts the first text at an XPath, or "".

    Pass only constant paths. This is faster than ``findtext``, which interprets the path in Python.
    """
    compiled = etree.XPath(f"string(({path})[1]/text())", smart_strings=False)
    return cast("Callable[..., str]", compiled)


def texts(element: etree._Element, **paths: str) -> Json:
    """Return the text at each XPath, under its keyword's name; "" if it is missing."""
    return {name: _text_at(path)(element) for name, path in paths.items()}


def numbers(element: etree._Element, **paths: str) -> Json:
    """Return the number at each XPath, under its keyword's name; None if missing or malformed."""
    return {name: number(_text_at(path)(element)) for name, path in paths.items()}


def number(text: str | None) -> int | float | None:
    """Parse a number, as an int if it has no fraction. Return None if it is missing or invalid."""
    try:
        value = float(text or "")
    except ValueError:
        return None
    return int(value) if value.is_integer() else value


def identity(element: etree._Element) -> Json:
    """Return an object's ``id``, ``name`` and ``owner`` from its XML."""
    return numbers(element, id="ID") | texts(element, name="NAME", owner="UNAME")
