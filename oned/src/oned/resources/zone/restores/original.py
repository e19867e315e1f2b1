"""Looks for signs that the zone from which this one was restored, its original, is still alive.

A *sign* is a sentence about one of its servers that answers, or a host that is connected to a
leader. Nothing is changed here.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NotRequired, TypedDict, cast

from oned.agent.protocol import Query
from oned.model.activation import SURVEY
from oned.model.calls.call import Call
from oned.model.pools import xml
from oned.model.tables import rows, zone_history
from oned.model.tables.orders import SSH, Target
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.zone.restores import testimony

_HOSTS = rows.loose("host_pool", "SELECT body FROM host_pool ORDER BY oid")
_DATASTORES = rows.loose("datastore_pool", "SELECT body FROM datastore_pool ORDER BY oid")


class Answer(TypedDict):
    """What a server reports about itself without a login.

    Attributes:
        history: empty without usable data, and in an inactive copy such as the one that asks. None
            if the server does not report it.
        applied: its last entry. An original that runs an old release omits this and the next.
        archive_seconds: its ARCHIVE/INTERVAL.
        last: the term and index at which its log ends, for ``onedb recover``.
    """

    history: str | None
    has_leader: bool
    applied: NotRequired[int]
    archive_seconds: NotRequired[int]
    last: NotRequired[tuple[int, int]]


@dataclass
class Findings:
    """``signs`` show that the original is alive; the ``unasked`` hosts gave no answer.

    ``answers`` are those of all servers that were asked.
    """

    signs: list[str] = field(default_factory=list)
    unasked: list[str] = field(default_factory=list)
    answers: list[Answer] = field(default_factory=list)


def hosts(call: Call) -> list[str]:
    """Return the hypervisors and storage hosts that the zone logs in to."""
    targets = (Host.parse(str(body)).target for (body,) in call.reader.rows(*_HOSTS()))
    stores = (Datastore.parse(str(body)) for (body,) in call.reader.rows(*_DATASTORES()))
    names = {target.host for target in targets if target and target.driver == SSH}
    return sorted(names.union(*(store.bridges for store in stores if not store.is_dummy)))


def ask(
    call: Call, scripts: dict[str, str], endpoints: Sequence[str]
) -> tuple[dict[str, str], dict[str, Answer]]:
    """Run each host's script over SSH, and query the servers at ``endpoints``.

    Returns the outputs by host and the answers by URL, as far as there are any.
    """
    query = {"query": SURVEY, "scripts": scripts, "endpoints": list(endpoints)}
    details = call.reader.ask(Target(SSH, ""), cast("Query", query))["details"]
    return details["outputs"], details["servers"]


def search(call: Call, endpoints: Sequence[str]) -> Findings:
    """Ask the original's servers and all hosts concurrently, and return the signs and answers."""
    scripts = dict.fromkeys(hosts(call), testimony.SCRIPT)
    outputs, servers = ask(call, scripts, endpoints)
    findings = Findings(_signs_of_servers(call, endpoints, servers), answers=[*servers.values()])
    for host in scripts:
        signs = signs_of_host(host, outputs.get(host, ""))
        if signs is None:
            findings.unasked.append(host)
        else:
            findings.signs += signs
    return findings


def signs_of_host(host: str, output: str) -> list[str] | None:
    """Return one sign if the script's output shows a connected leader, and else an empty list.

    The result is None if the script did not run to its end.
    """
    if (answer := testimony.Testimony.parse(output)) is None:
        return None
    sign = xml.printable(f"host {host} is connected to a leader at {answer.leader}")
    return [sign] if answer.leader else []


def _signs_of_servers(
    call: Call, endpoints: Sequence[str], answers: dict[str, Answer]
) -> list[str]:
    """Return a sign for each answer that comes from a live server of the original."""
    own = zone_history.read(call.reader)
    status = call.servers.status()
    members = status.configuration.members
    others = {it.endpoint for it in members if it.server_id != status.server_id}
    is_in_place = any(it.endpoint in endpoints for it in members)

    def is_original(url: str, history: str | None, has_leader: bool) -> bool:
        """Return True if the server at ``url`` counts as a live server of the original.

        Its ``history`` must have the same first part as this zone's. If this zone was restored at
        one of the original's addresses, the server must also have a leader. A server that reports
        no history counts unless it is another member of this zone.
        """
        if history is None:
            return url not in others
        is_related = history.partition(".")[0] == own.partition(".")[0]
        # In place, a server without a leader is what is left of the lost majority.
        return is_related and (has_leader or not is_in_place)

    return [
        xml.printable(f"a server of the original answers at {url}")
        for url, answer in answers.items()
        if is_original(url, answer["history"], answer["has_leader"])
    ]
