"""Stored formats change only with a new zone level: see docs/reference/versions.md."""

import pytest

from oned.model.tables.levels import FIRST, LATEST
from oned.storage import tables
from tools.releases import stored_formats as formats


def test_the_newest_level_is_recorded():
    assert formats.present() == formats.recorded(LATEST), (
        "write new formats only where call.has() the newest level, and then run:"
        " .venv/bin/python -m tools.releases.stored_formats"
    )


def test_released_formats_can_still_be_read():
    present = formats.present()
    for group, names in formats.recorded(formats.last_released()).items():
        assert set(names) <= set(present[group]), group


def test_released_levels_gain_no_table_or_column():
    level, present = formats.last_released(), formats.present()
    for table in tables.REPLICATED:
        if tables.LEVELS.get(table, FIRST) <= level:
            assert present[f"table {table}"] == formats.recorded(level).get(f"table {table}")


def test_a_released_level_is_not_recorded_again(monkeypatch, tmp_path):
    monkeypatch.setattr(formats, "LATEST", formats.last_released())
    monkeypatch.setattr(formats, "RECORDS", tmp_path)
    with pytest.raises(SystemExit):
        formats.record()
    assert not list(tmp_path.iterdir())
