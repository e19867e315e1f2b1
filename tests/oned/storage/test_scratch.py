"""The scratch directory of a killed command is removed, and no other."""

import subprocess
import sys
from pathlib import Path

from oned.storage import scratch

HOLDER = """
import pathlib, sys
from oned.storage.scratch import scratch_directory
with scratch_directory(pathlib.Path(sys.argv[1])) as directory:
    print(directory, flush=True)
    sys.stdin.read()
"""


def test_a_directory_lasts_as_long_as_its_process(tmp_path):
    (tmp_path / "backup-of-mine").mkdir()
    (tmp_path / f"{scratch.PREFIX}killed-before-its-lock").mkdir()
    command = [sys.executable, "-c", HOLDER, tmp_path]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        copy = Path(holder.stdout.readline().decode().strip(), "one.db")
        copy.touch()
        scratch.remove_abandoned(tmp_path)
        assert copy.exists()
        holder.kill()
    with scratch.scratch_directory(tmp_path) as outer, scratch.scratch_directory(tmp_path):
        assert not copy.exists()
        assert Path(outer).exists()
    assert [path.name for path in tmp_path.iterdir()] == ["backup-of-mine"]
