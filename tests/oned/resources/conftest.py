"""A new zone for each test."""

import pytest

from tests.oned.resources.support.decisions import Known
from tests.oned.resources.support.inventory import Inventory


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
