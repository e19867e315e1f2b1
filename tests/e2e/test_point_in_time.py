"""A zone archives its log into a real S3 store, and goes back to a time between two writes."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from typing import Any

import pyone

from tests.e2e import buckets, kube, onezones, timeouts
from tests.e2e.test_backup_to_s3 import assert_in_none, everything_said, store, zone_of  # noqa: F401
from tests.e2e.test_tasks import Task

pytestmark = timeouts.limit(900)


def write(zone: onezones.Zone, name: str) -> datetime:
    """Allocate a document, and return a time after that."""
    client = pyone.OneServer(zone.url(), session=zone.session())
    client.document.allocate(f'NAME="{name}"', onezones.DOCUMENT_TYPE)
    return datetime.now(UTC)


def names(zone: onezones.Zone) -> list[str]:
    return sorted(zone.documents(zone.leader()).values())


def windows(zone: onezones.Zone) -> list[dict[str, Any]]:
    command = ("exec", zone.leader(), "-c", "oned", "--", "onedb", "archive-list", "--json")
    return list(json.loads(kube.kubectl("-n", zone.namespace, *command)))


def wait_until_archived(zone: onezones.Zone) -> None:
    now = datetime.now(UTC)

    def is_archived() -> bool:
        until = (zone.server_status(zone.leader())["archive"] or {}).get("until")
        return bool(until) and datetime.fromisoformat(until) >= now

    kube.wait_until("the archive is up to date", is_archived, 60)


def test_a_new_zone_and_a_task_restore_only_the_first_of_two_writes(
    store: buckets.Store,  # noqa: F811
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
    assert names(zone_of(namespace, "second", 1, bootstrap={"restore": restore})) == ["kept"]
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
