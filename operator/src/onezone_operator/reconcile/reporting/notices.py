"""Derives Events from a change of the status: one per transition, none for a lasting state.

Steps have their own Events (``Step.notice``).
"""

from __future__ import annotations

from onezone_operator.models.status import OneZoneStatus
from onezone_operator.reconcile.profile import CONDITION as KEY
from onezone_operator.reconcile.profile import UNSAFE
from onezone_operator.reconcile.refusals import CONDITION as ADMITTED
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
"""For each condition, the reasons that get a Warning of the same name."""

_BAD_WHEN_TRUE = frozenset({"Degraded"})


def notices_of_change(before: OneZoneStatus, after: OneZoneStatus) -> tuple[Notice, ...]:
    """Return the Events for a new leader or term, and for notable changes of conditions.

    Those are the changes in ``CHANGES``, and new problems with volumes, the federation, the
    servers' spread, the recovery key or admission. During hibernation, only its completion is
    reported.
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
    for kind, (when_true, when_false, when_unknown) in CHANGES.items():
        old = before.condition(kind)
        new = after.condition(kind)
        if new is None or (old is None and new.status != "True"):
            continue
        if old is not None and old.status == new.status:
            continue
        reason = {"True": when_true, "False": when_false, "Unknown": when_unknown}[new.status]
        if not reason:
            continue
        is_good = (new.status == "True") != (kind in _BAD_WHEN_TRUE)
        notices.append(
            Notice("Normal" if is_good else "Warning", reason, new.message or new.reason)
        )
    for kind, reasons in _WARNED.items():
        old = before.condition(kind)
        new = after.condition(kind)
        if new is not None and new.reason in reasons:
            if old is None or (old.reason, old.message) != (new.reason, new.message):
                notices.append(Notice("Warning", new.reason, new.message))
    old = before.condition(ADMITTED)
    new = after.condition(ADMITTED)
    if new is not None and new.status == "False" and (old is None or old.reason != new.reason):
        notices.append(Notice("Warning", new.reason, new.message))
    return tuple(notices)
