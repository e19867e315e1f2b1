"""Builders of facts for a zone's standing."""

from onezone_operator.reconcile.verdict import STANDINGS
from tests.operator.support.facts import build_pod, build_reports

IN_FORCE = ("Reconciled", "AsDesired")
OLD_PODS = tuple(build_pod(each, revision="old") for each in range(3))
OLD_LEADER = (OLD_PODS[0], build_pod(1), build_pod(2))
FENCED = {
    "pods": (build_pod(0), build_pod(1), build_pod(2, is_fenced=True, ready=False)),
    "reports": build_reports(silent=(2,)),
}


def standing(status):
    """The one condition that is True, and its reason."""
    (found,) = [it for it in status.conditions if it.type in STANDINGS and it.status == "True"]
    assert found.message
    return found.type, found.reason


def window(schedule):
    return {"updateStrategy": {"maintenanceWindows": [{"schedule": schedule}]}}
