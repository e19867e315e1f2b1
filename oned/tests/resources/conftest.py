"""Makes ``decisions`` importable, and a new zone for each test."""

import sys
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).parent))

from decisions import Known
from inventory import Inventory


@pytest.fixture
def known():
    made = Known()
    yield made
    made.close()


@pytest.fixture
def inventory():
    made = Inventory()
    yield made
    made.close()
