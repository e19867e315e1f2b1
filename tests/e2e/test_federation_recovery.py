"""Behind NetworkPolicies, a master is restored, its slave returns, and its standby replaces it."""

import json
import secrets

from tests.e2e import buckets, kube, onezones, timeouts
from tests.e2e.archives import wait_until_archived
from tests.e2e.federated import run, users, wait_until_role, wait_until_shared
from tests.e2e.onezonebackups import wait_until_taken
from tests.e2e.onezonetasks import Task
from tests.e2e.zones_with_buckets import ask, store, zone_of

__all__ = ["store"]  # a fixture

pytestmark = timeouts.limit(1500)

COMMON = {"credentialsSecretRef": {"name": "onezone-auth"}, "networkPolicy": {"enabled": True}}


def wait_for(zone: onezones.Zone, reason: str, said: str = "") -> str:
    """Wait until the condition FederationReady has this reason, and return its message."""

    def message() -> str:
        found = [it for it in zone.get()["status"]["conditions"] if it["type"] == "FederationReady"]
        return "".join(
            it["message"] for it in found if it["reason"] == reason and said in it["message"]
        )

    return kube.wait_until(f"{zone.name} is {reason}", message, timeouts.SERVER_BACK)


def invite(master: onezones.Zone) -> None:
    token = run(master, "onezone", "federation", "invite", "east")
    buckets.make_secret(master.namespace, "onezone-token", {"token": token})


def restore(master: onezones.Zone, slave: onezones.Zone) -> None:
    ask(master.namespace, "early")
    wait_until_taken(master.namespace, "early")
    wait_until_shared(master, slave, "later")
    task = Task(master, "back", type="Restore", backupRef={"name": "early"}, confirm=True)
    task.wait_until_over(timeouts.ZONE_READY)
    assert "takes newer users" in " ".join(task.status()["preview"])
    message = wait_for(master, "MasterWaiting", "only zone 100")
    assert message.endswith("exec -it first-0 -- onezone federation resume")
    events = ("-n", master.namespace, "get", "events", "--field-selector=reason=MasterWaiting")
    kube.wait_until("an Event tells", lambda: kube.kubectl_json(*events)["items"], timeouts.STEP)

    # The master's pod is replaced once more, to release the backup's storage.
    master.wait_until_waiting_for("MasterWaiting", timeouts.SERVER_BACK)
    assert ("later" in users(master), "later" in users(slave)) == (False, True)
    assert "later" in run(master, "onezone", "federation", "resume", "--yes")
    master.wait_until_reconciled()
    wait_until_shared(master, slave, "restored")
    assert "later" in users(master)


def rejoin(master: onezones.Zone, slave: onezones.Zone) -> None:
    run(master, "onezone", "federation", "expel", "east")
    wait_for(slave, "OutOfFederation")
    invite(master)
    wait_for(slave, "Member", "ID 100")
    wait_until_shared(master, slave, "rejoined")


def test_a_federation_survives_a_restore_an_expulsion_and_the_loss_of_its_master(
    policed: None, store: buckets.Store, namespace: str
) -> None:
    store.make_secrets(namespace)
    keys = {"one_auth": f"oneadmin:{secrets.token_hex(8)}", "one_key": secrets.token_hex(32)}
    buckets.make_secret(namespace, "onezone-auth", keys)
    archive = {"storage": store.storage("logs")}
    stored = {"archive": archive, "backup": {"storage": store.storage("backups")}}
    master = zone_of(namespace, "first", 1, federation={}, **stored, **COMMON)
    invite(master)
    joining = {"tokenSecretRef": {"name": "onezone-token"}}
    slave = zone_of(namespace, "east", 1, federation=joining, **COMMON)
    wait_until_role(slave, 100, "slave")
    restore(master, slave)
    rejoin(master, slave)

    wait_until_archived(master)
    followed = {"zoneName": "first", **archive}
    standby = zone_of(namespace, "second", 1, federation={}, standby=followed, **COMMON)
    wait_for(standby, "ZoneInactive")
    wait_until_shared(master, slave, "last")
    kube.wait_until("the standby has the user", lambda: "last" in users(standby), timeouts.STEP)
    before = users(slave)
    where = ("-n", namespace)
    kube.kubectl(
        *where, "delete", "onezone", "first", "--cascade=foreground", seconds=timeouts.STEP
    )
    patch = json.dumps({"spec": {"standby": {"promote": "Disaster"}}})
    kube.kubectl(*where, "patch", "onezone", "second", "--type=merge", "-p", patch)
    wait_for(standby, "Member", "master with the ID 0")
    wait_until_shared(standby, slave, "promoted")
    assert users(standby) == users(slave)
    assert set(users(slave)) == {*before, "promoted"}
    assert f"second.{namespace}.svc:2638" in run(slave, "onezone", "federation", "status", "--xml")
    wait_until_role(slave, 100, "slave")
