"""A zone archives its log into a real S3 store, and goes back to a time between two writes."""

from tests.e2e import buckets, kube, timeouts
from tests.e2e.archives import names, wait_until_archived, windows, write
from tests.e2e.onezonetasks import Task
from tests.e2e.zones_with_buckets import assert_in_none, everything_said, store, zone_of

__all__ = ["store"]  # a fixture

pytestmark = timeouts.limit(900)


def test_a_new_zone_and_a_task_restore_only_the_first_of_two_writes(
    store: buckets.Store,
    namespace: str,
) -> None:
    """The leader is killed before it has archived them."""
    store.make_secrets(namespace)
    storage = store.storage("logs")
    zone = zone_of(namespace, "first", 3, archive={"storage": storage})
    wait_until_archived(zone)
    between = write(zone, "kept").isoformat()
    write(zone, "too late")
    kube.kubectl("-n", namespace, "delete", "pod", zone.leader(), "--force", "--grace-period=0")
    zone.wait_until_ready(3, timeouts.SERVER_BACK)
    wait_until_archived(zone)
    (window,) = windows(zone)

    restore = {"archive": {"zoneName": "first", "time": between}, "storage": storage}
    second = zone_of(namespace, "second", 1, bootstrap={"restore": restore}, **zone.share_key())
    assert names(second) == ["kept"]
    kube.kubectl("-n", namespace, "delete", "onezone", "second")

    for point, reason in (({"time": between[:19]}, "time"), ({}, "one of time, index and latest")):
        spec = {"zoneRef": {"name": "first"}, "type": "Restore", "archive": point}
        metadata = {"name": "refused", "namespace": namespace}
        kind = {"apiVersion": "onezone.dev/v1alpha1", "kind": "OneZoneTask"}
        assert reason in kube.refused({**kind, "metadata": metadata, "spec": spec})
    task = Task(zone, "back", type="Restore", archive={"time": between}, confirm=True)
    task.wait_until_over(2 * timeouts.SERVER_BACK)
    zone.wait_until_ready(3, timeouts.SERVER_BACK)
    assert names(zone) == ["kept"]
    report = ("exec", "first-0", "-c", "oned", "--", "cat", "/var/lib/one/restore-report.txt")
    assert window["history"] in kube.kubectl("-n", namespace, *report)
    wait_until_archived(zone)
    old, new = windows(zone)
    assert old["history"] == window["history"] != new["history"]
    assert_in_none(everything_said(namespace), [store.server.secret_key])
