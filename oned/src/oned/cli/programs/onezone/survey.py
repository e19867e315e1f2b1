"""Asks a zone's servers for their Raft status, and for their view of who is fit to lead."""

from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, field

lazy from lxml.etree import _Element

from oned.base.advice import Installation
from oned.cli.client import Client, ClientError
from oned.cli.toolkit.session import Session
from oned.fitness.overview import Overview, Server, Shown, State
from oned.fitness.problems import Concern

STATUS_TIMEOUT_SECONDS = 5.0
STATUS_CALLS_AT_ONCE = 16

_LEADING = ("0", "3")
"""STATE of a solo server, and of a leader."""


@dataclass(frozen=True, slots=True)
class Answer:
    """One server's reply to the status calls.

    Attributes:
        status: the elements of ``one.zone.raftstatus``; empty if it does not answer.
        view: its report on all servers' fitness. None if that was not requested, or after an error.
        error: why a call failed.
    """

    status: dict[str, str] = field(default_factory=dict)
    view: Overview | None = None
    error: ClientError | None = None

    @property
    def leads(self) -> bool:
        """Whether the server is the leader, or runs solo."""
        return self.status.get("STATE") in _LEADING


def ask(client: Client, endpoint: str, *, fitness: bool = True) -> Answer:
    """Fetch one server's Raft status, and with ``fitness`` its view, using a short timeout.

    A failure is returned in the answer instead of being raised.
    """
    caller = client.at(endpoint, timeout_seconds=STATUS_TIMEOUT_SECONDS)
    session = Session(lambda: caller)
    status = {}
    try:
        status = {
            str(item.tag): item.text or "" for item in session.document("one.zone.raftstatus")
        }
        if not fitness:
            return Answer(status)
        zone = int(status.get("ZONE_ID", "0"))
        return Answer(status, _overview(session.document("one.zone.fitness", zone)))
    except ClientError as error:
        return Answer(status, error=error)
    except ValueError:
        return Answer(status, error=ClientError(f"The answer of {endpoint} cannot be read"))


def ask_all(client: Client, endpoints: Sequence[str], *, fitness: bool = True) -> list[Answer]:
    """Fetch each server's Raft status, and with ``fitness`` its view, concurrently.

    The answers are in the order of ``endpoints``. A failure is returned in its answer, not raised.
    """
    if not endpoints:
        return []
    with ThreadPoolExecutor(min(len(endpoints), STATUS_CALLS_AT_ONCE)) as pool:
        return list(pool.map(lambda endpoint: ask(client, endpoint, fitness=fitness), endpoints))


def views(answers: Iterable[Answer]) -> list[Overview]:
    """Return the servers' views, the best informed first: usually the leader's."""
    pairs = [(answer, answer.view) for answer in answers if answer.view is not None]
    pairs.sort(
        key=lambda pair: (
            -int(pair[0].status.get("TERM") or 0),
            not pair[0].leads,
            -sum(server.state is not State.UNREACHABLE for server in pair[1].servers),
        )
    )
    return [view for _, view in pairs]


def _overview(answer: _Element) -> Overview:
    """Parse the answer of ``one.zone.fitness``."""
    return Overview(
        server=answer.findtext("SERVER", ""),
        servers=tuple(map(_server, answer.iterfind("SERVER_POOL/SERVER"))),
        auto_transfer=answer.findtext("AUTO_TRANSFER") != "0",
        leader_stays=answer.findtext("LEADER_STAYS", ""),
        installation=Installation(
            **{
                name: answer.findtext(f"INSTALLATION/{name.upper()}", "")
                for name in asdict(Installation())
            }
        ),
    )


def _server(element: _Element) -> Server:
    """Parse one SERVER element of ``one.zone.fitness``."""
    fields = ("NAME", "SEVERITY", "DETAIL", "REMEDY")
    hears = element.find("HEARS")
    return Server(
        id=int(element.findtext("ID", "")),
        name=element.findtext("NAME", ""),
        voter=element.findtext("VOTER") == "1",
        leads=element.findtext("LEADS") == "1",
        state=State(element.findtext("STATE", "")),
        impairments=tuple(
            Shown(*(impairment.findtext(name, "") for name in fields))
            for impairment in element.iterfind("IMPAIRMENT")
        ),
        despite=tuple(filter(None, element.findtext("DESPITE", "").split(","))),
        problems=tuple(map(_concern, element.iterfind("PROBLEM"))),
        auto_transfer=element.findtext("AUTO_TRANSFER") != "0",
        hears=None if hears is None else tuple(name.text or "" for name in hears),
        can_write={"0": False, "1": True}.get(element.findtext("CAN_WRITE", "")),
    )


def _concern(problem: _Element) -> Concern:
    """Parse one PROBLEM element of ``one.zone.fitness``."""
    fields = ("server", "name", "severity", "text", "remedy")
    texts = {name: problem.findtext(name.upper(), "") for name in fields}
    return Concern(**texts, failover=problem.findtext("FAILOVER") == "1")
