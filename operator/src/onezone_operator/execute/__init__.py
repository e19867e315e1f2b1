"""Executes planned steps with calls to Kubernetes (``kube``) and to the zone's API (``zone``).

A step may be interrupted anywhere: the next reconciliation observes how far it got. If the state
that it was planned for has changed, it raises ``FactsChanged``. Begin with ``executor``.

- ``executor``: one method for each type of step.
- ``admission``: dry runs before a step that stops or adds a server.
- ``bundles``: saves and restores the spec and Secrets that an encrypted (sealed) backup contains.
- ``replacement``, ``routes``: helpers for replacing a server and resetting the leader Service.
- ``fixtures``: reconciles fixtures, the resources such as OneHost that declare a zone's objects.
"""

from onezone_operator.execute.executor import Executor

__all__ = ["Executor"]
