"""The operator's decisions: from the observed facts to exactly one step, and a status.

There is no I/O, clock or randomness here. ``execute`` carries the step out, and the next
reconciliation observes the facts again, so it is safe to interrupt one anywhere.

Start at ``plan``, which asks the planners of the subpackages in order of priority. ``steps`` lists
what they can return, and ``quorum`` computes the diagnosis that they share.
"""

from onezone_operator import compat
from onezone_operator.reconcile.plan import plan
from onezone_operator.reconcile.quorum import Diagnosis, Health, diagnose
from onezone_operator.reconcile.reporting.status import build_status
from onezone_operator.reconcile.steps import Step

__all__ = ["Diagnosis", "Health", "Step", "build_status", "diagnose", "plan"]

compat.install(__name__)
