"""Asks a zone's servers for their Raft status, and for their view of who is fit to lead."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from oned.cli.client import Client, ClientError, UnknownMethodError
from oned.cli.toolkit.session import Session
from oned.fitness.overview import Overview, Server, Shown, State
from oned.fitness.problems import Concern

if TYPE_CHECKING:
    from lxml.etree import _Element

STATUS_TIMEOUT_SECONDS = 5.0
STATUS_CALLS_AT_ONCE = 16

_LEADING = ("0", "3")
"""STATE of a solo server, and of a leader."""


@dataclass(frozen=True, slots=True)
class Answer:
    """What one server says.

    Attributes:
        status: the elements of ``one.zone.raftstatus``; empty if it does not answer.
        view: None if its release has none, or with an error.
        error: why something is missing.
    """

    status: dict[str, str] = field(default_factory=dict)
    view: Overview | None = None
    error: ClientError | None = None

    @property
    def leads(self) -> bool:
        return self.status.get("STATE") in _LEADING


def ask(client: Client, endpoint: str, *, fitness: bool = True) -> Answer:
    """Ask one server, and do not wait long."""
    caller = client.at(endpoint, timeout_seconds=STATUS_TIMEOUT_SECONDS)
    session = Session(lambda: caller)
    status = {}
    try:
        status = {str(it.tag): it.text or "" for it in session.document("one.zone.raftstatus")}
        if not fitness:
            return Answer(status)
        zone = int(status.get("ZONE_ID", "0"))
        return Answer(status, _overview(session.document("one.zone.fitness", zone)))
    except UnknownMethodError as error:
        return Answer(status, error=None if status else error)
    except ClientError as error:
        return Answer(status, error=error)
    except ValueError:
        return Answer(status, error=ClientError(f"The answer of {endpoint} cannot be read"))


def ask_all(client: Client, endpoints: Sequence[str], *, fitness: bool = True) -> list[Answer]:
    """Ask several servers at the same time."""
    if not endpoints:
        return []
    with ThreadPoolExecutor(min(len(endpoints), STATUS_CALLS_AT_ONCE)) as pool:
        return list(pool.map(lambda endpoint: ask(client, endpoint, fitness=fitness), endpoints))


def views(answers: Iterable[Answer]) -> list[Overview]:
    """Return the servers' views, the best informed first: usually the leader's."""
    found = [(it, it.view) for it in answers if it.view is not None]
    found.sort(
        key=lambda it: (
            -int(it[0].status.get("TERM") or 0),
            not it[0].leads,
            -sum(server.state is not State.UNREACHABLE for server in it[1].servers),
        )
    )
    return [view for _, view in found]


def _overview(found: _Element) -> Overview:
    return Overview(
        server=found.findtext("SERVER", ""),
        servers=tuple(map(_server, found.iterfind("SERVER_POOL/SERVER"))),
        auto_transfer=found.findtext("AUTO_TRANSFER") != "0",
        leader_stays=found.findtext("LEADER_STAYS", ""),
    )


def _server(found: _Element) -> Server:
    fields = ("NAME", "SEVERITY", "DETAIL", "REMEDY")
    return Server(
        id=int(found.findtext("ID", "")),
        name=found.findtext("NAME", ""),
        voter=found.findtext("VOTER") == "1",
        leads=found.findtext("LEADS") == "1",
        state=State(found.findtext("STATE", "")),
        impairments=tuple(
            Shown(*(each.findtext(name, "") for name in fields))
            for each in found.iterfind("IMPAIRMENT")
        ),
        despite=tuple(filter(None, found.findtext("DESPITE", "").split(","))),
        problems=tuple(map(_concern, found.iterfind("PROBLEM"))),
        auto_transfer=found.findtext("AUTO_TRANSFER") != "0",
    )


def _concern(problem: _Element) -> Concern:
    fields = ("server", "name", "severity", "text", "remedy")
    texts = {name: problem.findtext(name.upper(), "") for name in fields}
    return Concern(**texts, failover=problem.findtext("FAILOVER") == "1")
