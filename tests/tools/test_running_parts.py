"""A run reports each test as it ends, and accounts for the parts in its background."""

import csv
import subprocess
import sys
from concurrent.futures import CancelledError

import pytest

from tests.parts import Part
from tools import test as runner
from tools.commands import ROOT
from tools.idle_runner import IdleRunner

pytestmark = pytest.mark.integration

INTERRUPTED = """
import itertools, os, time
from lab import cpu_time

cpu_time.spare_seconds = lambda: 0

def test_starves():
    time.sleep(0.5)

def test_hangs():
    cpu_time.spare_seconds = itertools.count(1).__next__
    time.sleep(60)

def test_interrupts():
    os._exit(9)
"""
COMPUTES = "import time\nwhile time.process_time() < 0.1: pass"


def test_an_interrupted_run_has_reported_a_hang_but_no_starved_test(tmp_path):
    (file := tmp_path / "test_it.py").write_text(INTERRUPTED)
    times = tmp_path / "times.csv"
    options = ["-c", ROOT / "pyproject.toml", "--timeout=0.2", f"--times={times}"]
    command = ["nice", "-n1", sys.executable, "-P", "-m", "pytest", *options, file]
    run = subprocess.run(command, capture_output=True, text=True, check=False)
    assert run.returncode == 9, run.stdout + run.stderr
    assert "::test_hangs\n" in run.stdout
    assert ">       time.sleep(60)" in run.stdout
    rows = list(csv.reader(times.read_text().splitlines()))
    assert [row[1] for row in rows[:3]] == ["setup", "call", "teardown"]
    assert [row[2] for row in rows if row[1] == "call"] == ["passed", "failed"]
    assert float(rows[1][0]) >= 0.5


@pytest.mark.timeout(900)  # Beside busy workers, idle priority gets a thousandth of a CPU.
def test_a_part_in_the_background_has_its_own_times(tmp_path, monkeypatch):
    monkeypatch.setattr(runner, "_REPORTS", tmp_path)
    monkeypatch.setattr(runner, "_IDLE", IdleRunner())
    monkeypatch.setenv(runner.kind_config.WORKERS_VARIABLE, "")
    (tmp_path / "computes").write_text(f"{COMPUTES}\nimport os; print('nice', os.nice(0))")
    (tmp_path / "waits").write_text(
        f"import pathlib, time\nlog = pathlib.Path('{tmp_path}/computes.log')\n"
        "while not (log.exists() and 'nice' in log.read_text()): time.sleep(0.1)"
    )
    waits, computes = runner.run_all(
        [
            Part("computes", command=f"-S {tmp_path}/computes", background=True),
            Part("waits", command=f"-S {tmp_path}/waits"),
        ]
    )
    assert "nice 19" in computes.output
    assert computes.cpu_seconds > 0.05
    assert 0 == waits.overlap_seconds < computes.overlap_seconds <= computes.seconds


def test_a_cancelled_command_has_no_result():
    idle = IdleRunner()
    idle.is_cancelled = True
    with pytest.raises(CancelledError):
        idle.run(["true"], sys.stdout)
