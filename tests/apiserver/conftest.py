"""A real API server for each test process: etcd, kube-apiserver, the StatefulSet's controller, and
simulated servers (``benchmarks.scale``). No nodes and no containers.
"""

import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.goprograms import NotBuilt
from lab.operatorlab.lab import Lab

HERE = Path(__file__).resolve().parent

LIMIT_SECONDS = 120


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark the tests, and divide their files between two workers with an API server each.

    The tests mostly wait, but more API servers would compete for two cores.
    """
    for item in items:
        if HERE in item.path.parents:
            item.add_marker(pytest.mark.integration)
            half = "first" if item.path.name < "test_p" else "second"
            item.add_marker(pytest.mark.xdist_group(f"apiserver-{half}"))
            if item.get_closest_marker("timeout") is None:
                item.add_marker(pytest.mark.timeout(LIMIT_SECONDS))


@pytest.fixture(scope="session")
def lab() -> Iterator[Lab]:
    """The API server, CRDs installed; servers answer for every pod."""
    if os.geteuid() != 0 or not shutil.which("ip"):
        raise NotBuilt("the simulated servers' addresses take root and iproute2")
    with Lab() as lab:
        lab.api.make_namespace("onezone-system")
        yield lab
