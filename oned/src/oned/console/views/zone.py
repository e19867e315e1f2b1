"""The views of the Zone page, which combine each server's own status report.

They need no leader.
"""

from collections.abc import Hashable
from contextlib import suppress
from datetime import datetime
from urllib.parse import urljoin

import msgspec

from oned.console import problems
from oned.console.views.base import Json, View
from oned.fitness import problem_list
from oned.fitness.overview import Overview
from oned.fitness.problems import Concern
from oned.model.calls.failures import Failure
from oned.model.tables import attributes
from oned.resources.federation import overview
from oned.resources.zone.maintenance import SILENCE_SECONDS_MAX

ELECTIONS_SHOWN = 12
_INTERVAL_SECONDS = 0.1


class ServerView(View):
    """This server's own report, for those who may call ``one.zone.raftstatus``."""

    def stamp(self) -> Hashable:
        """Return a value that changes every ``_INTERVAL_SECONDS``, so that the view is polled."""
        return self.viewer.every(_INTERVAL_SECONDS)

    async def read(self) -> Json:
        """Return this server's status report. Raise ``Failure`` if the user may not see it."""
        self.viewer.read("one.zone.raftstatus")
        return self.shared.report()


class ZoneView(ServerView):
    async def read(self) -> Json:
        """Collect all servers' reports, and return them combined, with any federation's zones."""
        own = await super().read()
        services = self.viewer.services
        others = [member["id"] for member in own["members"] if member["id"] != own["server_id"]]
        cached = await self.shared.survey.reports(self.viewer, others)
        reports = {server_id: cached[server_id] for server_id in others if server_id in cached}
        zone: Json = assemble(own, reports, services.now()) | {"id": services.zone_id}
        if federation := zone["federation"]:
            zone["zones"] = [self._member(lag) for lag in overview.zones(federation)]
        return zone

    def _member(self, member: overview.ZoneLag) -> Json:
        """Describe a zone of the federation, with the URL of its console."""
        name = f"Zone {member.id}"
        console = None
        with suppress(Failure, ValueError):
            zone = self.viewer.document("one.zone.info", member.id)
            name = zone.findtext("NAME", name)
            endpoint = zone.findtext("TEMPLATE/ENDPOINT", "")
            if endpoint.startswith(("http://", "https://")):
                console = urljoin(endpoint, "/console/")
        return member._asdict() | {"name": name, "console": console}


class ReceiversView(View):
    """The receivers of notifications. The list is None for a user who may not manage them."""

    def stamp(self) -> Hashable:
        """Return a value that changes with the receivers and their state."""
        return self.viewer.versions(attributes.TABLE)

    async def read(self) -> Json:
        try:
            pool = self.viewer.document("one.zone.receivers", self.viewer.services.zone_id)
        except Failure:  # also below the level that has them
            return {"receivers": None}
        return {
            "receivers": [
                {
                    "name": each.findtext("NAME"),
                    "type": "heartbeat"
                    if each.findtext("HEARTBEAT") == "1"
                    else each.findtext("SCHEME"),
                    "last_sent": int(each.findtext("LAST_SENT", "0")),
                    "error": each.findtext("ERROR"),
                }
                for each in pool
            ]
        }


def assemble(own: Json, others: dict[int, Json | None], now: int) -> Json:
    """Combine the servers' reports into the zone's problems, Raft state, servers and elections.

    Args:
        own: this server's report.
        others: by server ID; None if a server does not answer, and missing while it is asked.
        now: seconds since the epoch.
    """
    reports = others | {own["server_id"]: own}
    answers = [report for report in reports.values() if report]
    term = max(report["term"] for report in answers)
    leader = next(
        (answer for answer in answers if answer["state"] == "leader" and answer["term"] == term),
        None,
    )
    alone = {"id": own["server_id"], "name": own["name"], "voter": True}
    members = (leader or own)["members"] or [alone]
    servers = [_server(member, reports, own) for member in members]
    for server in servers:
        if server["role"] == "leader" and server.get("term", term) < term:
            server["role"] = "follower"  # Its report is from before the last election.
    return {
        **problems.of_zone(_add_fitness(servers, [leader or own, own, *answers]), answers),
        "term": term,
        "commit": max(report["commit"] for report in answers),
        "level": (leader or own)["level"],
        "federation": (leader or own).get("federation"),
        "servers": servers,
        "elections": _elections(answers, {server["id"]: server["name"] for server in servers}, now),
    }


def _add_fitness(servers: list[Json], reports: list[Json]) -> list[Concern]:
    """Set ``fitness`` in the dicts of ``servers``, and return the zone's current problems.

    The data comes from the status ``reports``, of which earlier ones take precedence. Unreadable
    reports are skipped, and a server that no report covers is left unchanged.
    """
    views = []
    for report in reports:
        with suppress(msgspec.ValidationError):  # of another release
            views.append(msgspec.convert(report.get("fitness"), Overview))
    if not views:
        return []
    zone = problem_list.combine(views)
    by_id = {entry.id: entry for entry in zone.servers}
    for server in servers:
        if (fitness := by_id.get(server["id"])) is not None:
            server["fitness"] = {
                "state": fitness.state.value,
                "impairments": sorted({impairment.name for impairment in fitness.impairments}),
                "is_kept": bool(fitness.despite),
            }
    return problem_list.standing(*views)


def _server(member: Json, reports: dict[int, Json | None], own: Json) -> Json:
    """Return a member's row: role and lag, plus details from its own report if there is one.

    Without a report, the role is inferred from recent Raft contact, or else is "down" or "unknown".
    ``own`` is this server's report.
    """
    oid = member["id"]
    shown = {name: member.get(name) for name in ("id", "name", "voter", "lag", "refused")}
    shown["is_self"] = oid == own["server_id"]
    silence = member.get("last_contact_seconds")
    is_heard = silence is not None and silence < SILENCE_SECONDS_MAX
    shown["is_cut_off"] = member.get("lag") is not None and not is_heard
    if (report := reports.get(oid)) is None:
        # It may be healthy, and merely serve no console.
        staleness = own["staleness_seconds"]
        if (
            oid == own["leader_id"]
            and staleness is not None
            and staleness < SILENCE_SECONDS_MAX / 2
        ):
            return shown | {"role": "leader"}
        if is_heard:
            return shown | {"role": "follower"}
        return shown | {"role": "down" if oid in reports else "unknown"}
    copied = ("term", "applied", "version", "database", "databases_differ", "floating_addresses")
    return shown | {
        "role": report["state"],
        **{name: report.get(name) for name in copied},
        "certificates": [
            {
                "use": use,
                "from": _seconds(certificate["not_before"]),
                "until": _seconds(certificate["not_after"]),
            }
            for use, certificate in report["certificates"].items()
        ],
    }


def _seconds(moment: str) -> int:
    """Convert an ISO 8601 timestamp into seconds since the epoch."""
    return int(datetime.fromisoformat(moment).timestamp())


def _elections(reports: list[Json], names: dict[int, str], now: int) -> list[Json]:
    """Merge the servers' lists of elections, and return the latest few, newest first.

    An election's time is that of its earliest observation.
    """
    seen = sorted(
        (election for report in reports for election in report["elections"]),
        key=lambda election: election["age_seconds"],
    )
    by_term = {election["term"]: election for election in seen}
    return [
        {
            "term": term,
            "leader": names.get(election["leader_id"], f"server {election['leader_id']}"),
            "time": now - round(election["age_seconds"]),
            "is_exact": election["is_exact"],
        }
        for term, election in sorted(by_term.items(), reverse=True)[:ELECTIONS_SHOWN]
    ]
