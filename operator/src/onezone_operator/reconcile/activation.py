"""Whether an imported zone has been activated. That is its administrator's decision alone."""

from __future__ import annotations

from onezone_operator.reconcile.quorum import Diagnosis

__all__ = ["ADVICE", "is_inactive"]

ADVICE = "not activated yet: stop OpenNebula, then run 'onezone activate 0'"


def is_inactive(diagnosis: Diagnosis) -> bool:
    """Whether the leader says that the zone keeps away from its hosts."""
    return diagnosis.leader is not None and diagnosis.leader.activation == "inactive"
