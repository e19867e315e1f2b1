"""The nightly script deletes no backup because of a wrong date or setting, nor another zone's."""

import os
import subprocess

import pytest

from oned.fitness.clocks import Memory
from oned.storage import clock_file
from tools.commands import ROOT


@pytest.mark.parametrize(
    ("since", "kept", "deleted"),
    [
        (0, "2", {"one-2001-ours.bck"}),
        (1_800_000_000, "2", set()),
        (0, "0", set()),
        (0, "-1", set()),
    ],
)
@pytest.mark.parametrize("misspelt", [{}, {"ONE_BACKUPS_KEEP": "30"}])
def test_backups_outlast_a_hold_and_those_from_the_future(tmp_path, since, kept, deleted, misspelt):
    (tmp_path / "onedb").write_text('#!/bin/sh\ntouch "$2"\necho \'{"history": "ours"}\' > "$4"\n')
    (tmp_path / "onedb").chmod(0o755)
    before = {f"one-{year}-ours.bck" for year in (2001, 2002, 2998, 2999)}
    before |= {"one-2000.bck", "one-2000-theirs.bck", "one-2003-theirs.bck", "outdated-theirs.bck"}
    for name in before:
        (tmp_path / name).touch()
    clock_file.write(tmp_path / "one.db", Memory(0, 0, 0, 0, since=since))
    environment = {
        "PATH": f"{tmp_path}:{os.defpath}",
        "ONED_VAR": str(tmp_path),
        "ONE_BACKUPS": str(tmp_path),
        "ONE_BACKUPS_KEPT": kept,
        **misspelt,
    }
    done = subprocess.run(
        ["/bin/sh", ROOT / "packaging/nightly-backup"], env=environment, check=False
    )
    assert done.returncode == (kept == "-1")
    after = {path.name for path in tmp_path.glob("*.bck")}
    assert (before - after, len(after - before)) == (set() if misspelt else deleted, 1)
