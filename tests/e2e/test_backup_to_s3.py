"""Backups go from a cluster into a real S3 store and a zone comes back from there. The store's keys
are in a Secret, and nowhere else.
"""

import hashlib
import json
from typing import Any

from tests.e2e import buckets, kube, onezones, timeouts, trust
from tests.e2e.onezonebackups import backup, wait_until_taken
from tests.e2e.writer import Writer
from tests.e2e.zones_with_buckets import (
    ask,
    assert_in_none,
    everything_said,
    store,
    zone_of,
)

__all__ = ["store"]  # a fixture

pytestmark = timeouts.limit(900)

READ_USERS = f"""
import json, xml.etree.ElementTree as tree, xmlrpc.client
session = open("/etc/one/auth/one_auth").read().strip()
server = xmlrpc.client.ServerProxy("http://localhost:{onezones.API_PORT}/RPC2")
ok, pool, *_ = server.one.userpool.info(session)
assert ok, pool
users = tree.fromstring(pool).iter("USER")
print(json.dumps({{u.findtext("ID"): [u.findtext("NAME"), u.findtext("GNAME")] for u in users}}))
"""


def users(zone: onezones.Zone, server: str) -> dict[str, list[str]]:
    return dict(json.loads(zone.python(server, READ_USERS)))


def wait_until_failed(namespace: str, name: str) -> str:
    """Wait until all attempts failed; the last words."""

    def words() -> str:
        status = backup(namespace, name).get("status") or {}
        over = [
            each["status"] for each in status.get("conditions", []) if each["type"] == "Succeeded"
        ]
        assert over != ["True"], "it succeeded"
        return str(status["message"]) if over == ["False"] else ""

    return kube.wait_until(f"backup {name} has failed", words, timeouts.BACKUP)


def assert_stored(store: buckets.Store, status: dict[str, Any], folder: str) -> None:
    """The object is in the bucket, whole, and nothing half-done beside it."""
    assert status["verified"] is True
    assert status["location"].startswith(f"s3://{buckets.BUCKET}/{folder}/first/")
    content = store.file(status["location"]).read_bytes()
    assert len(content) == status["size"]
    assert hashlib.sha256(content).hexdigest() == status["sha256"]
    assert store.server.unfinished(buckets.BUCKET) == []


def test_a_zone_goes_into_a_bucket_and_another_comes_out(
    store: buckets.Store, namespace: str
) -> None:
    """By the schedule and on request; users and documents of the second zone are the first's."""
    store.make_secrets(namespace)
    storage = store.storage("nightly")
    schedule = {"schedule": "0 2 * * *", "storage": storage}
    zone = zone_of(namespace, "first", 3, backup=schedule)
    kube.wait_until(
        "the schedule's first backup is there",
        lambda: (zone.get()["status"].get("backup") or {}).get("lastSuccessful"),
        timeouts.BACKUP,
    )
    first = backup(namespace, zone.get()["status"]["backup"]["lastSuccessful"])["status"]
    assert_stored(store, first, "nightly")

    with Writer(zone) as writer:
        writer.wait_for_writes(100, timeouts.FAILOVER)
    client = trust.one(zone.url(), zone.session())
    client.user.allocate("ada", "a-password-of-hers", "")
    ask(namespace, "now")
    taken = wait_until_taken(namespace, "now")
    assert_stored(store, taken, "nightly")
    assert taken["location"] != first["location"]

    wrong = {"AWS_ACCESS_KEY_ID": "not-this-key", "AWS_SECRET_ACCESS_KEY": "nor-this-secret"}
    buckets.make_secret(namespace, "wrong-keys", wrong)
    ask(namespace, "refused", storage=store.storage("nightly", keys="wrong-keys"))
    kube.step(f"  with wrong keys: {wait_until_failed(namespace, 'refused')}")
    assert store.server.unfinished(buckets.BUCKET) == []

    # By the location alone, as in another cluster.
    restore = {"location": taken["location"], "storage": storage}
    again = zone_of(namespace, "second", 3, bootstrap={"restore": restore}, **zone.share_key())
    leader = zone.leader()
    wanted = zone.documents(leader), users(zone, leader)
    assert writer.acknowledged.items() <= wanted[0].items()
    assert [name for name, _ in wanted[1].values() if name == "ada"]
    for server in again.pods():
        kube.wait_until(
            f"{server} holds what the first zone holds",
            lambda server=server: (again.documents(server), users(again, server)) == wanted,
            timeouts.CATCH_UP,
        )
    with Writer(again) as writer:
        writer.wait_for_writes(20, timeouts.FAILOVER)
    writer.assert_nothing_lost()

    environment = store.server.environment()
    keys = [environment["AWS_ACCESS_KEY_ID"], environment["AWS_SECRET_ACCESS_KEY"]]
    assert_in_none(everything_said(namespace), [*keys, *wrong.values()])
