"""Decides what is wrong with a zone, with the thresholds of the chart's alerts."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, NamedTuple

from oned.fitness import impairments, outlook

LAG_MAX = 1000
SILENT_MASTER_SECONDS = 60
FLAPPING_ELECTIONS, FLAPPING_SECONDS = 3, 900
_DAY = 86400


class Problem(NamedTuple):
    """``runbook`` names a page of docs/runbooks, which the console has a copy of."""

    is_critical: bool
    runbook: str
    text: str
    remedy: str = ""


def _critical(runbook: str, text: str) -> Problem:
    return Problem(is_critical=True, runbook=runbook, text=text)


def _warning(runbook: str, text: str) -> Problem:
    return Problem(is_critical=False, runbook=runbook, text=text)


def find(zone: dict[str, Any], now: int) -> list[Problem]:
    """Return the problems of a zone as ``views.zone`` describes it, the critical ones first."""
    found = [*_of_quorum(zone["servers"]), *_of_history(zone, now), *_of_federation(zone)]
    for server in zone["servers"]:
        found += [*_of_server(server), *_of_certificates(server, now)]
    found += _of_fitness(zone["concerns"])
    if text := zone.get("takeover"):
        found.append(_critical("OneZoneTakeoverReported", f"{text}."))
    if count := zone["hosts"]["error"]:
        hosts = "1 host is" if count == 1 else f"{count} hosts are"
        found.append(_warning("OneZoneHostDown", f"{hosts} out of service."))
    return sorted(found, key=lambda problem: not problem.is_critical)


def notices(zone: dict[str, Any]) -> list[dict[str, str]]:
    """Return what an administrator should know, although the zone is healthy with it."""
    return [
        {"text": f"{it['text']}.", "remedy": it["remedy"]}
        for it in zone["concerns"]
        if it["severity"] == outlook.NOTICE
    ]


def _of_fitness(concerns: list[dict[str, str]]) -> Iterator[Problem]:
    for it in concerns:
        # A database in trouble has a runbook of its own, and ``_of_server`` reports it.
        if it["severity"] != outlook.NOTICE and it["name"] != impairments.DATABASE.name:
            is_critical = it["severity"] == outlook.CRITICAL
            yield Problem(is_critical, "OneZoneServerImpaired", f"{it['text']}.", it["remedy"])


def _of_quorum(servers: list[dict[str, Any]]) -> Iterator[Problem]:
    voters = [server for server in servers if server["voter"]]
    up = sum(server["role"] != "down" and not server["is_cut_off"] for server in voters)
    needed = len(voters) // 2 + 1
    counted = f"Voters that answer: {up} of {len(voters)}. A quorum needs {needed}."
    if up < needed:
        yield _critical(
            "OneZoneQuorumLost", f"The zone has no quorum, and refuses changes. {counted}"
        )
    elif not any(server["role"] in {"leader", "solo", "unknown"} for server in servers):
        yield _critical("OneZoneNoLeader", "The zone has no leader. Changes wait for an election.")
    elif up == needed < len(voters):
        yield _warning("OneZoneQuorumAtRisk", f"One more failure stops the zone. {counted}")


def _of_history(zone: dict[str, Any], now: int) -> Iterator[Problem]:
    recent = sum(it["is_exact"] and now - it["time"] < FLAPPING_SECONDS for it in zone["elections"])
    if recent > FLAPPING_ELECTIONS:
        text = f"The leader has changed {recent} times in {FLAPPING_SECONDS // 60} minutes."
        yield _warning("OneZoneLeaderFlapping", text)
    for difference in sorted({it.get("databases_differ") or "" for it in zone["servers"]} - {""}):
        yield _critical("OneZoneDatabasesDiffer", f"The servers' databases differ: {difference}")


def _of_federation(zone: dict[str, Any]) -> Iterator[Problem]:
    own = zone.get("federation") or {}
    if reason := own.get("waiting"):
        yield Problem(
            is_critical=True,
            runbook="OneZoneFederationWaiting",
            text=f"This restored master changes no shared object yet: {reason}",
            remedy="Run 'onezone federation resume'. It first shows what will change.",
        )
    elif own.get("silence_seconds", 0) > SILENT_MASTER_SECONDS:
        yield _warning("OneZoneFederationLagging", "The federation's master does not answer.")
    elif (own.get("lag") or 0) > LAG_MAX:
        yield _warning(
            "OneZoneFederationLagging", "The zone is far behind the federation's master."
        )


def _of_server(server: dict[str, Any]) -> Iterator[Problem]:
    name = server["name"]
    if server["refused"]:
        yield _critical(
            "OneZoneServerRefused", f"The data of {name} is refused: {server['refused']}."
        )
    elif server["role"] == "down":
        yield _warning("OneZoneServerDown", f"{name} does not answer.")
    elif server["is_cut_off"] and server["role"] != "unknown":
        yield _warning(
            "OneZoneFollowerUnreachable", f"{name} runs, but the leader cannot reach it."
        )
    elif (server["lag"] or 0) > LAG_MAX:
        yield _warning("OneZoneFollowerLagging", f"{name} is {server['lag']:,} entries behind.")
    elif not server["voter"]:
        yield _warning("OneZoneLearnerNotPromoted", f"{name} has no vote until it has caught up.")
    if (condition := server.get("database") or "ok") != "ok":
        yield _critical("OneZoneDatabaseTrouble", f"The database of {name} is {condition}.")
    for address, doubt in (server.get("floating_addresses") or {}).items():
        if doubt:
            text = f"The floating address {address} on {name} is in doubt: {doubt}."
            yield _critical("OneZoneFloatingIPInDoubt", text)


def _of_certificates(server: dict[str, Any], now: int) -> Iterator[Problem]:
    for each in server.get("certificates", ()):
        left, lifetime = each["until"] - now, each["until"] - each["from"]
        when = f"expires within {left // _DAY + 1} days" if left > 0 else "has expired"
        text = f"The {each['use']} certificate of {server['name']} {when}."
        if left < min(lifetime / 12, 7 * _DAY):
            yield _critical("OneZoneCertificateExpiresSoon", text)
        elif left < min(lifetime / 4, 30 * _DAY):
            yield _warning("OneZoneCertificateExpiring", text)
