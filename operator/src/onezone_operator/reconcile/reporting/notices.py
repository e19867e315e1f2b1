"""Derives Events from a change of the status: one per transition, none for a lasting state.

Steps have their own Events (``Step.notice``).
"""

from onezone_operator.models.status import Condition, OneZoneStatus
from onezone_operator.reconcile.recovery_key import CONDITION as KEY
from onezone_operator.reconcile.recovery_key import IN_CLUSTER, UNSAFE
from onezone_operator.reconcile.refusals import CONDITION as ADMITTED
from onezone_operator.reconcile.reporting.attention import CANNOT_HEAL
from onezone_operator.reconcile.reporting.fitness import CONDITION as FITNESS
from onezone_operator.reconcile.servers.federation import CONDITION as FEDERATION
from onezone_operator.reconcile.servers.federation import NEEDS_A_PERSON
from onezone_operator.reconcile.servers.spread import CONDITION as SPREAD
from onezone_operator.reconcile.servers.spread import CROWDED
from onezone_operator.reconcile.servers.volumes import CONDITION as VOLUMES
from onezone_operator.reconcile.servers.volumes import REFUSALS
from onezone_operator.reconcile.steps import Notice

CHANGES: dict[str, tuple[str, str, str]] = {
    "Ready": ("ZoneReady", "ZoneNotReady", ""),
    "Quorate": ("QuorumReached", "QuorumLost", "QuorumUnconfirmed"),
    "AllServersReady": ("AllServersReady", "ServersNotReady", ""),
    "ConfigInSync": ("ConfigInSync", "ConfigNotInSync", ""),
    VOLUMES: ("VolumesInSync", "", ""),
    "CertificatesReady": ("CertificatesReady", "CertificatesNotReady", ""),
    "Degraded": ("ZoneDegraded", "ZoneRecovered", ""),
    FITNESS: ("", "ServersImpaired", ""),
    FEDERATION: ("FederationReady", "", ""),
    KEY: ("RecoveryKeyTaken", "", ""),
}
"""For each condition, the Event's reason when it becomes True, False and Unknown; empty for no
Event.

Volumes need none while they are out of sync, because each step and refusal has its own.
"""

_WARNED = {VOLUMES: REFUSALS, FEDERATION: NEEDS_A_PERSON, SPREAD: CROWDED, KEY: UNSAFE}
"""For each condition, the reasons that get an Event of the same name."""

_BAD_WHEN_TRUE = frozenset({"Degraded"})

_AVAILABILITY = frozenset({"Ready", "Quorate", "AllServersReady", "Degraded"})
"""The conditions that every creation, scaling or rollout upsets for a while."""

_ROUTINE = frozenset({"OlderTemplate", IN_CLUSTER})
"""Reasons that are never a fault: a pending rollout, and the key of a new zone."""


def notices_of_change(before: OneZoneStatus, after: OneZoneStatus) -> tuple[Notice, ...]:
    """Return the Events for a new leader or term, and for notable changes of conditions.

    Those are the changes in ``CHANGES``, and new problems with volumes, the federation, the
    servers' spread, the recovery key, admission or the operator's rights. During hibernation, only
    its completion is reported.
    """
    notices = []
    asleep = after.condition("Hibernated")
    if asleep is not None and asleep.status != "False":
        # Hibernation is requested, so its side effects are not warnings.
        known = before.condition("Hibernated")
        is_new = asleep.status == "True" and known is not None and known.status != "True"
        return (Notice("Normal", "Hibernated", asleep.message),) if is_new else ()
    if after.leader is not None and (after.leader, after.term) != (before.leader, before.term):
        notices.append(
            Notice("Normal", "LeaderElected", f"{after.leader} leads in term {after.term}")
        )
    notices += filter(None, (_notice_of_condition(kind, before, after) for kind in CHANGES))
    for kind, reasons in _WARNED.items():
        old = before.condition(kind)
        new = after.condition(kind)
        if new is not None and new.reason in reasons:
            if old is None or (old.reason, old.message) != (new.reason, new.message):
                is_fault = new.reason not in _ROUTINE
                notices.append(Notice("Warning" if is_fault else "Normal", new.reason, new.message))
    old = before.condition(ADMITTED)
    new = after.condition(ADMITTED)
    if new is not None and new.status == "False" and (old is None or old.reason != new.reason):
        notices.append(Notice("Warning", new.reason, new.message))
    attention = after.attention
    if attention is not None and attention.reason == CANNOT_HEAL and attention != before.attention:
        notices.append(Notice("Warning", attention.reason, attention.message))
    return tuple(notices)


def _notice_of_condition(kind: str, before: OneZoneStatus, after: OneZoneStatus) -> Notice | None:
    """Return the Event for a change of the condition ``kind``, or None.

    An expected change for the worse is Normal, and is repeated as a Warning if it becomes a fault.
    """
    old = before.condition(kind)
    new = after.condition(kind)
    if new is None or (old is None and new.status != "True"):
        return None
    is_fault = _is_fault(new, after)
    if old is not None and old.status == new.status:
        if not is_fault or _is_fault(old, before):
            return None
        if kind == "Quorate" and not after.bootstrapped:
            return None  # It never had a quorum to lose.
    reason = CHANGES[kind][("True", "False", "Unknown").index(new.status)]
    if not reason:
        return None
    return Notice("Warning" if is_fault else "Normal", reason, new.message or new.reason)


def _is_fault(condition: Condition, status: OneZoneStatus) -> bool:
    """Return True if a condition of ``status`` is not as in a healthy zone, and is not expected."""
    is_good = (condition.status == "True") != (condition.type in _BAD_WHEN_TRUE)
    is_passing = condition.type in _AVAILABILITY or condition.reason == "ApiCertificateMissing"
    is_planned = status.planned_change and is_passing
    return not (is_good or is_planned or condition.reason in _ROUTINE)
