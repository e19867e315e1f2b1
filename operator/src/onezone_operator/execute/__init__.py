"""Executes one step with calls to ``kube`` and ``zone``, and makes no decisions.

A step may be interrupted anywhere: the next reconciliation observes how far it got.
"""

from onezone_operator.execute.executor import Executor

__all__ = ["Executor"]
