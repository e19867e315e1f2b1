"""Reads a VM's log as parsed lines, with the events that mark the stages of its operations."""

from collections.abc import Iterator
from typing import NamedTuple

from lxml import etree

from oned.model.tables import series
from oned.model.tables.entry import Reader
from oned.resources.vms.history.events import Event, Stage

_PAGE_LINES = 20
_SINCE = "SELECT oid, body FROM vm_log WHERE oid >= ? AND oid < ? ORDER BY oid LIMIT ?"
_NEWEST = (
    "SELECT oid, body FROM vm_log WHERE oid >= ? AND oid < ? AND instr(body, ?)"
    " ORDER BY oid DESC LIMIT ?"
)


class Line(NamedTuple):
    """An entry of a VM's log. Its ``number`` is unique in the zone, and grows with time."""

    number: int
    time: int
    is_error: bool
    message: str
    events: list[Event]

    @property
    def start(self) -> Event | None:
        """The event with which this line begins a task, if any. A requested one is preferred."""
        requested = [event for event in self.events if event.method]
        imposed = [event for event in self.events if event.stage is Stage.STARTED]
        return next(iter(requested + imposed), None)


def since(reader: Reader, oid: int, number: int) -> Iterator[Line]:
    """Yield up to ``series.READ_MAX`` of a VM's lines from ``number`` on, reading them lazily."""
    for _ in range(series.READ_MAX // _PAGE_LINES):
        page = reader.rows(_SINCE, (series.key(oid, number), series.key(oid + 1, 0), _PAGE_LINES))
        for key, body in page:
            line = _parse(int(key or 0), str(body))
            number = line.number + 1
            yield line
        if len(page) < _PAGE_LINES:
            return


def newest(reader: Reader, oid: int, having: str, most: int, before: int = 2**32) -> list[Line]:
    """Return a VM's last lines below the number ``before`` whose XML contains ``having``.

    The newest comes first.
    """
    page = reader.rows(_NEWEST, (series.key(oid, 0), series.key(oid, before), having, most))
    return [_parse(int(key or 0), str(body)) for key, body in page]


def _parse(key: int, body: str) -> Line:
    """Convert a row of the log's table."""
    time, severity, message, *elements = etree.fromstring(body)
    events = []
    for element in elements:
        operation, kind, stage, method, uid = (field.text or "" for field in element)
        events.append(Event(int(operation), kind, Stage(stage), method, int(uid)))
    number = key % series.key(1, 0)
    return Line(number, int(time.text or 0), severity.text == "E", message.text or "", events)
