"""With no operator a zone lives on: it is looked at, fails over, and can be deleted."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from pathlib import Path

import pytest

from tests.e2e import kube, onezones, plugin, timeouts
from tests.e2e.watches import RouteWatch
from tests.e2e.writer import Writer

pytestmark = [timeouts.limit(420), pytest.mark.alone]

Lend = Callable[[str, pytest.FixtureRequest], AbstractContextManager[onezones.Zone]]


@pytest.fixture(scope="module")
def zones(lend: Lend, request: pytest.FixtureRequest) -> Iterator[dict[int, onezones.Zone]]:
    """A zone of three servers and one of a single one, by their size; then the operator goes.

    It comes back for the next tests, and finds the zone of three as it should be.
    """
    single, three = lend("one-server", request), lend("three-servers", request)
    with single as little, three as zone:
        kube.step("stopping the operator")
        kube.scale_operator(0)
        try:
            yield {1: little, 3: zone}
        finally:
            kube.step("starting the operator")
            kube.scale_operator(1)
        zone.wait_until_ready(3, timeouts.SERVER_BACK)


def test_plugin_looks_at_a_zone(zones: dict[int, onezones.Zone], tmp_path: Path) -> None:
    """It says the same as with an operator."""
    plugin.check(zones[3], tmp_path)


def test_service_follows_the_leader(zones: dict[int, onezones.Zone]) -> None:
    """With nobody but the servers themselves, the Service moves and writes go on."""
    zone = zones[3]
    leader = zone.leader()
    with RouteWatch(zone) as watch, Writer(zone) as writer:
        term = zone.route().term
        kube.step(f"killing the leader {leader}")
        kube.kill_process_of_pod(zone.namespace, leader)
        kube.wait_until("a newer term is routed", lambda: zone.route().term > term, timeouts.ROUTE)
        writer.wait_for_writes(20, timeouts.FAILOVER)
        zone.wait_until_routed_to(zone.leader())
        assert writer.longest_gap <= timeouts.FAILOVER
    watch.assert_never_backwards()
    writer.assert_nothing_lost()


def test_delete_ends(zones: dict[int, onezones.Zone]) -> None:
    """Whoever takes the operator away first can still delete zones."""
    zone = zones[1]
    kube.kubectl(
        "-n", zone.namespace, "delete", "onezone", zone.name, f"--timeout={timeouts.DELETED}s",
        seconds=timeouts.DELETED + 10,
    )  # fmt: skip
    kube.wait_until("the pods are gone", lambda: not zone.pods(), timeouts.DELETED)
