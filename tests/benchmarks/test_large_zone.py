"""The workload of `make bench WHAT=scale` runs; its speed is not tested."""

import pytest

from benchmarks.large_zone import paired
from benchmarks.large_zone.__main__ import judge, measure
from benchmarks.tables import Table
from lab.history import ROOT


@pytest.mark.integration
def test_a_small_run_fills_the_table(monkeypatch):
    monkeypatch.setenv("PYTHONPATH", "")  # restored afterwards
    values = measure(ROOT, hosts=5, vms=50, kills=1)
    judge(table := Table("", ("",) * 5), values, values)
    verdicts = {row[0]: row[-1] for row in table.rows}
    assert 9.5 < values["body"] < 12
    assert verdicts["log entry of the last VM, kB"] == "met"
    assert verdicts["release to RUNNING, VMs/s"] == "**missed**"


@pytest.mark.integration
def test_cpu_time_is_measured_for_each_call(monkeypatch):
    monkeypatch.setenv("PYTHONPATH", "")
    (costs,) = paired.run([ROOT], hosts=5, vms=paired.TURNS)
    assert len(costs) == 5
    assert all(cost > 0 for cost in costs.values())
