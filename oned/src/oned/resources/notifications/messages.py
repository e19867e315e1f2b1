"""Writes the title and the text of a message."""

from collections.abc import Iterator
from typing import NamedTuple

from oned.fitness import problems
from oned.resources.notifications import incidents
from oned.resources.notifications.ledgers import Entry, News, Tally

ENTRIES_SHOWN = 12
_TITLE_LENGTH = 140

_TEST = "This is a test. The zone will report its problems here"
_ADVICE = {
    incidents.FENCED: "Repair the host and start it. It returns to service by itself.",
    incidents.RESTARTED: "Check that the services in these guests run. 'onevm list' shows each VM.",
    incidents.FAILOVER: "To find the cause, read the former leader's log.",
}
"""By the kind of incident, the gravest first."""

_LEADERLESS = (problems.NO_QUORUM.name, problems.NO_LEADER.name)
_GRAVEST = (
    *_LEADERLESS,
    problems.WRITES_STALLED.name,
    problems.FLOATING_IP.name,
    problems.QUORUM.name,
    problems.UNREACHABLE.name,
    problems.HOST_DOWN.name,
)
"""The problems that come before all others of their severity."""


class Origin(NamedTuple):
    """Who sends a message: the zone's name, the host of its ENDPOINT, and the server's name."""

    zone: str
    address: str
    server: str


class Message(NamedTuple):
    """``tone`` is one of Apprise's types: info, success, warning or failure."""

    title: str
    body: str
    tone: str


def write_test(origin: Origin) -> Message:
    """Return the message that tests a receiver."""
    return Message(f"[{origin.zone}] Test", f"{_TEST}.\n\n{_signature(origin)}", "info")


def write(news: News, origin: Origin, *, has_leader: bool = True, has_gap: bool = False) -> Message:
    """Return the message for ``news``. ``has_gap`` says that earlier ones did not arrive.

    Problems come first, then incidents, then ends, each with the gravest first. The first of all
    gives the title and the tone.
    """
    tallies = {kind: news.incidents[kind] for kind in _ADVICE if kind in news.incidents}
    current = sorted((*news.begun, *news.changed), key=_rank)
    ended = sorted(news.ended, key=_rank)
    paragraphs = [
        *_listed([_problem(entry, is_new=entry in news.begun) for entry in current]),
        *(_incidents(kind, tally) for kind, tally in tallies.items()),
        *_listed([f"Ended: {entry.text}." for entry in ended]),
    ]
    if incidents.TEST in news.incidents:
        paragraphs.append(f"{_TEST}.")
    if has_gap:
        paragraphs.append("This receiver works again. Problems that ended meanwhile are left out.")
    if not has_leader:
        paragraphs.append(
            f"This is the view of {origin.server}, which reaches no leader. If it is only cut off,"
            " the other servers still work."
        )
    events = [(tally.latest[-1], "warning") for tally in tallies.values()]
    ends = [(f"Ended: {entry.text}", "success") for entry in ended]
    # The election that ends an outage is good news.
    is_recovery = [*tallies] == [incidents.FAILOVER] and any(it.name in _LEADERLESS for it in ended)
    subjects = [
        *((entry.text, "failure" if entry.is_critical else "warning") for entry in current),
        *(ends + events if is_recovery else events + ends),
    ]
    otherwise = "Test" if incidents.TEST in news.incidents else "This receiver works again"
    subject, tone = subjects[0] if subjects else (otherwise, "info")
    title = subject.partition(". ")[0].partition(" (")[0]
    more = f" (and {len(subjects) - 1} more)" if len(subjects) > 1 else ""
    return Message(
        f"[{origin.zone}] {title[:_TITLE_LENGTH]}{more}",
        "\n\n".join([*paragraphs, _signature(origin)]),
        tone,
    )


def _rank(entry: Entry) -> tuple[bool, int, str]:
    """Return the key that sorts the gravest problem first."""
    place = _GRAVEST.index(entry.name) if entry.name in _GRAVEST else len(_GRAVEST)
    return not entry.is_critical, place, entry.key


def _problem(entry: Entry, *, is_new: bool) -> str:
    label = ("Critical" if entry.is_critical else "Problem") + ("" if is_new else ", changed")
    return f"{label}: {entry.text}.\nWhat to do: {entry.remedy}"


def _incidents(kind: str, tally: Tally) -> str:
    """Return the paragraph for the untold incidents of one kind."""
    lines = [f"{text}." for text in tally.latest]
    if (more := tally.total - tally.told - len(lines)) > 0:
        lines.append(f"And {more:,} more like these.")
    return "\n".join([*lines, f"What to do: {_ADVICE[kind]}"])


def _listed(paragraphs: list[str]) -> Iterator[str]:
    """Yield the first few paragraphs, and one that counts the others."""
    yield from paragraphs[:ENTRIES_SHOWN]
    if (more := len(paragraphs) - ENTRIES_SHOWN) > 0:
        yield f"And {more} more."


def _signature(origin: Origin) -> str:
    place = f" at {origin.address}" if origin.address else ""
    return (
        f"Sent by {origin.server} of the zone {origin.zone}{place}."
        " 'onezone check' lists all problems."
    )
