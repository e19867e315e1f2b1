"""The workload of `make bench WHAT=fleet` runs; its speed is not tested."""

import pytest

from benchmarks.fleet.__main__ import measure


@pytest.mark.integration
@pytest.mark.timeout(300)
def test_a_small_run_fills_the_tables():
    figures, latencies = measure(hosts=4, vms_per_host=1, kills=1, seconds=1)
    measured = {name: float(value.split(",")[0]) for name, value in figures.rows}
    assert measured["failover: all hosts have reported, s"] > 0
    assert measured["1 dead hosts: their VMs are UNKNOWN, s"] > 0
    assert measured["1 hanging hosts: their VMs are UNKNOWN, s"] > 0
    assert measured["silent hosts: others that lost their connection"] == 0
    assert all(int(calls) > 0 for _, _, calls, *_ in latencies.rows)
