"""Federation metrics. Their names are a public interface: see ``docs/reference/metrics.md``."""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from prometheus_client import CollectorRegistry, Gauge

from oned.model.federation.membership import Role

_GAUGES = {
    "lag": (
        "oned_federation_lag_changes",
        "On a slave's leader: the master's changes that it knows of and has not applied. Else 0.",
    ),
    "silence_seconds": (
        "oned_federation_silence_seconds",
        "On a slave's leader: time since the master last answered it. Else 0.",
    ),
    "waiting": (
        "oned_federation_waiting",
        "1 on the leader of a restored master that waits for a slave or an administrator. Else 0.",
    ),
}


class Metrics:
    """The federation's gauges. ``report`` returns the federation's section of ``/status``."""

    def __init__(
        self,
        registry: CollectorRegistry,
        report: Callable[[], Mapping[str, Any] | None] = lambda: None,
    ) -> None:
        def has(role: Role) -> float:
            """Return 1 if the zone has this role, and otherwise 0."""
            return float((report() or {}).get("role", Role.STANDALONE) == role)

        def number(key: str) -> float:
            """Return a field of the report as a number: 0 if missing or empty, 1 for a text."""
            value = (report() or {}).get(key) or 0
            return 1 if isinstance(value, str) else value

        text = "1 for the zone's role: standalone, master or slave."
        roles = Gauge("oned_federation_role", text, ["role"], registry=registry)
        for role in Role:
            roles.labels(role).set_function(partial(has, role))
        for key, (name, text) in _GAUGES.items():
            Gauge(name, text, registry=registry).set_function(partial(number, key))
