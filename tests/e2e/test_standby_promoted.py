"""A standby follows an archive in a real S3 store, and a field promotes it after a handover."""

import json

from tests.e2e import buckets, https, kube, timeouts
from tests.e2e.archives import names, wait_until_archived, write
from tests.e2e.restored_copies import wait_for
from tests.e2e.zones_with_buckets import store, zone_of

__all__ = ["store"]  # a fixture

pytestmark = timeouts.limit(900)


def test_a_planned_promotion_waits_for_the_handover_and_loses_nothing(
    store: buckets.Store,
    namespace: str,
) -> None:
    store.make_secrets(namespace)
    archive = {"storage": store.storage("logs")}
    primary = zone_of(namespace, "first", 1, archive=archive)
    wait_until_archived(primary)
    followed = {"zoneName": "first", **archive}
    # The credentials are protected, so a planned promotion needs the primary's key.
    key = https.secret(primary, "first-peers")["one_key"].decode()
    buckets.make_secret(namespace, "onezone-auth", {"one_auth": "oneadmin:its-own", "one_key": key})
    keys = {"credentialsSecretRef": {"name": "onezone-auth"}}
    standby = zone_of(namespace, "second", 3, archive=archive, standby=followed, **keys)
    assert "standby" in wait_for(standby, "NotActivated")
    write(primary, "followed")
    kube.wait_until("the standby has the write", lambda: names(standby) == ["followed"], 60)
    assert standby.get()["status"]["standby"]["handedOver"] is False

    patch = json.dumps({"spec": {"standby": {"promote": "Planned"}}})
    kube.kubectl("-n", namespace, "patch", "onezone", "second", "--type=merge", "-p", patch)
    standby.wait_until_waiting_for("HandoverAwaited")
    write(primary, "last")
    kube.kubectl("-n", namespace, "exec", "first-0", "-c", "oned", "--", "onezone", "handover", "0")
    wait_for(standby, "Active")
    assert "handed over" in wait_for(primary, "NotActivated")
    write(standby, "own")
    assert names(standby) == ["followed", "last", "own"]
    wait_until_archived(standby)
