"""Prometheus metrics of the operator and of the zones that it manages."""

from collections.abc import Iterable
from datetime import datetime

from prometheus_client import Counter, Gauge, Histogram

from onezone_operator.kube.informer import Gap
from onezone_operator.models.fixture import AnyFixture
from onezone_operator.models.status import BackupStatus, Condition

PASS_SECONDS = Histogram(
    "onezone_operator_pass_seconds",
    "Duration of one reconciliation of one zone, failed ones included",
    buckets=(0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30),
)
STEPS = Counter("onezone_operator_steps_total", "Steps carried out, by kind", ["step"])
ERRORS = Counter(
    "onezone_operator_errors_total", "Reconciliations that failed, by error", ["error"]
)
STATUS_WRITES = Counter(
    "onezone_operator_status_writes_total", "Status writes; an unchanged zone causes none"
)
ZONES = Gauge("onezone_operator_zones", "Zones managed by the operator")
LEADING = Gauge(
    "onezone_operator_leading", "1 in the active replica, which holds the Lease; 0 in the others"
)
CACHED = Gauge("onezone_operator_cached_objects", "Kubernetes objects held in memory")
_WATCH_FAILING = Gauge(
    "onezone_operator_watch_failing",
    "1 while a kind cannot be watched in a namespace (* for all), because it is Forbidden,"
    " NotInstalled or Unavailable",
    ["namespace", "kind", "reason"],
)
QUEUE_SECONDS = Histogram(
    "onezone_operator_queue_seconds",
    "Time from an event of a zone, or its due time, until its reconciliation starts",
    buckets=(0.001, 0.01, 0.1, 0.5, 1, 2.5, 5, 10, 30, 60),
)
_API_CALLS = Counter(
    "onezone_operator_api_calls_total",
    "Requests to the Kubernetes API by verb, resource and answer (a status, or unavailable)",
    ["verb", "resource", "answer"],
)
_API_SECONDS = Histogram(
    "onezone_operator_api_call_seconds",
    "Duration of requests to the Kubernetes API",
    ["verb"],
    buckets=(0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10),
)
_LAST_SUCCESS = Gauge(
    "onezone_operator_last_success_timestamp_seconds",
    "When the zone was last reconciled successfully, or a poll found it unchanged",
    ["namespace", "zone"],
)
_CONDITION = Gauge(
    "onezone_zone_condition",
    "A condition of a zone as in its status: 1 true, 0 false, -1 unknown",
    ["namespace", "zone", "condition"],
)
_BACKUP_SUCCESS = Gauge(
    "onezone_backup_last_success_timestamp_seconds",
    "When the newest successful backup of the zone was started",
    ["namespace", "zone"],
)
_BACKUP_VERIFIED = Gauge(
    "onezone_backup_last_verified_timestamp_seconds",
    "When the newest verified backup of the zone was started",
    ["namespace", "zone"],
)
_BACKUP_NEXT = Gauge(
    "onezone_backup_next_timestamp_seconds",
    "When the next scheduled backup of the zone is due",
    ["namespace", "zone"],
)
_BACKUP_FAILURES = Gauge(
    "onezone_backup_failures",
    "Scheduled backups of the zone that failed since the last successful one",
    ["namespace", "zone"],
)
_FIXTURE_STALLED = Gauge(
    "onezone_fixture_stalled",
    "1 for each fixture that is Stalled, with the reason",
    ["namespace", "zone", "kind", "name", "reason"],
)
_VALUES = {"True": 1, "False": 0}
_UNKNOWN = -1
_stalled: dict[tuple[str, str], set[tuple[str, str, str, str, str]]] = {}


def note_api_call(verb: str, resource: str, answer: str, seconds: float) -> None:
    """Record a call of the Kubernetes API, whether or not it was answered."""
    _API_CALLS.labels(verb, resource, answer).inc()
    _API_SECONDS.labels(verb).observe(seconds)


def note_gap(gap: Gap, is_open: bool) -> None:
    """Set the metric for a failing watch if ``is_open``, and otherwise remove its series."""
    labels = (gap.namespace or "*", gap.kind, gap.cause.value)
    if is_open:
        _WATCH_FAILING.labels(*labels).set(1)
    else:
        _WATCH_FAILING.remove(*labels)


def note_success(namespace: str, zone: str) -> None:
    """Set the metric for the zone's last successful reconciliation to the current time."""
    _LAST_SUCCESS.labels(namespace, zone).set_to_current_time()


def note_conditions(namespace: str, zone: str, conditions: Iterable[Condition]) -> None:
    """Export a zone's conditions as gauges: 1 for True, 0 for False and -1 for Unknown."""
    for condition in conditions:
        value = _VALUES.get(condition.status, _UNKNOWN)
        _CONDITION.labels(namespace, zone, condition.type).set(value)


def note_backups(namespace: str, zone: str, status: BackupStatus | None) -> None:
    """Export the backup status. Remove the series of values that are absent."""
    moments = (
        (_BACKUP_SUCCESS, status.last_successful_time if status is not None else None),
        (_BACKUP_VERIFIED, status.last_verified_time if status is not None else None),
        (_BACKUP_NEXT, status.next_time if status is not None else None),
    )
    for gauge, moment in moments:
        if moment is None:
            gauge.remove_by_labels({"namespace": namespace, "zone": zone})
        else:
            gauge.labels(namespace, zone).set(datetime.fromisoformat(moment).timestamp())
    if status is None:
        _BACKUP_FAILURES.remove_by_labels({"namespace": namespace, "zone": zone})
    else:
        _BACKUP_FAILURES.labels(namespace, zone).set(status.failures)


def note_fixtures(namespace: str, group: str, fixtures: Iterable[AnyFixture]) -> None:
    """Export a series for each stalled one of ``fixtures``, and remove the group's other series.

    Fixtures are resources such as OneHost. ``group`` names those that are reconciled together,
    usually by their zone, which need not exist.
    """
    stalled = {
        (namespace, fixture.spec.zone_ref.name, fixture.kind, fixture.name, stall.reason)
        for fixture in fixtures
        if (stall := fixture.status.stall) is not None
    }
    # Another thread serves the metrics, so a series that stays must never be absent.
    for labels in _stalled.pop((namespace, group), set()) - stalled:
        _FIXTURE_STALLED.remove(*labels)
    for labels in stalled:
        _FIXTURE_STALLED.labels(*labels).set(1)
    if stalled:
        _stalled[namespace, group] = stalled


def forget_zone(namespace: str, zone: str) -> None:
    """Remove a deleted zone's series, so that stale values do not fire alerts."""
    note_backups(namespace, zone, None)
    for gauge in (_LAST_SUCCESS, _CONDITION):
        gauge.remove_by_labels({"namespace": namespace, "zone": zone})
