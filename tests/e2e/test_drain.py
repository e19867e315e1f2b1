"""Draining the leader's node costs no call and hardly any time: the leader hands over first."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.e2e import clients, floating, kube, onezones, timeouts

pytestmark = [timeouts.limit(480), pytest.mark.alone]


@contextmanager
def drained(node: str) -> Iterator[None]:
    """A node that is asked to be empty, and is used again afterwards."""
    try:
        kube.drain(node)
        yield
    finally:
        kube.kubectl("uncordon", node)


@pytest.fixture(params=["zone", "floating_zone"])
def reached(request: pytest.FixtureRequest) -> tuple[onezones.Zone, str]:
    """A zone and the one address that its client knows: of the leader Service, or floating."""
    zone: onezones.Zone = request.getfixturevalue(request.param)
    return zone, floating.url(zone) if request.param == "floating_zone" else zone.url()


def test_leader_hands_over(reached: tuple[onezones.Zone, str]) -> None:
    """Through the leader Service and through the floating address."""
    zone, url = reached
    leader = zone.leader()
    node = zone.node_of(leader)
    with clients.RetryingClient(url, zone.session()) as client:
        kube.step(f"draining {node}, the node of the leader {leader}")
        with drained(node):
            client.first_after(client.done[-1].answered + 3, timeouts.FAILOVER)
            gap = client.longest_gap()
            kube.step(f"  gap {gap * 1000:.0f} ms")
            assert zone.leader() != leader
            second = zone.node_of(zone.leader())
            with pytest.raises(kube.CommandFailed, match="disruption budget"):
                kube.drain(second, seconds=timeouts.REFUSED_DRAIN)
            kube.kubectl("uncordon", second)
        zone.wait_until_ready(3, timeouts.SERVER_BACK)
    assert not client.failed
    assert gap <= timeouts.DRAIN_GAP
    client.assert_nothing_lost(zone)
