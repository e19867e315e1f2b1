"""The dry run of a change: the steps that the plan would take if all of them succeeded.

It runs the reconciliation's own loop, but applies each step's ``effect`` instead of executing it. A
forecast cannot foresee failing servers, but it is exact about what the operator would do with those
facts.
"""

from dataclasses import replace
from datetime import datetime

from onezone_operator.models.observed import ObservedZone, ReportedCertificate, ServerReport
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.version import Version
from onezone_operator.reconcile import effects
from onezone_operator.reconcile.effects import State
from onezone_operator.reconcile.plan import plan
from onezone_operator.reconcile.reporting.status import build_status
from onezone_operator.reconcile.servers.upgrade import ZONE_LEVELS
from onezone_operator.reconcile.steps import Step

STEPS_MAX = 100
"""Longest forecast. Scaling from one server to nine takes half as many steps."""


def forecast(zone: OneZone, observed: ObservedZone, now: datetime) -> tuple[Step, ...]:
    """Return the steps that the operator would take next, in order, without executing any.

    The list ends with the first step whose effect is unknown or changes nothing, or after
    ``STEPS_MAX`` steps.
    """
    state = State(zone, observed, now)
    steps: list[Step] = []
    while len(steps) < STEPS_MAX:
        steps.append(step := plan(state.zone, state.observed, now))
        following = step.effect(_with_status(state, step))
        if following is None or following == state:
            break
        state = replace(_with_reaction_of_servers(following), steps=len(steps))
    return tuple(steps)


def _with_status(state: State, step: Step) -> State:
    """Return the state with the status that announces ``step``, which later plans read."""
    if state.zone.is_deleted:
        return state
    status = build_status(state.zone, state.observed, step, state.now)
    return replace(state, zone=state.zone.model_copy(update={"status": status}))


def _with_reaction_of_servers(state: State) -> State:
    """Return the state after the servers have loaded their files, and raised the zone's level."""
    observed = state.observed
    reports = {name: _as_its_pod(observed, report) for name, report in observed.reports.items()}
    levels = {name: report.level for name, report in reports.items() if report.level}
    members = {member.name for member in effects.members_of(observed)}
    if members and members <= levels.keys() and not any(it.is_held for it in levels.values()):
        common = min(levels[name].known for name in members)
        for name, level in levels.items():
            reports[name] = replace(
                reports[name], level=replace(level, zone=max(level.zone, common))
            )
    return state.with_facts(reports=reports)


def _as_its_pod(observed: ObservedZone, report: ServerReport) -> ServerReport:
    """Return a server's report with the Secrets' certificates, and the version of a new pod."""
    if (pod := observed.pod(report.name)) is None:
        return report
    peers = observed.peers
    fingerprint = peers.fingerprints.get(report.name, "")
    certificates = {"peer": ReportedCertificate(fingerprint, frozenset(peers.trusted))}
    if (api := observed.api_certificate) and pod.protocols != "HTTP":
        certificates["api"] = ReportedCertificate(api.fingerprint, frozenset(api.trusted))
    report = replace(report, certificates=certificates)
    if not pod.uid.startswith(effects.NEW):
        return report
    version = Version.of_image(pod.image)
    known = (version and ZONE_LEVELS.get(version.release)) or max(ZONE_LEVELS.values())
    level = report.level and replace(report.level, known=known)
    return replace(report, version=str(version or ""), level=level)
