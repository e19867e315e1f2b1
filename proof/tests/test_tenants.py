"""Short runs of the random users, and proof that their checks notice errors."""

import asyncio
import copy
from pathlib import Path

import pytest

from oned.model.calls import access
from proof.tenants import recount, zones
from proof.tenants.census import METHODS, Census
from proof.tenants.workload import Violation, Workload

pytestmark = pytest.mark.timeout(500)


@pytest.fixture(scope="module")
def run() -> tuple[Workload, Census]:
    return zones.simulated(seed=1, rounds=2)


def test_every_method_is_called(run: tuple[Workload, Census]) -> None:
    workload, _ = run
    assert {*workload.succeeded, *workload.refusals} == set(METHODS)
    assert len(workload.succeeded) > 60


@pytest.mark.parametrize(
    ("noun", "path"),
    [
        ("user", ".//MEMORY_USED"),
        ("group", ".//LEASES_USED"),
        ("vn", ".//LEASE/VROUTER"),
        ("vn", "VLAN_ID"),
        ("image", "VMS/ID"),
        ("host", "HOST_SHARE/CPU_USAGE"),
    ],
)
def test_a_wrong_number_is_noticed(run: tuple[Workload, Census], noun: str, path: str) -> None:
    census = copy.deepcopy(run[1])
    for found in census[noun].values():
        for element in found.iterfind(path):
            element.text = "777"
    assert list(recount.violations(census))


def test_a_list_that_shows_too_much_is_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(access, "grounds", lambda *_, **__: [])
    with pytest.raises(Violation, match="saw"):
        zones.simulated(seed=1, rounds=0)


@pytest.mark.integration
def test_real_servers(tmp_path: Path) -> None:
    assert len(asyncio.run(zones.real(tmp_path, seed=2, rounds=5)).succeeded) > 60
