"""The workload of `make bench WHAT=scale` runs; its speed is not tested."""

import json

import pytest

from benchmarks.large_zone import paired, report, speed, stages, workload
from lab.history import ROOT
from lab.processes import BenchmarkError
from oned.storage.inspection import read_only

SIZE = stages.Size(hosts=5, vms=50, kills=1, rest_seconds=0.1)


@pytest.mark.integration
def test_an_interrupted_run_continues_and_fills_the_table(tmp_path, monkeypatch):
    allocate = workload.allocate

    def interrupt_in_the_middle(leader, count, *, hold=True):
        if hold:
            return allocate(leader, count)
        allocate(leader, 3, hold=False)
        raise KeyboardInterrupt

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):  # noqa: PT012
        patch.setattr(workload, "allocate", interrupt_in_the_middle)
        stages.run(tmp_path, SIZE)
    kept = json.loads((tmp_path / "figures.json").read_text())
    assert list(kept)[-1] == "small failover"
    with pytest.raises(BenchmarkError, match="another size"):
        stages.run(tmp_path, SIZE._replace(vms=60))

    figures = stages.run(tmp_path, SIZE)
    assert kept.items() < figures.items()
    assert 9.5 < figures["full reads"]["body"] < 12
    figures["create 5"]["rate"] = 0.79 * figures["create 1"]["rate"]
    ratios = {name: ratio for name, _, _, ratio in report.table(figures).rows}
    assert ratios["`vm.allocate`/s"] == "0.79"
    assert float(ratios["peak memory of a server, MB"]) >= 1


@pytest.mark.integration
def test_cpu_time_is_measured_for_each_call(monkeypatch):
    monkeypatch.setenv("PYTHONPATH", "")  # restored afterwards
    (costs,) = paired.run([ROOT], hosts=5, vms=paired.TURNS)
    assert len(costs) == 5
    assert all(cost > 0 for cost in costs.values())


@pytest.mark.integration
def test_speed_is_measured_on_a_copy_of_the_kept_zone(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", "")  # restored afterwards
    monkeypatch.setattr(speed, "TURNS", 1)
    (figures,) = speed.run([ROOT], tmp_path / "seed", SIZE)
    assert figures["log entries for each VM started"] > 1
    assert figures["VMs created a second"] > 0 < figures["VMs started a second"]
    with read_only(tmp_path / "seed" / "server-0" / "var" / "one.db") as seed:
        assert seed.execute("SELECT count(*) FROM vm_pool").fetchall() == [(45,)]
    assert [it.name for it in tmp_path.iterdir()] == ["seed"]
