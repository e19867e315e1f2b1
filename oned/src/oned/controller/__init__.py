"""What a leader does by itself: it sends orders, monitors hosts and datastores, and places VMs.

All that it must know is in the tables, so the next leader continues from there. It decides
nothing: decisions are functions of ``oned.resources``, and take the same path as calls of the API.
"""

from oned.controller.controller import FOLLOWED, Controller
from oned.controller.metrics import Metrics

__all__ = ["FOLLOWED", "Controller", "Metrics"]
