"""Assesses this server once a second, and transfers its leadership if another server is fitter.

Servers send each other their findings in reports.
"""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

import msgspec
import structlog

from oned.base import background
from oned.base.background import Supervisor
from oned.base.errors import StorageError
from oned.fitness import choice, contact, stalls
from oned.fitness.choice import Attempt, Choice, Rival, Situation
from oned.fitness.clocks import ZoneClock
from oned.fitness.impairments import DATABASE, DISK_SPEED, Finding, cause, impairing
from oned.fitness.overview import Overview, Server, Shown, State
from oned.fitness.pace import DiskProbe
from oned.fitness.probe import Probe
from oned.fitness.problems import TASK_FAILING, Concern, concern_of
from oned.fitness.reports import INTERVAL_SECONDS, FitnessReport, Timing
from oned.model.tables import kept_leader
from oned.node.connections import Connections
from oned.node.fitness.assessment import Assessment
from oned.node.fitness.exchange import Exchange
from oned.node.replica import Replica
from oned.node.runtime import Runtime
from oned.node.server_status import ServerStatus
from oned.node.settings import Settings
from oned.raft import quorum
from oned.raft.timing import NOT_YET
from oned.raft.types import ServerId
from oned.resources.zone.maintenance import LAG_ENTRIES_MAX
from oned.storage import clock_file

_log = structlog.get_logger()


