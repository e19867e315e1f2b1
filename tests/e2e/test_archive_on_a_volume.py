"""Three servers archive their log on one PVC, from which a new zone and a task restore."""

from collections.abc import Iterator

import pytest

from tests.e2e import kube, timeouts
from tests.e2e.archives import (
    ON_ONE_NODE,
    STORAGE,
    names,
    shared_volume,
    wait_until_archived,
    windows,
    write,
)
from tests.e2e.onezonetasks import Task
from tests.e2e.zones_with_buckets import zone_of

pytestmark = timeouts.limit(900)


@pytest.fixture
def volume(nodes: None, namespace: str) -> Iterator[None]:
    with shared_volume(namespace):
        yield


@pytest.mark.usefixtures("volume")
def test_a_new_zone_and_a_task_restore_only_the_first_of_two_writes(namespace: str) -> None:
    """The leader is killed before it has archived them. The new zone archives on the same PVC."""
    shared = {"archive": {"storage": STORAGE, "intervalSeconds": 3}, "scheduling": ON_ONE_NODE}
    zone = zone_of(namespace, "first", 3, **shared)
    zone.wait_until_reconciled()
    (window,) = windows(zone)
    between = write(zone, "kept").isoformat()
    write(zone, "too late")
    kube.kill_process_of_pod(namespace, zone.leader())
    zone.wait_until_ready(3, timeouts.SERVER_BACK)
    wait_until_archived(zone)

    restore = {"archive": {"zoneName": "first", "time": between}, "storage": STORAGE}
    second = zone_of(
        namespace, "second", 1, bootstrap={"restore": restore}, **shared, **zone.share_key()
    )
    assert names(second) == ["kept"]
    kube.kubectl("-n", namespace, "delete", "onezone", "second")

    task = Task(zone, "back", type="Restore", archive={"time": between}, confirm=True)
    task.wait_until_over(2 * timeouts.SERVER_BACK)
    zone.wait_until_reconciled()
    assert names(zone) == ["kept"]
    old, new = windows(zone)
    assert old["history"] == window["history"] != new["history"]
    verify = ("exec", zone.follower(), "-c", "oned", "--", "onedb", "archive-list", "--verify")
    kube.kubectl("-n", namespace, *verify)
