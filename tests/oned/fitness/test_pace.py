"""Slow means far slower than a peer at the same job, for a while."""

import os

import pytest

from oned.fitness import contact
from oned.fitness.pace import CpuProbe, DiskProbe
from oned.server.probes.machine import shortage

QUICK = {"a": 0.0002, "b": 0.5}


class Clock:
    now = 100.0

    def __call__(self):
        return self.now


def cpu_after(*wakeups):
    probe = CpuProbe(clock := Clock())
    for late, used in wakeups:
        clock.now += 0.1 + late
        probe.woke(late, used)
    return probe


def disk_after(*syncs, hanging=0.0):
    probe = DiskProbe(clock := Clock())
    for seconds in syncs:
        probe.begin()
        clock.now += seconds
        probe.end()
    probe.begin()
    clock.now += hanging
    return probe


@pytest.mark.parametrize(
    ("wakeups", "is_slow"),
    [
        pytest.param([(0.49, 0.002)] * 6, True, id="stopped nine tenths of the time"),
        pytest.param([(0.49, 0.06)] * 6, True, id="the same under load"),
        pytest.param([(0.04, 0.001)] * 30, True, id="in short slices"),
        pytest.param([(0.005, 0.1)] * 40, False, id="busy"),
        pytest.param([(0.045, 0.015)] * 30, False, id="busy with a tenth of a core"),
        pytest.param([(0.3, 0.39)] * 10, False, id="long turns"),
        pytest.param([(0.02, 0.001)] * 40, False, id="too little to matter"),
        pytest.param([*[(0.0, 0.001)] * 30, (1.5, 0.001)], False, id="one pause"),
        pytest.param([*[(0.49, 0.002)] * 6, *[(0.0, 0.001)] * 21], False, id="recovered"),
        pytest.param([], False, id="just started"),
    ],
)
def test_cpu(wakeups, is_slow):
    assert [it.name for it in cpu_after(*wakeups).judge(QUICK)] == ["cpu"] * is_slow


@pytest.mark.parametrize(
    ("syncs", "hanging", "is_slow"),
    [
        ([0.001, 0.2, 0.2, 0.2, 0.2], 0, True),
        ([0.001], 3.5, True),
        ([0.001, 0.9, 0.9, 0.9], 1, False),
        ([0.2, 0.2, 0.2, 0.001], 0, False),
        ([0.03] * 4, 0, False),
        ([0.2], 0, False),
    ],
)
def test_disk(syncs, hanging, is_slow):
    names = [it.name for it in disk_after(*syncs, hanging=hanging).judge(QUICK)]
    assert names == ["disk_speed"] * is_slow


@pytest.mark.parametrize("probe", [cpu_after(*[(0.49, 0.002)] * 6), disk_after(*[0.3] * 4)])
def test_a_server_is_not_slow_alone_or_among_slow_peers(probe):
    assert not list(probe.judge({}))
    assert not list(probe.judge({"a": probe.facts(), "b": probe.facts() / 9}))


@pytest.mark.parametrize(
    ("size_mib", "free_mib", "inodes", "free_inodes", "expected"),
    [
        (1024, 90, 0, 0, "90 MiB of 1024 MiB are free"),
        (1024, 200, 0, 0, ""),
        (1 << 20, 8192, 0, 0, ""),
        (1 << 20, 2048, 0, 0, "2048 MiB of 1048576 MiB are free"),
        (1024, 900, 65536, 3, "3 inodes are free"),
        (0, 0, 0, 0, ""),
    ],
)
def test_a_nearly_full_disk(size_mib, free_mib, inodes, free_inodes, expected):
    blocks = (size_mib * 256, free_mib * 256, free_mib * 256)
    disk = os.statvfs_result((4096, 4096, *blocks, inodes, free_inodes, free_inodes, 0, 255))
    assert shortage(disk) == expected


@pytest.mark.parametrize(
    ("hears", "lost"),
    [
        pytest.param({"b": "ac", "c": "ab"}, "", id="whole"),
        pytest.param({"b": "a"}, "", id="c is down"),
        pytest.param({"b": "ac"}, "c", id="cut"),
        pytest.param({"b": "ac", "c": "b"}, "c", id="one way"),
        pytest.param({"b": "acx", "c": "ab"}, "", id="x is no member"),
    ],
)
def test_a_partial_partition(hears, lost):
    details = [it.detail for it in contact.findings("a", hears, "abc")]
    assert details == [f"has no contact with {lost}, but another server has"] * bool(lost)
