"""The leader's node dies: writes go on from the two other nodes, and the server comes back with
it.
"""

import pytest

from tests.e2e import kube, onezones, timeouts
from tests.e2e.watches import RouteWatch
from tests.e2e.writer import Writer

pytestmark = [timeouts.limit(600), pytest.mark.alone]


def test_writes_go_on(nodes: None, zone: onezones.Zone, writer: Writer) -> None:
    """`docker kill` of the leader's node, then `docker start`."""
    leader = zone.leader()
    node = zone.node_of(leader)
    with RouteWatch(zone) as watch:
        term = zone.route().term
        kube.step(f"killing {node}, the node of the leader {leader}")
        kube.docker("kill", node)
        try:
            kube.wait_until("a newer term", lambda: zone.route().term > term, timeouts.ROUTE)
            writer.wait_for_writes(50, timeouts.NODE_LOSS)
            assert zone.route().leader != leader
        finally:
            kube.step(f"starting {node}")
            kube.bring_node_back(node)
        zone.wait_until_ready(3, timeouts.NODE_BACK)
        zone.wait_until_routed_to(zone.leader())
    assert writer.longest_gap <= timeouts.NODE_LOSS
    watch.assert_never_backwards()
    writer.assert_nothing_lost()
