"""A zone of a former release is upgraded, downgraded and upgraded again while a client writes."""

from pathlib import Path

import pyone
import pytest

from tests.e2e import kube, onezones, timeouts
from tests.e2e.releases import former_image, image_of
from tests.e2e.writer import Writer
from tools.envs import clusters

pytestmark = timeouts.limit(900)

FIRST_LEVEL = 1
"""Of a zone that a release without levels has made."""


def level_of(zone: onezones.Zone, server: str) -> int | None:
    """The zone's level by one server; None from a release without levels."""
    return zone.server_status(server).get("level", {}).get("zone")


def kill_leader_halfway(zone: onezones.Zone) -> None:
    """SIGKILL to the leader, as soon as the first server runs this release."""
    kube.wait_until(
        "one server is upgraded",
        lambda: any(level_of(zone, server) for server in zone.pods()),
        timeouts.STEP,
    )
    leader = zone.leader()
    kube.step(f"killing the leader {leader}")
    kube.kill_process_of_pod(zone.namespace, leader)


@pytest.mark.usefixtures("nodes")
def test_to_this_release_and_back(
    cluster: clusters.Cluster,
    namespace: str,
    zone: onezones.Zone,
    tmp_path: Path,
    pytestconfig: pytest.Config,
) -> None:
    """No acknowledged write is lost, no database is abandoned, and new resources work at the end.

    The level is held at first: there is no way back for a zone whose level has risen.
    """
    present = image_of(zone)
    former = former_image(cluster, present, pytestconfig.option.former_release, tmp_path)
    manifest = onezones.example("three-servers")
    del manifest["spec"]["protectCredentials"]  # Earlier releases do not support it.
    manifest["spec"]["image"] = former
    rolled = onezones.make(namespace, manifest, 3)
    assert level_of(rolled, rolled.leader()) is None
    disks = [rolled.server_status(server)["disk"] for server in rolled.pods()]
    with Writer(rolled) as writer:
        for image, level in ((present, FIRST_LEVEL), (former, None)):
            kube.step(f"rolling to {image}")
            rolled.patch(image=image, updateStrategy={"holdLevel": True})
            rolled.wait_until_ready(3, timeouts.ZONE_READY * 2)
            writer.wait_for_writes(20, timeouts.FAILOVER)
            assert {level_of(rolled, server) for server in rolled.pods()} == {level}
        assert writer.longest_gap <= timeouts.FAILOVER

        kube.step(f"rolling to {present} for good")
        rolled.patch(image=present, updateStrategy={"holdLevel": False})
        kill_leader_halfway(rolled)
        rolled.wait_until_ready(3, timeouts.ZONE_READY * 2)
        latest = level_of(zone, zone.leader())
        kube.wait_until(
            "the level has risen",
            lambda: level_of(rolled, rolled.leader()) == latest,
            timeouts.STEP,
        )
        writer.wait_for_writes(20, timeouts.FAILOVER)
    writer.assert_nothing_lost()
    assert [rolled.server_status(server)["disk"] for server in rolled.pods()] == disks
    one = pyone.OneServer(rolled.url(), session=rolled.session())
    rack = one.cluster.allocate("rack")
    host = one.host.allocate("host-1", "dummy", "dummy", rack)
    assert one.host.info(host).CLUSTER == "rack"
