"""Chooses exactly one step from the observed state of a zone. Nothing is changed here."""

from datetime import datetime

from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.facts import Facts
from onezone_operator.reconcile.healing import explain_lost_node
from onezone_operator.reconcile.objects.retention import plan_deletion
from onezone_operator.reconcile.order import ORDER
from onezone_operator.reconcile.refusals import explain_refusals
from onezone_operator.reconcile.rows import run_table
from onezone_operator.reconcile.servers.upgrade import hold_defaults
from onezone_operator.reconcile.steps import Nothing, Step, Wait, WaitForCatchUp


def plan(zone: OneZone, observed: ObservedZone, now: datetime) -> Step:
    """Choose the next step. ``zone.spec.image`` must be set, and ``now`` is in UTC.

    A wait for a server names its cause, if that is a refused pod or a lost node.
    """
    if zone.is_deleted:
        return plan_deletion(zone, observed)
    if zone.spec.paused:
        return Nothing("Paused", "The operator is paused for this zone (spec.paused)")
    zone = hold_defaults(zone, observed)
    step = run_table(ORDER, Facts(zone, observed, now))
    assert step is not None  # The last row of the servers always returns one.
    if not isinstance(step, Wait | WaitForCatchUp):
        return step
    return explain_lost_node(zone, observed, explain_refusals(zone, observed, step, now), now)
