"""Keeps current, on the leader, the forecasts of the hosts that have VMs which should restart.

A zone without such VMs pays only for a look at the policy of each VM that changes.
"""

import asyncio
from collections.abc import Hashable, Sequence

from oned.config.kinds import HA_POLICY
from oned.model.activation import Phase
from oned.model.calls.call import Call
from oned.model.calls.slices import QUERY, Paced, Steps
from oned.model.pools.paths import BodyPath
from oned.model.tables import rows
from oned.model.tables.row_changes import RowChange
from oned.raft.types import Reign
from oned.resources.clusters import Cluster
from oned.resources.reactions.fencing.forecasts import Forecast
from oned.resources.vms.ha import policy
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler.offers import stored_ids
from oned.transactions.changes import Changes
from oned.transactions.feed import Feed

PAUSE_FACTOR = 9
"""A refresh takes at most a tenth of the leader's time, also the first one of a term."""

_POLICY = BodyPath(None, "USER_TEMPLATE/HA_POLICY")
_LIVE_VMS = f"SELECT oid FROM {Vm.KIND.live_rows}"  # noqa: S608 (a constant)


class SurvivalWatch:
    """Finds the hosts to watch, and renews their forecasts.

    Attributes:
        forecasts: of those hosts, as of the last ``refresh``. The list is replaced, not changed.
    """

    def __init__(self, changes: Changes, feed: Feed) -> None:
        """Subscribe to the changes of VMs in ``feed``."""
        self.forecasts: list[Forecast] = []
        self._changes = changes
        self._services = changes.services
        self._reign: Reign | None = None
        self._version: Hashable = None
        self._stale: set[int] = set()
        self._with_own_policy: set[int] = set()
        feed.subscribe(self._note, [Vm.KIND.table])

    async def refresh(self) -> None:
        """Bring ``forecasts`` up to date, as far as their budget allows.

        It is empty unless this server leads a zone that restarts VMs: one that is active and
        enabled.
        """
        services = self._services
        is_active = services.phase is Phase.ACTIVE and not services.zone_disabled
        if not (is_active and services.database.leads()):
            self._reign = self._version = None
            self.forecasts = []
        elif self._version != services.forecasts.version or self._reign != services.database.reign:
            now = services.sources.now
            began = now()
            for _ in Paced(self._changes.read(self._renew)):
                await asyncio.sleep(min(PAUSE_FACTOR * (now() - began), 1.0))
                began = now()

    def _note(self, changes: Sequence[RowChange]) -> None:
        """Remember which VMs have changed."""
        for change in changes:
            self._services.forecasts.note_vm(oid := int(change.key or 0))
            if self._reign is not None:
                self._stale.add(oid)

    def _renew(self, call: Call) -> Steps[None]:
        """Read the policies of clusters and changed VMs, and replace ``forecasts``."""
        kept = self._services.forecasts
        version = kept.version
        restarting = self._with_own_policy
        if self._reign != self._services.database.reign:
            self._stale = {int(oid or 0) for (oid,) in call.reader.rows(_LIVE_VMS)}
            self._reign = self._services.database.reign
            restarting.clear()
        body_of = rows.select(Vm.KIND.table, "body", by="oid")
        for oid in list(self._stale):
            restarting.discard(oid)
            for (body,) in call.reader.rows(*body_of(oid)):
                if HA_POLICY.read(_POLICY.text(str(body)), policy.NONE) != policy.NONE:
                    restarting.add(oid)
            self._stale.discard(oid)
            yield QUERY
        call = call.again()
        everyone = stored_ids(call, Cluster.KIND)
        clusters = {oid for oid in everyone if policy.of_cluster(call, oid) != policy.NONE}
        forecasts: list[Forecast] = []
        if clusters or restarting:
            forecasts = yield from kept.of_hosts(
                call,
                lambda host: host.cluster_id in clusters or not restarting.isdisjoint(host.vms),
            )
        self.forecasts = forecasts
        self._version = version if all(it.version == version for it in forecasts) else None
