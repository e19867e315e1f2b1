"""Calls and backups are counted in the server's registry."""

from prometheus_client import CollectorRegistry

from oned.api.metrics import Metrics


def test_calls_by_method_and_outcome():
    registry = CollectorRegistry()
    measured, value = Metrics(registry), registry.get_sample_value
    for outcome in ("success", "success", "AUTHORIZATION"):
        measured.call("one.zone.info", outcome, 0.003)
    assert value("oned_calls_total", {"method": "one.zone.info", "outcome": "success"}) == 2
    assert value("oned_call_seconds_count", {"method": "one.zone.info"}) == 3


def test_only_complete_backups_have_a_duration_and_a_size():
    registry = CollectorRegistry()
    measured, value = Metrics(registry), registry.get_sample_value
    measured.backup("success", 2.5, 4096)
    measured.backup("failed", 60.0, 0)
    assert value("oned_backups_total", {"result": "success"}) == 1
    assert value("oned_backups_total", {"result": "failed"}) == 1
    assert value("oned_backup_seconds_sum") == 2.5
    assert value("oned_backup_last_size_bytes") == 4096
