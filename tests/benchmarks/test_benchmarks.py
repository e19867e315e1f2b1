"""The benchmarks measure what they say; how fast anything is, is not tested."""

import dataclasses
import shutil
import xml.etree.ElementTree as ET
from pathlib import Path

import pytest

from benchmarks import chart, compare, federation, ratios
from benchmarks.generator import HttpCalls
from benchmarks.measure import Generator
from benchmarks.plan import QUICK
from benchmarks.run import run
from benchmarks.scale import bench
from benchmarks.systems.dqlite import Dqlite
from benchmarks.systems.etcd import Etcd
from benchmarks.systems.oned import Oned
from lab.processes import BenchmarkError

TINY = dataclasses.replace(QUICK, clients=(1, 64), seconds=1.0, warm_up=0.1, applied=2000)


def test_a_system_that_is_not_installed_is_named_with_the_command_that_installs_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(shutil, "which", lambda _program: None)
    results = run([Etcd(grpc=True), Dqlite()], TINY, {"writes", "reads", "failover"}, tmp_path)
    assert not results.values
    for table in results.tables:
        text = str(table)
        assert "not installed: apt-get install etcd-server" in text, table.title
        assert "not installed: apt-get install go-dqlite" in text, table.title


def test_ratios_compare_with_etcd_and_with_the_leader() -> None:
    values = {"reads oned": 900.0, "reads oned follower": 450.0, "writes cpu oned 64": 0.3}
    values |= {"reads etcd, JSON": 600.0, "reads etcd, JSON follower": 500.0}
    values |= {"writes cpu etcd, JSON 64": 0.25}
    shown = [ratio for _, ratio in ratios.table(values).rows]
    assert shown == ["not measured", "1.20", "1.50", "0.90", "0.50"]


def test_dqlite_is_compared_by_its_best_row() -> None:
    values = {"writes oned 64": 4000.0, "writes dqlite 1": 8000.0, "writes dqlite 64": 100.0}
    assert ratios.table(values).rows[0][1] == "0.50"


def test_the_table_of_the_operator_shows_each_figure_in_its_unit() -> None:
    calls = {"reads": 14.5, "watches": 27.0, "writes": 0.0, "writes of the Lease": 12.0}
    results = bench.Results(bench.Plan(), picked_up=[0.1], burst=[2.0], restarts=[3.0, 4.0])
    results.idle_calls, results.idle_cpu, results.resident = calls, 0.56, 218 << 20
    table = bench.tables(results)
    assert table.columns == ("what", "measured")
    assert dict(table.rows)["memory at rest (RSS), MiB"] == "218"
    assert dict(table.rows)["CPU at rest, % of a core"] == "56"


def test_an_http_answer_in_pieces_is_one_answer() -> None:
    calls = HttpCalls(b"", b"yes")
    answer = b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\n<yes>"
    assert [calls.feed(answer[n : n + 1]) for n in range(len(answer) - 1)] == [None] * (
        len(answer) - 1
    )
    assert calls.feed(answer[-1:]) == (True, "")
    assert calls.feed(answer.replace(b"yes", b"not")) == (False, "<not>")
    with pytest.raises(ValueError, match="more than was asked for"):
        calls.feed(answer + answer)


@pytest.mark.integration
@pytest.mark.timeout(120)
def test_writes_reads_and_apply_of_a_zone_are_measured(tmp_path: Path) -> None:
    results = run([Oned()], TINY, {"writes", "reads", "apply"}, tmp_path)
    for name in ("writes oned 1", "writes oned 64", "writes p99 oned 64", "reads oned", "apply 64"):
        assert results.values[name] > 0, name
    assert [len(table.rows) for table in results.tables] == [1, 1, 1, 2, 3]
    writes = dict(zip(results.tables[2].columns, results.tables[2].rows[0], strict=True))
    assert writes["refused"] == "0"
    assert float(writes["CPU s per 1,000: leader"]) > 0


@pytest.mark.integration
@pytest.mark.timeout(120)
def test_the_generator_stops_at_a_number_and_a_refusal_is_no_write(tmp_path: Path) -> None:
    zone = Oned()
    try:
        zone.start(tmp_path)
        leader = zone.leader()
        before = zone.status(leader)
        outcome = Generator(zone.writes(leader, 4), seconds=30.0, most=100).outcome()
        after = zone.status(leader)
        assert before is not None
        assert after is not None
        assert outcome.failed == 0
        assert 100 <= outcome.total <= 103
        assert after["applied"] - before["applied"] == outcome.total
        load = zone.writes(leader, 4)
        stranger = dataclasses.replace(
            load, calls=tuple(call.replace(b"oneadmin:", b"nobody!!:") for call in load.calls)
        )
        with pytest.raises(BenchmarkError, match="be authenticated"):
            Generator(stranger, seconds=0.2).outcome()
    finally:
        zone.stop()


@pytest.mark.integration
@pytest.mark.timeout(400)
def test_a_federation_is_measured(tmp_path: Path) -> None:
    plan = federation.Plan(writes=5, rounds=1, seconds=0.5, users=50, joins=1)
    figures = federation.run(tmp_path, plan)
    assert len(figures) == 4
    assert all(each.ratio > 0 for each in figures)


def test_a_comparison_names_the_medians_that_are_more_than_a_tenth_worse() -> None:
    names = ("writes oned 64", "reads oned", "writes p99 oned 64", "kill p50 oned", "stop failed")
    old = dict(zip(names, (100, 100, 1.0, 1.0, 0), strict=True))
    new = dict(zip(names, (89, 150, 1.11, 1.09, 1), strict=True))
    _, worse = compare.judge([old] * 3, [new, old, new])
    assert worse == ["writes oned 64", "writes p99 oned 64", "stop failed"]
    assert not compare.judge([old] * 3, [old, new, old])[1]


def test_chart_scales_each_panel_and_omits_what_was_not_measured():
    rates = {"oned 1": 300, "oned 64": 2000, "etcd, JSON 1": 600, "etcd, JSON 64": 1000}
    picture = ET.fromstring(chart.draw({f"writes {name}": it for name, it in rates.items()}))
    bars = [it.get("width") for it in picture.findall("{*}rect")][1:]
    texts = [it.text for it in picture.findall("{*}text")]
    assert bars == ["100", "200", "200", "100"]
    assert "2,000" in texts
    assert "dqlite" not in texts
