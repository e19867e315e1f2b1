"""Builds ``fitness`` in ``/status`` with the daemon's own types, so that a change of them shows."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from oned.fitness.impairments import Finding, impairing
from oned.fitness.overview import Overview, Server, Shown, State
from onezone_operator.models.observed import ReportedFitness
from onezone_operator.zone.codec import parse_report

_STATUS = {
    "name": "zone-0",
    "state": "leader",
    "term": 1,
    "commit": 1,
    **dict.fromkeys(("serving", "initialised", "configuration_committed"), True),
}


def overview(
    findings: Mapping[str, Sequence[Finding] | None],
    *,
    kept: Mapping[str, tuple[str, ...]] | None = None,
    stays: str = "",
    is_automatic: bool = True,
) -> dict[str, Any]:
    """The JSON for servers with these findings; None stands for one that is unreachable."""

    def server(number: int, name: str) -> Server:
        found = findings[name]
        state = State.IMPAIRED if impairing(found or ()) else State.FIT
        if found is None:
            state = State.UNREACHABLE
        shown = tuple(map(Shown.of, found or ()))
        return Server(number, name, True, False, state, shown, (kept or {}).get(name, ()))

    servers = tuple(server(number, name) for number, name in enumerate(findings))
    whole = Overview("zone-0", servers, auto_transfer=is_automatic, leader_stays=stays)
    data: dict[str, Any] = json.loads(msgspec.json.encode(whole))
    return data


def reported(data: dict[str, Any] | None) -> ReportedFitness | None:
    """What the operator reads from that JSON."""
    return parse_report({**_STATUS, "fitness": data}).fitness
