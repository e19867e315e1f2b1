"""The workload of `make bench WHAT=recovery` runs; its speed is not tested."""

import pytest

from benchmarks.recovery.__main__ import build_table
from benchmarks.recovery.workload import measure


@pytest.mark.integration
@pytest.mark.timeout(400)
def test_a_small_run_finds_the_three_changed_vms():
    run = measure(vms=8, vms_per_host=4)
    assert 0 < run.restored < run.leading < run.compared
    assert dict(build_table([run]).rows)["VMs that differ"] == "3"
