"""From the leader's death to the first acknowledged write through the floating address, as a client
outside of the cluster sees it. `make failover` repeats it 20 times for each traffic policy.
"""

from __future__ import annotations

import pytest

from tests.e2e import clients, floating, kube, onezones, timeouts
from tests.e2e.watches import RouteWatch

pytestmark = [timeouts.limit(3600), pytest.mark.alone]


def kill_and_measure(
    zone: onezones.Zone, client: clients.RetryingClient, heard: floating.Neighbour
) -> float:
    """Seconds without the zone; on return it has its three servers again."""
    leader = zone.leader()
    term = zone.server_status(leader)["term"]
    killed = kube.kill_process_of_pod(zone.namespace, leader)
    first = client.first_after(killed, timeouts.FAILOVER)
    seconds = first.answered - killed
    claims = [claim.at - killed for claim in heard.claims if claim.at > killed]
    announced = f"{claims[0]:.2f} s" if claims else "not needed"
    kube.step(f"  killed {leader} of term {term}: {seconds:.2f} s, announced {announced}")
    # A pod that dies again and again is started later and later; a new one is started at once.
    kube.kubectl(
        "-n", zone.namespace, "delete", "pod", leader, f"--timeout={timeouts.STEP}s",
        seconds=timeouts.STEP + 10,
    )  # fmt: skip
    zone.wait_until_ready(3, timeouts.SERVER_BACK)
    return seconds


@pytest.fixture(params=["Local", "Cluster"])
def routed_zone(floating_zone: onezones.Zone, request: pytest.FixtureRequest):
    """The floating zone with each traffic policy. Other tests get it back with the default."""
    kube.step(f"externalTrafficPolicy: {request.param}")
    floating_zone.patch(endpoint={"externalTrafficPolicy": request.param})
    floating_zone.wait_until_ready(3)
    yield floating_zone
    floating_zone.patch(endpoint={"externalTrafficPolicy": None})
    floating_zone.wait_until_ready(3)


def test_from_kill_to_first_write(
    routed_zone: onezones.Zone, request: pytest.FixtureRequest
) -> None:
    """Half of the failovers take no more than three seconds."""
    zone = routed_zone
    with (
        RouteWatch(zone) as watch,
        floating.Neighbour(floating.address(zone)) as heard,
        floating.client(zone) as client,
    ):
        taken = [
            kill_and_measure(zone, client, heard)
            for _ in range(request.config.getoption("--kills", default=3))
        ]
    half, most = (clients.percentile(taken, share) for share in (0.5, 0.95))
    kube.step(
        f"failover through the floating address: {len(taken)} kills, p50 {half:.2f} s, "
        f"p95 {most:.2f} s, max {max(taken):.2f} s"
    )
    assert half <= timeouts.FLOATING_FAILOVER
    assert max(taken) <= timeouts.FAILOVER
    assert not client.failed
    watch.assert_never_backwards()
    client.assert_nothing_lost(zone)
