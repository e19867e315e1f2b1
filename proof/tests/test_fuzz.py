"""A sample of the long run: ``python -m proof.fuzz``."""

from pathlib import Path

import pytest

from proof.fuzz.__main__ import run


@pytest.mark.integration
async def test_mutated_calls_frames_and_dumps_are_answered_or_refused(tmp_path: Path) -> None:
    line = await run(seed=7, calls=2000, frames=5000, dumps=600, directory=tmp_path)
    assert line.endswith("pass")
    for outcome in (
        "success",
        "failure",
        "fault",
        "accepted frames",
        "refused frames",
        "read dumps",
        "refused dumps",
        "converted dumps",
        "damaged dumps",
    ):
        assert f" {outcome}" in line
