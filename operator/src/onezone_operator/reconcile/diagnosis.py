"""Explains a diagnosis in one word and one sentence, for the plan, the status and the plugin.

Only ``Healthy`` and ``Partial`` allow the plan to change members, the route or running pods. With
``Uncertain`` and ``SplitBrain`` it deletes nothing.

A ``Diagnosis`` names the zone's Raft leader, its members and their health.
"""

from dataclasses import dataclass

from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.identity import is_bootstrapped
from onezone_operator.reconcile.quorum import Diagnosis, Health, find_conversion, majority


@dataclass(frozen=True, slots=True)
class Finding:
    """A zone's health, and the reason."""

    health: Health
    message: str


def explain(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Finding:
    """Return the zone's health as shown to users, with a sentence that explains it.

    A new zone is NotBootstrapped, rather than unhealthy. A hibernated one is Hibernated, unless it
    has a leader or a split brain.
    """
    if not is_bootstrapped(zone, observed):
        return Finding(Health.NOT_BOOTSTRAPPED, "The zone's database does not exist yet")
    if zone.spec.hibernated and diagnosis.leader is None and diagnosis.health is not Health.SPLIT:
        text = "The zone is hibernated, or is shutting down to hibernate (spec.hibernated)"
        return Finding(Health.HIBERNATED, text)
    if zone.is_closed_copy:
        return Finding(diagnosis.health, describe_closed_copy(zone))
    return Finding(diagnosis.health, _sentence(observed, diagnosis))


def describe_closed_copy(zone: OneZone) -> str:
    """Return the message that a copied zone's servers are fenced, with the command to start it."""
    return (
        f"The zone is a copy of {zone.copy_of}, so its servers are fenced. To open it as an"
        f" inactive zone, run 'kubectl onezone recover {zone.name} -n {zone.namespace}'"
    )


def _sentence(observed: ObservedZone, diagnosis: Diagnosis) -> str:
    """Return a sentence that explains ``diagnosis.health``, such as how many voters answer."""
    voters = len(diagnosis.voters)
    needed = f"{majority(voters)} are needed"
    fenced = sorted(name for name, report in observed.reports.items() if report.state == "fenced")
    active = observed.reports.keys() - fenced
    answering = sum(voter.name in active for voter in diagnosis.voters)
    fenced_note = f" (fenced: {', '.join(fenced)})" if fenced else ""
    followers = f"{diagnosis.healthy_voters} of {voters} voters follow the leader, {needed}"
    match diagnosis.health:
        case Health.HEALTHY | Health.PARTIAL:
            away = sorted({member.name for member in diagnosis.members} - diagnosis.healthy)
            return followers if not away else f"{followers}; away or behind: {', '.join(away)}"
        case Health.CONVERTING:
            cause = find_conversion(observed.reports.values()).rstrip(".")
            return f"No calls are served, because {cause}"
        case Health.NO_LEADER:
            return f"{answering} of {voters} voters answer{fenced_note}, but none leads"
        case Health.NO_QUORUM:
            return f"{answering} of {voters} voters answer{fenced_note}, {needed}"
        case Health.SPLIT:
            return "Two servers claim leadership in the same term, or in different zones"
        case Health.UNCERTAIN:
            return f"No leader is confirmed: {followers}, and {answering} answer"
        case Health.UNKNOWN | Health.NOT_BOOTSTRAPPED | Health.HIBERNATED:
            if active:
                return f"No server that answers has this zone's database{fenced_note}"
            return f"No server answers{fenced_note}"
