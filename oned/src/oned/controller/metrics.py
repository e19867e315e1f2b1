"""Metrics of orders, host fencing and gateways. ``docs/reference/metrics.md`` lists them."""

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial

from prometheus_client import CollectorRegistry, Gauge

from oned.base.errors import OnedError
from oned.controller.host_fencing import Summary
from oned.resources.hosts.fences import Phase
from oned.resources.hosts.gateway_placements import State


class Metrics:
    """The leader's gauges. ``ages`` returns the age of each open order, in seconds."""

    def __init__(
        self,
        registry: CollectorRegistry,
        ages: Callable[[], Sequence[int]] = tuple,
        fencing: Callable[[], Summary] = Summary,
        hook_backlogs: Callable[[], Iterable[int]] = tuple,
        is_disabled: Callable[[], bool] = bool,
        *,
        gateways: Callable[[], Mapping[State, int]] = dict,
    ) -> None:
        """Register the gauges in ``registry``. Each scrape gets their values from the callbacks."""

        def disabled() -> float:
            """Return 1 if the zone is disabled, 0 if not, and NaN if the database cannot be
            read.
            """
            try:
                return is_disabled()
            except OnedError:  # The other metrics must still tell that the database has failed.
                return math.nan

        Gauge(
            "oned_zone_disabled",
            "1 while the zone is disabled: it refuses changes, and fences no host.",
            registry=registry,
        ).set_function(disabled)
        Gauge(
            "oned_hook_queue_bytes",
            "Size of the longest queue of a hook, which drops events at 256 MiB; 0 on a follower.",
            registry=registry,
        ).set_function(lambda: max(hook_backlogs(), default=0))
        Gauge(
            "oned_orders_open",
            "Orders that wait for the result from their host; 0 on a follower.",
            registry=registry,
        ).set_function(lambda: len(ages()))
        Gauge(
            "oned_order_oldest_seconds",
            "Age of the oldest open order; 0 without one, and on a follower.",
            registry=registry,
        ).set_function(lambda: max(ages(), default=0))
        Gauge(
            "oned_hosts_silent",
            "Hosts that do not answer and are not being fenced; 0 on a follower.",
            registry=registry,
        ).set_function(lambda: fencing().silent_hosts)
        Gauge(
            "oned_fencing_suspended_clusters",
            "Clusters in which most hosts fell silent together, so that none is fenced.",
            registry=registry,
        ).set_function(lambda: fencing().suspended_clusters)
        Gauge(
            "oned_vms_stranded",
            "VMs of fenced hosts that their policy should restart, but that cannot move.",
            registry=registry,
        ).set_function(lambda: fencing().stranded_vms)
        fenced = Gauge(
            "oned_hosts_fenced",
            "Hosts by FENCE_STATE: fencing, blocklisted, fenced or returning; 0 on a follower.",
            ["state"],
            registry=registry,
        )

        def count(phase: Phase) -> int:
            """Return the number of hosts in this phase of fencing."""
            return fencing().phases.count(phase)

        for phase in Phase:
            fenced.labels(phase.lower()).set_function(partial(count, phase))
        by_state = Gauge(
            "oned_gateways",
            "Gateways by state: starting, running, no_standby or down; 0 on a follower.",
            ["state"],
            registry=registry,
        )

        def count_gateways(state: State) -> int:
            """Return the number of gateways in this state."""
            return gateways().get(state, 0)

        for state in State:
            by_state.labels(state.lower()).set_function(partial(count_gateways, state))
