"""Every scenario replays to the transcript in its file.

``REWRITE=1 pytest tests/oned/raft/test_scenarios.py`` regenerates the transcripts: review the diff.
"""

import os
import re
from pathlib import Path

import pytest

from tests.oned.raft.scenario import replay

SCENARIOS = sorted((Path(__file__).parent / "scenarios").glob("*.txt"))
REWRITE = os.environ.get("REWRITE") == "1"


@pytest.mark.parametrize("path", SCENARIOS, ids=lambda p: p.stem)
def test_scenario_replays_to_its_transcript(path):
    expected = path.read_text(encoding="utf-8")
    seen = replay(expected)
    if REWRITE:
        path.write_text(seen, encoding="utf-8")
    else:
        assert seen == expected


@pytest.mark.parametrize("path", SCENARIOS, ids=lambda p: p.stem)
def test_scenario_names_its_guarantee_and_source(path):
    text = path.read_text(encoding="utf-8")
    assert text.startswith("# ")
    assert re.search(r"^# source: .+$", text, re.MULTILINE)
