"""The leader's background loops: sending orders, monitoring hosts and datastores, placing VMs.

All their state is in the tables, so the next leader continues from there. They decide nothing
themselves: decisions are functions of ``oned.resources``, and take the same path as API calls.
"""

from oned.controller.controller import FOLLOWED, Controller
from oned.controller.metrics import Metrics

__all__ = ["FOLLOWED", "Controller", "Metrics"]
