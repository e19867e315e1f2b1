"""Evaluates the condition AllServersFit, which no other condition and no step depends on."""

from __future__ import annotations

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
    """Remove the measurements from a text, so that their jitter causes no write of the status."""
    return _FIGURE.sub("", text)


def judge_fitness(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis
) -> dict[str, Verdict]:
    """Return the condition, if the zone has it. Changed figures alone do not change its message."""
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
    """Judge the servers with their present figures. The message has a line for each finding.

    Returns None for a zone in which no server has ever reported its fitness.
    """
    is_reported = any(each.fitness is not None for each in observed.reports.values())
    if not is_reported and zone.status.condition(CONDITION) is None:
        return None
    if zone.spec.hibernated:
        return Verdict("Unknown", "Hibernated", "The zone is hibernated (spec.hibernated)")
    servers = read_fitness(observed, diagnosis)
    leader = diagnosis.leader
    if not servers:
        return Verdict("Unknown", "FitnessUnknown", "No server reports its fitness")
    lines = [line for name, each in servers.items() for line in _lines(name, each)]
    impaired = [name for name, each in servers.items() if each.impairing]
    heirs = {it.name for it in diagnosis.voters} - {leader.name} if leader else set()
    if leader and heirs and all(servers[it].state in {"impaired", "unreachable"} for it in heirs):
        lines.append(f"No fit server could take over from {leader.name}.")
    if leader and heirs and leader.fitness and not leader.fitness.is_automatic:
        lines.append("Automatic transfers are turned off (spec.raft.autoTransfer).")
    if leader is not None and leader.name in impaired:
        stays = leader.fitness.leader_stays if leader.fitness else ""
        head = f"The leader {leader.name} is impaired" + (
            f", and stays: {stays}." if stays else "."
        )
        return Verdict("False", "LeaderImpaired", "\n".join([head, *lines]))
    if impaired:
        return Verdict("False", "ServersImpaired", "\n".join(lines))
    if any(each.state != "fit" for each in servers.values()):
        return Verdict("Unknown", "FitnessUnknown", "\n".join(lines))
    names = {it.name for each in servers.values() for it in each.impairments}
    reason = "SettingsDiffer" if "settings" in names else "AllFit"
    return Verdict("True", reason, "\n".join(["Every server is fit to lead.", *lines]))


def _lines(name: str, fitness: Fitness) -> list[str]:
    lines = [f"{name} {it.detail} ({it.name}). {it.remedy}" for it in fitness.impairments]
    if fitness.state == "unreachable":
        lines.append(f"{name} is unreachable.")
    elif fitness.state not in {"fit", "impaired"}:
        lines.append(f"{name} runs a release that reports no fitness.")
    if fitness.despite:
        lines.append(
            f"{name} is kept as the leader despite {', '.join(fitness.despite)},"
            " until 'kubectl onezone release'."
        )
    return lines
