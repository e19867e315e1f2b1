import pytest

from oned.model.tables import levels
from oned.model.tables.levels import FLOOR
from oned.node.levels import Levels


@pytest.fixture
def earlier_release(monkeypatch):
    """Make the servers that know only a level below the floor neither convert nor announce it."""
    supports, reconcile = levels.supports, Levels.reconcile
    monkeypatch.setattr(levels, "supports", lambda it: supports(it)[: 1 + (it >= FLOOR)])
    monkeypatch.setattr(
        Levels, "reconcile", lambda it: it._settings.latest_level < FLOOR or reconcile(it)
    )
