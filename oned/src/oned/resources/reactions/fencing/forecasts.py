"""Keeps each host's forecast: the outlook of each of its running VMs, should the host fail.

Any change in the zone can outdate all forecasts, so a token bucket limits how many VMs are examined
again. Nothing is computed while nothing changes. Forecasts ignore the user's rights.
"""

from collections import Counter
from collections.abc import Callable, Hashable
from typing import NamedTuple, cast

from oned.model.calls.call import Call
from oned.model.calls.slices import OBJECT, QUERY, Steps
from oned.resources.hosts import fences, findings
from oned.resources.hosts.model import Host
from oned.resources.reactions.fencing.forecast import (
    Group,
    HostFailure,
    Outlook,
    for_owner,
    known_outlook,
)
from oned.resources.vms.ha import policy
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import surroundings
from oned.resources.vms.scheduler.surroundings import Surroundings

VMS_PER_SECOND = 10
"""About 1 % of a core."""
_BURST = 1000
_RESERVE = _BURST // 2
"""The tokens that are kept for hosts whose own VMs have changed."""
_OVERDUE_SECONDS = 600
"""An older forecast may use the reserve too, so that busy hosts cannot starve the others."""
_HINTS_MAX = 10_000

_SURROUNDINGS = ("host_pool", "cluster_pool", "datastore_pool", findings.FINDINGS.name)
_TABLES = (
    *_SURROUNDINGS,
    *("vm_pool", "network_pool", "vmgroup_pool", "user_pool", "group_pool", "zone_pool"),
    *("acl", "system_attributes", fences.FENCES.name),
)


class Forecast(NamedTuple):
    """The outlooks of a host's running VMs by ID, their ``counts`` by group, and how many of them
    are ``without_room`` on other hosts, whatever their policy.

    The other fields say from which state it was computed: the ``host``, its fencing and policy
    ``settings``, the zone's ``version``, and the time. The version is None if it was skipped.
    """

    outlooks: dict[int, Outlook]
    counts: Counter[Group]
    without_room: int
    host: Host
    settings: Hashable
    version: Hashable
    time: float


