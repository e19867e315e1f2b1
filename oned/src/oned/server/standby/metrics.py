"""Metrics of standbys and takeovers. Their names are public: see ``docs/reference/metrics.md``."""

import math
from collections.abc import Callable, Mapping
from typing import Any

from prometheus_client import CollectorRegistry, Gauge

from oned.base.errors import OnedError
from oned.model import activation, standby, takeover
from oned.model.tables.entry import Reader


class Metrics:
    """The zone's role.

    ``report`` returns the standby's section of ``/status``, and ``tables`` a leader's database.
    """

    def __init__(
        self,
        registry: CollectorRegistry,
        report: Callable[[], Mapping[str, Any] | None] = lambda: None,
        tables: Callable[[], Reader | None] = lambda: None,
    ) -> None:
        def holds(condition: Callable[[Reader], bool]) -> float:
            """Return 1 if this server leads and ``condition`` is true, else 0; NaN on an error."""
            try:
                return (reader := tables()) is not None and condition(reader)
            except OnedError:  # The other metrics must still tell that the database has failed.
                return math.nan

        Gauge(
            "oned_standby_lag_seconds",
            "Age of the primary's state that a standby has; 0 except on a standby's leader.",
            registry=registry,
        ).set_function(lambda: (report() or {}).get("lag_seconds", 0))
        Gauge(
            "oned_standby_failing",
            "1 if a standby's leader cannot read or apply its primary's archive.",
            registry=registry,
        ).set_function(lambda: bool((report() or {}).get("error")))
        Gauge(
            "oned_zone_inactive",
            "1 on the leader of a zone that is not active and no standby: it changes no host.",
            registry=registry,
        ).set_function(lambda: holds(_is_inactive))
        Gauge(
            "oned_zone_takeover_reported",
            "1 on the leader while one host says that another zone has taken over.",
            registry=registry,
        ).set_function(lambda: holds(takeover.is_reported))


def _is_inactive(reader: Reader) -> bool:
    """Return True if the zone is neither active nor a standby."""
    return activation.phase(reader) is not activation.Phase.ACTIVE and not standby.read(reader)
