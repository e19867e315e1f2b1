"""Evaluates the condition AllServersFit, which no other condition and no step depends on."""

import re
from dataclasses import replace

from onezone_operator.models.observed import Fitness, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.servers.fitness import read_fitness
from onezone_operator.reconcile.verdict import Verdict

CONDITION = "AllServersFit"

_MESSAGE_MAX = 8192
_FIGURE = re.compile(r"(?<![^\s(])\d+(?:\.\d+)?(?![.:-]?\w)")
"""A number by itself: not a part of a name or an address."""


def without_figures(text: str) -> str:
    """Return the text without its standalone numbers, to compare messages despite jitter."""
    return _FIGURE.sub("", text)


def judge_fitness(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis
) -> dict[str, Verdict]:
    """Return ``{"AllServersFit": verdict}``, or {} if no server has ever reported its fitness.

    If only numbers in the message have changed, the old message is kept, to avoid a write of the
    status.
    """
    if (verdict := explain_fitness(zone, observed, diagnosis)) is None:
        return {}
    message = " ".join(verdict.message.splitlines())
    known = zone.status.condition(CONDITION)
    if known is not None and known.reason == verdict.reason:
        before = without_figures(known.message)
        after = without_figures(message)
        is_cut = len(known.message) == _MESSAGE_MAX
        # The cut may have gone through a figure, so the last word does not count.
        if after.startswith(before.rpartition(" ")[0]) if is_cut else after == before:
            message = known.message
    return {CONDITION: replace(verdict, message=message[:_MESSAGE_MAX])}


def explain_fitness(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Verdict | None:
    """Evaluate AllServersFit with current measurements. The message has a line for each finding.

    Returns None for a zone in which no server has ever reported its fitness.
    """
    is_reported = any(report.fitness is not None for report in observed.reports.values())
    if not is_reported and zone.status.condition(CONDITION) is None:
        return None
    if zone.spec.hibernated:
        return Verdict("Unknown", "Hibernated", "The zone is hibernated (spec.hibernated)")
    servers = read_fitness(observed, diagnosis)
    leader = diagnosis.leader
    if not servers:
        return Verdict("Unknown", "FitnessUnknown", "No server reports its fitness")
    lines = [line for name, fitness in servers.items() for line in _lines(name, fitness)]
    impaired = [name for name, fitness in servers.items() if fitness.impairing]
    successors = {voter.name for voter in diagnosis.voters} - {leader.name} if leader else set()
    if leader and successors and not any(_could_serve(servers[name]) for name in successors):
        lines.append(f"No fit server could take over from {leader.name}.")
    if leader and successors and leader.fitness and not leader.fitness.is_automatic:
        lines.append("Automatic transfers are turned off (spec.raft.autoTransfer).")
    if leader is not None and leader.name in impaired:
        stays = leader.fitness.leader_stays if leader.fitness else ""
        head = f"The leader {leader.name} is impaired" + (
            f", and stays: {stays}." if stays else "."
        )
        return Verdict("False", "LeaderImpaired", "\n".join([head, *lines]))
    if impaired:
        return Verdict("False", "ServersImpaired", "\n".join(lines))
    if any(fitness.state != "fit" for fitness in servers.values()):
        return Verdict("Unknown", "FitnessUnknown", "\n".join(lines))
    names = {impairment.name for fitness in servers.values() for impairment in fitness.impairments}
    reason = "SettingsDiffer" if "settings" in names else "AllFit"
    return Verdict("True", reason, "\n".join(["Every server is fit to lead.", *lines]))


def _could_serve(fitness: Fitness) -> bool:
    """Return True if a server is reachable, and has no critical impairment."""
    is_critical = any(impairment.severity == "critical" for impairment in fitness.impairments)
    return fitness.state != "unreachable" and not is_critical


def _lines(name: str, fitness: Fitness) -> list[str]:
    """Return one server's message lines: its impairments, missing report, or pinned leadership."""
    lines = [
        f"{name} {impairment.detail} ({impairment.name}). {impairment.remedy}"
        for impairment in fitness.impairments
    ]
    if fitness.state == "unreachable":
        lines.append(f"{name} is unreachable.")
    elif fitness.state not in {"fit", "impaired"}:
        lines.append(f"{name} has not reported its fitness.")
    if fitness.despite:
        lines.append(
            f"{name} is kept as the leader despite {', '.join(fitness.despite)},"
            " until 'kubectl onezone release'."
        )
    return lines
