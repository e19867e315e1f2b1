"""Nothing outside ``oned.conversion`` asks for a zone level up to the floor."""

import re
from pathlib import Path

import oned
from oned.model.tables.levels import FLOOR, Level
from oned.resources.catalogue import DATA_MIGRATIONS, MODELS, TABLES, all_methods

ASK = re.compile(
    rf"\bLevel\.{Level(FLOOR).name}\b"
    r"|(call\.has|call\.require|registry\.since)\((\d|(levels\.)?(FIRST|FLOOR))"
)


def test_no_feature_asks_for_the_floor():
    assert min(Level) == FLOOR
    asking = [
        path for path in Path(oned.__file__).parent.rglob("*.py") if ASK.search(path.read_text())
    ]
    assert asking == []


def test_nothing_is_declared_below_the_floor():
    registry = all_methods()
    methods = [registry.get(name) for name in registry.names() if name.startswith("one.")]
    declared = (*TABLES, *(it.KIND for it in MODELS), *DATA_MIGRATIONS.values(), *methods)
    assert min(it.level for it in declared) == FLOOR
