"""The operator's decisions: from a zone's observed state to exactly one step, and a status.

There is no I/O, clock or randomness here. ``execute`` carries the step out, and the next
reconciliation observes the zone again, so it is safe to interrupt one anywhere.

Begin with ``order``, the table of the planners in order of priority. The terms:

- The *observed facts* (``ObservedZone``) are what one reconciliation has read.
- A step (``steps``) describes one action. ``Wait`` and ``Nothing`` are steps that change nothing.
- A *planner* (``plan_*``) returns a step, or None if it has nothing to do.
- The *diagnosis* (``quorum``) names the leader and the healthy members.
- A *condition verdict* (``verdict``) is the value of a status condition.
- A ``Shape`` holds the inputs, besides the spec, from which the zone's manifests are built.
- To *plan* an action is to return a ``Step`` that describes it, which the caller executes.
- A *wait* is a step that changes nothing, and tells the user why.

The subpackages are ``bootstrap`` (creating and rebuilding the database), ``objects`` (Kubernetes
objects), ``servers`` (members, pods and volumes), ``backup``, and ``reporting`` (status and
Events). ``forecast`` runs the plan on the steps' ``effects``, without executing any.
"""

from onezone_operator.reconcile.plan import plan
from onezone_operator.reconcile.quorum import Diagnosis, Health, diagnose
from onezone_operator.reconcile.reporting.status import build_status
from onezone_operator.reconcile.steps import Step

__all__ = ["Diagnosis", "Health", "Step", "build_status", "diagnose", "plan"]