class Forecasts:
    """The latest forecast of each host that someone has asked for.

    The generators yield the cost of each step, and several may be in progress.

    Args:
        table_version: returns a value that changes whenever one of the given tables does.
        now: a monotonic clock, in seconds.
    """

    def __init__(self, table_version: Callable[..., Hashable], now: Callable[[], float]) -> None:
        self._table_version = table_version
        self._now = now
        self._by_host: dict[int, Forecast] = {}
        self._settings: tuple[Hashable, dict[int, Hashable]] = None, {}
        self._changed_vms: set[int] = set()
        self._tokens: float = _BURST
        self._filled_at = 0.0

    @property
    def version(self) -> Hashable:
        """A value that changes with the tables on which forecasts depend."""
        return self._table_version(*_TABLES)

    def note_vm(self, oid: int) -> None:
        """Let the forecast of a changed VM's host be renewed before those of other hosts."""
        if self._by_host and len(self._changed_vms) < _HINTS_MAX:
            self._changed_vms.add(oid)

    def of_hosts(
        self,
        call: Call,
        is_wanted: Callable[[Host], bool],
        extra_vms: int = 0,
        *,
        may_skip: bool = False,
    ) -> Steps[list[Forecast]]:
        """Return the forecasts of the wanted hosts.

        Outdated ones are recomputed, oldest first, as far as ``extra_vms`` and then the tokens
        last. A host that has no forecast, or whose settings have changed, is always computed. With
        ``may_skip``, it gets an empty one instead once ``extra_vms`` are used up.
        """
        version = self.version
        around, settings_of = yield from self._load(call)
        call = call.again()
        now = self._now()
        self._tokens = min(self._tokens + (now - self._filled_at) * VMS_PER_SECOND, _BURST)
        self._filled_at = now
        kept = {oid: self._by_host.get(oid) for oid, it in around.hosts.items() if is_wanted(it)}
        for oid, forecast in kept.items():
            if oid not in settings_of:
                settings_of[oid] = _settings(call, around.hosts[oid])
                yield QUERY
            if forecast and forecast.settings != settings_of[oid]:
                kept[oid] = None
        current = {}
        for oid, forecast in sorted(kept.items(), key=lambda it: it[1].time if it[1] else -1):
            host, settings = around.hosts[oid], settings_of[oid]
            if forecast and not self._is_due(forecast, host, version, extra_vms):
                current[oid] = forecast
                continue
            if not forecast and may_skip and extra_vms <= 0 and host.vms:
                current[oid] = Forecast({}, Counter(), 0, host, settings, None, now)
                continue
            if extra_vms > 0:
                extra_vms -= len(host.vms)
            else:
                self._tokens = max(self._tokens - len(host.vms) - 1, -_BURST)
            self._changed_vms -= host.vms
            failure = _failure(call, around, oid)
            outlooks = yield from failure.predict(host.vms)
            counts = Counter(outlook.group for outlook in outlooks.values())
            current[oid] = self._by_host[oid] = Forecast(
                outlooks, counts, failure.without_room, host, settings, version, now
            )
            yield OBJECT
        return [current[oid] for oid in kept]

    def of_vm(self, call: Call, vm: Vm) -> Steps[Outlook | None]:
        """Return the outlook of a VM that is on a host, or None unless it runs there.

        It competes with the other VMs of that host, whose forecast is renewed if necessary.
        """
        host_id = vm.current_history.hid
        around = yield from surroundings.current(call)
        outlook = _failure(call, around, host_id).examine(vm) if host_id in around.hosts else None
        if outlook is None or outlook.obstacles:
            return outlook
        forecasts = yield from self.of_hosts(call, lambda host: host.oid == host_id, extra_vms=1)
        return next((forecast.outlooks.get(vm.oid) for forecast in forecasts), None)

    def _is_due(self, forecast: Forecast, host: Host, version: Hashable, extra_vms: int) -> bool:
        """Return True if a host's forecast is outdated, and it is its turn to be renewed."""
        if forecast.version == version or max(self._tokens, extra_vms) <= 0:
            return False
        return (
            extra_vms > 0
            or self._tokens > _RESERVE
            or self._filled_at - forecast.time > _OVERDUE_SECONDS
            or host.vms != forecast.host.vms
            or not self._changed_vms.isdisjoint(host.vms)
        )

    def _load(self, call: Call) -> Steps[tuple[Surroundings, dict[int, Hashable]]]:
        """Return the hosts and datastores, and the cache of the hosts' settings by ID.

        Forecasts of deleted hosts are dropped.
        """
        version = self._table_version(*_SURROUNDINGS)
        around = yield from surroundings.current(call)
        if version != self._settings[0]:
            self._settings = version, {}
            self._by_host = {oid: it for oid, it in self._by_host.items() if oid in around.hosts}
        return around, self._settings[1]


def _failure(call: Call, around: Surroundings, host_id: int) -> HostFailure:
    """Start to simulate the failure of one of these hosts."""
    host = around.hosts[host_id]
    return HostFailure(call, host, around.by_cluster[host.cluster_id], around.offers)


def _settings(call: Call, host: Host) -> Hashable:
    """Return the host's fencing and policy, whose change an administrator wants to see at once."""
    return (
        host.template.get("FENCE_AGENT"),
        findings.load(call, host.oid).on_request,
        policy.of_cluster(call, host.cluster_id),
        policy.allows_blocklist(call, host.cluster_id),
    )


def of_server(call: Call) -> Forecasts:
    """Return the forecasts that this server keeps, or an empty set outside a server."""
    kept = cast("Forecasts | None", call.reader.observed.forecasts)
    return kept or Forecasts(lambda *_: 0, float)


def for_caller(call: Call, vm: Vm) -> Steps[tuple[Outlook, bool]]:
    """Return what the caller may know of a VM's outlook, and whether that is complete.

    Only administrators and the owner get a complete one, and only for a running VM. The owner is
    not told the reasons that concern hosts or other users' VMs.
    """
    caller = call.caller
    if (caller.is_admin or caller.uid == vm.uid) and vm.lifecycle_state.is_on_host:
        if outlook := (yield from of_server(call).of_vm(call, vm)):
            return (outlook if caller.is_admin else for_owner(call, vm, outlook)), True
        vm = call.load(Vm, vm.oid)  # It may have left its host meanwhile.
    return known_outlook(call, vm), False
