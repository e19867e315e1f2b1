"""One server's Prometheus registry, and the gauges that mirror ``/status``.

An impaired leader hands over its role in an automatic transfer.

Other packages add their metrics to the same registry: see ``oned.node.metrics``. The
``opennebula_ha_*`` metrics are those of OpenNebula's exporter; ``oned.server.exporter`` has its
others. docs/reference/admin-api.md describes ``/status``.
"""

from datetime import datetime
from typing import TYPE_CHECKING, Any

from prometheus_client import (
    CONTENT_TYPE_PLAIN_1_0_0,
    CollectorRegistry,
    Counter,
    Gauge,
    Histogram,
    PlatformCollector,
    ProcessCollector,
    generate_latest,
)

from oned.fitness import impairments, problems

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

__all__ = ["Metrics"]

LATE_SECONDS = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0)

ERROR_AFTER_SECONDS = 5.0
"""After this much silence, the leader counts a member as unreachable."""

STATES = ("solo", "candidate", "follower", "leader", "fenced")
DATABASE = ("ok", "stuck", "full", "failed", "damaged", "foreign")
"""The values of ``database`` in ``/status``."""


class Metrics:
    """The registry of one server, and the gauges of its status.

    Args:
        server: the server's name, label ``one_server_fqdn`` of OpenNebula's own metrics.
        process: also export CPU, memory and descriptors of this process.

    Attributes:
        route_seconds: returns how long the route to this server has been unconfirmed, if it leads.
    """

    def __init__(self, server: str = "", *, process: bool = True) -> None:
        self.registry = CollectorRegistry(auto_describe=True)
        if process:
            ProcessCollector(registry=self.registry)
            PlatformCollector(registry=self.registry)
        self._server = server
        self._term = self._gauge("oned_term", "Raft term this server is in.")
        self._is_leader = self._gauge("oned_is_leader", "1 while this server leads, else 0.")
        self._serving = self._gauge(
            "oned_serving", "1 while this server can answer calls: a ready leader or follower."
        )
        self._state = self._gauge("oned_state", "1 for the state this server is in.", "state")
        self._commit = self._gauge("oned_commit_index", "Last index known to be on a majority.")
        self._applied = self._gauge("oned_applied_index", "Last index applied to the tables.")
        self._last = self._gauge("oned_last_index", "Last index in the log.")
        self._log_entries = self._gauge(
            "oned_log_entries", "Entries that the log holds: the last index less the compacted."
        )
        self._database = self._gauge(
            "oned_database_condition", "1 for what the database is: ok, or why not.", "condition"
        )
        self._knows_leader = self._gauge(
            "oned_leader_known", "1 while this server knows the leader, or leads."
        )
        self._initialised = self._gauge(
            "oned_initialised", "1 once the database holds the zone; it has no vote before."
        )
        self._settled = self._gauge(
            "oned_configuration_committed", "0 while a membership change is not committed yet."
        )
        self._staleness = self._gauge(
            "oned_read_staleness_seconds",
            "Upper bound on how old this server's data can be, in seconds; 0 on a leader with a"
            " lease, +Inf while unknown.",
        )
        self._certificate_life = {
            "not_before": self._gauge(
                "oned_certificate_not_before_seconds",
                "Start of validity of the certificate in use, as a Unix time.",
                "which",
            ),
            "not_after": self._gauge(
                "oned_certificate_not_after_seconds",
                "When the certificate in use expires, as a Unix time: of the API port, and of the"
                " peer port.",
                "which",
            ),
        }
        self._certificate_refused = self._gauge(
            "oned_certificate_refused",
            "1 while the certificate files are unusable; the previous certificate stays in use.",
            "which",
        )
        self._members = self._gauge("oned_members", "Members of the zone.")
        self._voters = self._gauge("oned_voters", "Members that count for a majority.")
        self._lag = self._gauge(
            "oned_member_lag_entries",
            "Entries a member is behind the leader's log; known on the leader only.",
            "member",
        )
        self._contact = self._gauge(
            "oned_member_last_contact_seconds",
            "Seconds since a member last answered; known on the leader only.",
            "member",
        )
        self._reachable = self._gauge(
            "oned_member_reachable",
            "1 for a member that answered within 5 seconds, else 0; known on the leader only.",
            "member",
        )
        self._differ = self._gauge(
            "oned_databases_differ",
            "1 while servers of the zone are known to hold different rows at the same log entry.",
        )
        self._refused = self._gauge(
            "oned_member_refused",
            "1 for a member whose votes this server refuses, because its data is not the zone's.",
            "member",
        )
        self._voters_reachable = self._gauge(
            "oned_voters_reachable",
            "Voters that answer, the leader included; on the leader only.",
            "server",
        )
        self._voters_needed = self._gauge(
            "oned_voters_needed", "Voters that make a majority; on the leader only.", "server"
        )
        self._make_snapshot_gauges()
        self._make_fitness_metrics()
        self._one_is_leader = self._gauge(
            "opennebula_ha_is_leader", "As oned_is_leader.", "one_server_fqdn"
        )
        self._one_members = self._gauge(
            "opennebula_ha_members", "As oned_members.", "one_server_fqdn"
        )
        self._one_errors = self._gauge(
            "opennebula_ha_error_members",
            "Members without recent contact to the leader; on the leader only.",
            "one_server_fqdn",
        )
        self._late = Histogram(
            "oned_loop_late_seconds",
            "How late the event loop runs scheduled work; heartbeats are delayed by as much.",
            buckets=LATE_SECONDS,
            registry=self.registry,
        )
        self._unrouted = self._gauge(
            "oned_route_unconfirmed_seconds",
            "For how long a leader on Kubernetes has not seen the leader Service route to it;"
            " about two seconds at most when healthy, absent on other servers.",
            "server",
        )
        self._floating = self._gauge(
            "oned_floating_address_in_doubt",
            "1 for a floating IP that may be on two machines, or on none, by reason: another one"
            " answers for it (elsewhere); it cannot be added here (not_renewed), cannot expire"
            " (permanent) or cannot be removed (not_removed).",
            "address",
            "reason",
        )
        self.route_seconds: Callable[[], float | None] = lambda: None

    def _make_snapshot_gauges(self) -> None:
        self._sending = self._gauge(
            "oned_snapshot_sending_seconds",
            "For how long a snapshot has been sent to a member; absent when none is.",
            "member",
        )
        self._receiving = self._gauge(
            "oned_snapshot_receiving", "1 while this server receives or installs a snapshot."
        )
        self._received = self._gauge(
            "oned_snapshot_received_bytes", "Bytes received of the current snapshot."
        )

    def _make_fitness_metrics(self) -> None:
        """Register the metrics of impairments, problems, clock offset and automatic transfers."""
        self._impairment = self._gauge(
            "oned_impairment",
            "1 while this server has the impairment, else 0. The severity is critical, degraded"
            " or notice.",
            "name",
            "severity",
        )
        self._problem = self._gauge(
            "oned_problem",
            "1 while the zone has the standing problem, else 0 or absent. Every server exports the"
            " whole list. The member is empty unless the problem is one server's; failover is true"
            " or false.",
            "name",
            "severity",
            "failover",
            "member",
        )
        self._clock_offset = self._gauge(
            "oned_clock_offset_seconds",
            "How far this server's clock is ahead of the majority's; absent without a majority of"
            " clocks.",
            "server",
        )
        self._kept = self._gauge(
            "oned_leader_kept",
            "1 while an administrator lets this server lead despite impairments.",
        )
        self._auto_transfer = self._gauge(
            "oned_automatic_transfers_enabled", "0 if RAFT/AUTO_TRANSFER is off on this server."
        )
        self._transfers = Counter(
            "oned_automatic_transfers",
            "Transfers of leadership that this server began because it was impaired.",
            registry=self.registry,
        )
        self._transfers_counted = 0

    def observe_status(self, status: Mapping[str, Any]) -> None:
        """Update the gauges from ``/status``."""
        state = status["state"]
        leads = state == "leader"
        members = status["members"]
        self._term.set(status["term"])
        self._is_leader.set(leads)
        self._serving.set(bool(status["serving"]))
        for name in STATES:
            self._state.labels(name).set(name == state)
        self._commit.set(status["commit"])
        self._applied.set(status["applied"])
        self._last.set(status["log_index"])
        self._log_entries.set(status["log_index"] - status["log_base"])
        for condition in DATABASE:
            self._database.labels(condition).set(condition == status["database"])
        self._knows_leader.set(leads or state == "solo" or status["leader_id"] >= 0)
        self._initialised.set(bool(status["initialised"]))
        self._differ.set(bool(status["databases_differ"]))
        self._settled.set(bool(status["configuration_committed"]))
        self._observe_snapshots(status["snapshots"])
        for which, certificate in status["certificates"].items():
            for moment, gauge in self._certificate_life.items():
                gauge.labels(which).set(datetime.fromisoformat(certificate[moment]).timestamp())
            self._certificate_refused.labels(which).set(certificate["refused"])
        staleness = status["staleness_seconds"]
        self._staleness.set(float("inf") if staleness is None else staleness)
        self._members.set(len(members))
        self._voters.set(sum(1 for member in members if member["voter"]))
        self._one_is_leader.labels(self._server).set(leads)
        self._one_members.labels(self._server).set(len(members))
        self._observe_members(status, leads=leads)
        if "fitness" in status:
            self._observe_fitness(status["fitness"])
        self._observe_problems(status.get("problems", ()))
        self._floating.clear()
        for address, problem in status["floating_addresses"].items():
            if problem is not None:
                self._floating.labels(address, problem).set(1)
        self._unrouted.clear()
        unrouted = self.route_seconds()
        if unrouted is not None:
            self._unrouted.labels(self._server).set(unrouted)

    def _observe_problems(self, listed: Iterable[Mapping[str, Any]]) -> None:
        """Set ``oned_problem`` to 1 for each ``listed`` problem, and to 0 for other declared
        ones.
        """
        self._problem.clear()
        for declared in problems.ALL.values():
            failover = str(declared.failover).lower()
            self._problem.labels(declared.name, declared.severity.name.lower(), failover, "").set(0)
        for entry in listed:
            failover = str(entry["failover"]).lower()
            self._problem.labels(entry["name"], entry["severity"], failover, entry["server"]).set(1)

    def _observe_fitness(self, fitness: Mapping[str, Any]) -> None:
        """Update the metrics of this server's impairments, clock offset and automatic transfers.

        The peers' are left out, so that each has only one series in a zone.
        """
        (own,) = (server for server in fitness["servers"] if server["name"] == fitness["server"])
        self._impairment.clear()
        for declared in impairments.ALL.values():
            self._impairment.labels(declared.name, declared.severity.name.lower()).set(0)
        for impairment in own["impairments"]:
            self._impairment.labels(impairment["name"], impairment["severity"]).set(1)
        self._clock_offset.clear()
        if (offset := own["clock_offset_seconds"]) is not None:
            self._clock_offset.labels(self._server).set(offset)
        self._kept.set(bool(own["despite"]))
        self._auto_transfer.set(fitness["auto_transfer"])
        self._transfers.inc(max(fitness["transfers_made"] - self._transfers_counted, 0))
        self._transfers_counted = fitness["transfers_made"]

    def _observe_snapshots(self, snapshots: Mapping[str, Any]) -> None:
        """Update the gauges of the Raft snapshots that this server is sending or receiving."""
        self._sending.clear()
        for name, seconds in snapshots["sending"].items():
            self._sending.labels(name).set(seconds)
        self._receiving.set(bool(snapshots["receiving"]))
        self._received.set(snapshots["received_bytes"])

    def _observe_members(self, status: Mapping[str, Any], *, leads: bool) -> None:
        """Update the gauges about the zone's members.

        Every server shows whose votes it refuses. Only a leader shows the members' lag, last
        contact and reachability, and the counts of voters.
        """
        # Clear first, so that no stale value remains for a former member, or after stepping down.
        known_to_leaders = (self._lag, self._contact, self._reachable, self._one_errors)
        counts = (self._voters_reachable, self._voters_needed)
        for gauge in (*known_to_leaders, *counts, self._refused):
            gauge.clear()
        members = status["members"]
        for member in members:
            self._refused.labels(member["name"]).set(bool(member["refused"]))
        if not leads:
            return
        voters = sum(1 for member in members if member["voter"])
        reachable = errors = 0
        for member in members:
            if member["lag"] is not None:
                self._lag.labels(member["name"]).set(member["lag"])
            if member["id"] == status["server_id"]:
                reachable += bool(member["voter"])
                continue
            contact = member["last_contact_seconds"]
            if contact is not None:
                self._contact.labels(member["name"]).set(contact)
            answers = contact is not None and contact <= ERROR_AFTER_SECONDS
            self._reachable.labels(member["name"]).set(answers)
            reachable += answers and bool(member["voter"])
            errors += not answers
        self._voters_reachable.labels(self._server).set(reachable)
        self._voters_needed.labels(self._server).set(voters // 2 + 1)
        self._one_errors.labels(self._server).set(errors)

    def late(self, seconds: float) -> None:
        """Record the event loop's lag."""
        self._late.observe(seconds)

    def exposition(self) -> tuple[bytes, str]:
        """Return the text for a scrape, and its content type."""
        return generate_latest(self.registry), CONTENT_TYPE_PLAIN_1_0_0

    def _gauge(self, name: str, text: str, *labels: str) -> Gauge:
        """Register and return a gauge with this name, help text and label names."""
        return Gauge(name, text, labels, registry=self.registry)
