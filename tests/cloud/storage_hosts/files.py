"""Hosts with nothing but their directories."""

import pytest

from tests.cloud.storage_hosts import RealPair, SimulatedPair

SETTINGS = ""
Simulated = SimulatedPair


def real(request: pytest.FixtureRequest) -> RealPair:
    return RealPair(request.getfixturevalue("lab"))