class FitnessWatch:
    """Tracks each member's fitness to lead, and chooses the leader's successor.

    Args:
        transfer: transfers leadership, and returns whether this server has stepped down.
    """

    def __init__(
        self,
        replica: Replica,
        status: ServerStatus,
        connections: Connections,
        *,
        settings: Settings,
        runtime: Runtime,
        transfer: Callable[[ServerId], Awaitable[bool]],
    ) -> None:
        self._replica = replica
        self._status = status
        self._settings = settings
        self._name = settings.name
        self._now = runtime.now
        self._transfer = transfer
        store = replica.store
        memory = clock_file.read(store.path) if store.was_here else None
        self._clock_file = clock_file.Writer(store.path)
        self.clock = ZoneClock(settings.name, runtime, memory, self._clock_file.save)
        self.exchange = Exchange(replica, connections, runtime, clock=self.clock, own=self._report)
        self._assessment = Assessment(settings.installation, settings.name)
        self.exchange.on_report = self._assessment.hear
        self._disks: list[DiskProbe] = []
        self._choice = Choice()
        self._troubled_at: dict[ServerId, float] = {}
        self._transfers_made = 0
        self._started = runtime.now()
        self._tasks = Supervisor()
        self._probe_tasks = Supervisor("a probe has failed")

    def add(self, *probes: Probe[Any]) -> None:
        """Add probes, before the node starts."""
        self._assessment.probes += probes
        self._disks += [probe for probe in probes if isinstance(probe, DiskProbe)]
        for probe in probes:
            if probe.is_prompt:
                probe.share_now = partial(self._share_now, probe)  # type: ignore[method-assign]

    def _share_now(self, probe: Probe[Any]) -> None:
        """Refresh the data that a probe shares, and send all members a report immediately."""
        self._assessment.renew_facts(probe)
        self.exchange.broadcast()

    def assess_now(self) -> None:
        """Assess this server, and report to its peers, without waiting for the next round."""
        self._tasks.spawn("fitness now", self._assess_and_act())

    def start(self) -> None:
        """Start the periodic assessment, and each probe's background task."""
        self._started = self._now()
        self._tasks.repeat("fitness", self._assess_and_act, INTERVAL_SECONDS)
        for probe in self._assessment.probes:
            work = partial(self._assessment.run, probe)
            self._probe_tasks.keep(f"probe {probe.name}", work, probe=probe.name)

    async def stop(self) -> None:
        """Stop the assessment and the probes, and save the zone's time to disk."""
        await self._tasks.stop()
        await self._probe_tasks.stop()
        self.clock.save()
        await self._clock_file.wait_until_written()

    def has(self, impairment: str) -> bool:
        """Whether this server has the impairment with this name."""
        return any(finding.name == impairment for finding in self._assessment.findings)

    def successor(self) -> ServerId | None:
        """Return the fittest voter that is ready to take over, or else the one with the most of the
        log.

        Return None if this server does not lead, or no voter can take over.
        """
        leadership = self._replica.core.leadership
        if leadership is None:
            return None
        best = leadership.successor()
        ready = [rival for rival in self._rivals() if rival.is_ready]
        fittest = min(
            ready, key=lambda rival: (choice.rank(rival), rival.server_id != best), default=None
        )
        return best if fittest is None else fittest.server_id

    def overview(self) -> Overview:
        """Return each member's role, impairments, problems and clock offset, as seen from here."""
        core = self._replica.core
        reports = self.exchange.fresh()
        leader = core.configuration.get(core.leader_id)
        stays = self._choice.stays if core.is_leading else ""
        if leader is not None and leader.name in reports:
            stays = reports[leader.name].stays
        members = {self._name: (core.server_id, False)} | self._members()
        reports[self._name] = replace(self._report(Timing(self._now(), 0.0)), hears=tuple(reports))
        servers = []
        for name, (server_id, is_voter) in sorted(members.items(), key=lambda item: item[1]):
            report = reports.get(name)
            findings = report.findings if report else None
            offset = self.clock.offset(name)
            servers.append(
                Server(
                    id=server_id,
                    name=name,
                    voter=is_voter,
                    leads=core.is_leading if name == self._name else self._leads(server_id, report),
                    state=_state(findings),
                    impairments=tuple(map(Shown.of, findings or ())),
                    despite=self._despite(server_id),
                    clock_offset_seconds=None if offset is None else round(offset, 3) or 0.0,
                    problems=report.problems if report else (),
                    auto_transfer=report is None or report.auto_transfer,
                    hears=report.hears if report else None,
                    can_write=report.can_write if report else None,
                )
            )
        return Overview(
            server=self._name,
            servers=tuple(servers),
            auto_transfer=self._settings.config.raft.auto_transfer,
            recent_transfers=len(self.exchange.transfers),
            transfers_made=self._transfers_made,
            leader_stays=stays,
            installation=self._settings.installation,
        )

    def _members(self) -> dict[str, tuple[ServerId, bool]]:
        """Return each member's ID and whether it votes, by name.

        This server is found by its ID, and keeps its own name: until its restart, the zone may list
        it under another.
        """
        core = self._replica.core
        if self._settings.solo:
            return {self._name: (core.server_id, True)}
        names = {core.server_id: self._name}
        return {
            names.get(member.server_id, member.name): (member.server_id, member.voter)
            for member in core.configuration.members
        }

    def _can_write(self) -> bool:
        """Return True if the database works, and the disk's test syncs neither fail nor hang."""
        return self._status.trouble is None and not any(
            disk.is_failing() or disk.waited() >= stalls.STALL_SECONDS for disk in self._disks
        )

    def _problems(self) -> tuple[Concern, ...]:
        """Return this server's findings other than impairments, including failing tasks."""
        findings = self._assessment.problems
        # This is no probe, because the task that asks the probes may be the one that fails.
        if names := background.failing():
            findings += (TASK_FAILING.found(f"has tasks that keep failing: {', '.join(names)}"),)
        return tuple(concern_of(finding, self._name) for finding in findings)

    def _leads(self, peer: ServerId, report: FitnessReport | None) -> bool:
        """Return True if a peer is the leader.

        While the database has failed, the Raft core is out of date, so the peer's report is
        preferred.
        """
        if self._status.trouble is not None and report is not None:
            return report.leads
        return peer == self._replica.core.leader_id

    def _report(self, timing: Timing) -> FitnessReport:
        """Build this server's report from the last assessment, with the given timestamps."""
        return FitnessReport(
            timing,
            uptime=timing.sent - self._started,
            findings=self._assessment.findings,
            facts=self._assessment.facts,
            stays=self._choice.stays,
            leads=self._replica.core.is_leading,
            problems=self._problems(),
            auto_transfer=self._settings.config.raft.auto_transfer,
            can_write=self._can_write(),
        )

    async def _assess_and_act(self) -> None:
        """Assess this server, report to its peers, and transfer leadership if that is due."""
        self._assess()
        if self._choice.to is None:
            self.exchange.broadcast()
        else:
            await self._hand_over(self._choice.to)

    def _assess(self) -> None:
        """Update the zone's clock, run the probes, and decide whether to transfer leadership.

        The decision is stored in ``_choice``. This also tells the Raft core whether to campaign
        last in an election.
        """
        core = self._replica.core
        now = self._now()
        reports = self.exchange.fresh()
        voters = [name for name, (_, is_voter) in self._members().items() if is_voter]
        self.clock.tick(voters)
        self._assessment.renew(now, self._own_findings(reports), reports)
        findings = self._assessment.findings
        rivals = self._rivals()
        self._troubled_at = {
            rival.server_id: now if impairing(rival.findings) else rival.troubled_at
            for rival in rivals
        }
        others = [rival for rival in rivals if rival.server_id != core.leader_id]
        core.campaigns_last = choice.campaigns_last(findings, others)
        if core.leadership is None or not core.serving or core.leadership.transfer is not None:
            self._choice = Choice()
            return
        if self.has(DISK_SPEED.name) and stalls.is_shared(self._syncs(reports), voters=len(voters)):
            findings = tuple(finding for finding in findings if finding.name != DISK_SPEED.name)
            if not impairing(findings):
                self._choice = Choice(stays="every majority has a slow disk")
                return
        self._choice = choice.choose(
            Situation(
                now,
                findings,
                rivals,
                is_automatic=self._settings.config.raft.auto_transfer,
                despite=self._despite(core.server_id) if findings else (),
                transfers=self.exchange.transfers.values(),
                fitter_since=self._choice.fitter_since,
            )
        )

    def _syncs(self, reports: dict[str, FitnessReport]) -> Iterator[float]:
        """Yield how long a sync takes on each voter that has measured it, including this one."""
        facts = {name: report.facts for name, report in reports.items()}
        facts[self._name] = self._assessment.facts
        for member in self._replica.core.configuration.members:
            if member.voter:
                with suppress(KeyError, msgspec.DecodeError):
                    yield msgspec.msgpack.decode(facts[member.name][DiskProbe.name], type=float)

    def _own_findings(self, reports: dict[str, FitnessReport]) -> Iterator[Finding]:
        """Yield the findings that need no probe: about this server's database, clock and contact
        with peers.
        """
        if self._status.trouble is not None:
            detail = f"cannot write its database, which is {self._status.database}"
            yield DATABASE.found(detail, remedy=self._status.remedy)
        yield from self.clock.findings()
        voters = [
            member.name for member in self._replica.core.configuration.members if member.voter
        ]
        hears = {name: report.hears for name, report in reports.items()}
        yield from contact.findings(self._name, hears, voters)

    def _rivals(self) -> list[Rival]:
        """Return the other voters, each with its impairments and whether it could take over.

        To take over, a voter must have contact with a majority, and have caught up.
        """
        core = self._replica.core
        reports = self.exchange.fresh()
        voters = {
            member.name: member.server_id for member in core.configuration.members if member.voter
        }
        rivals = []
        for name, server_id in voters.items():
            if name == self._name or server_id == core.server_id:
                continue
            report = reports.get(name)
            contacts = {voters[voter] for voter in voters if report and voter in report.hears}
            has_majority = bool(report) and quorum.is_quorum({server_id, *contacts}, core.voters)
            rivals.append(
                Rival(
                    server_id,
                    report.findings if report else (),
                    is_ready=has_majority and self._keeps_up(server_id),
                    uptime=report.uptime if report else 0.0,
                    troubled_at=self._troubled_at.get(server_id, NOT_YET),
                )
            )
        return rivals

    def _keeps_up(self, server_id: ServerId) -> bool:
        """Return True if a follower has replied recently and has caught up.

        Only a leader can tell, so on any other server this is always True.
        """
        core = self._replica.core
        if core.leadership is None:
            return True
        progress = core.leadership.progress.get(server_id)
        return (
            progress is not None
            and progress.last_reply is not None
            and self._now() - progress.last_reply < core.options.election_timeout
            and core.caught_up(server_id, LAG_ENTRIES_MAX)
        )

    def _despite(self, server_id: ServerId) -> tuple[str, ...]:
        """Return the impairments that an administrator accepted when making ``server_id`` the
        leader.

        Return () if there are none, or the database cannot be read.
        """
        if self._status.trouble is None:
            with suppress(StorageError):  # the store has reported it
                return kept_leader.despite(self._replica.store, server_id)
        return ()

    async def _hand_over(self, to: ServerId) -> None:
        """Transfer leadership to ``to``, after recording the attempt and telling the members.

        If the transfer fails, ``to`` counts as recently impaired in later choices.
        """
        now = self._now()
        term = self._replica.core.term
        findings = impairing(self._assessment.findings)
        names = [it.name for it in findings]
        causes = tuple(map(cause, findings))
        _log.warning("handing leadership to a fitter server", to=to, impairments=names)
        self._transfers_made += 1
        self.exchange.transfers[f"{term}.{self._transfers_made}"] = Attempt(now, causes)
        self.exchange.broadcast()  # first, so that the successor counts this transfer
        if not await self._transfer(to):
            _log.warning("the fitter server did not take over", to=to)
            self._troubled_at[to] = self._now()


def _state(findings: tuple[Finding, ...] | None) -> State:
    """Classify a member as fit or impaired by its findings; without a report, as unreachable."""
    if findings is None:
        return State.UNREACHABLE
    return State.IMPAIRED if impairing(findings) else State.FIT
