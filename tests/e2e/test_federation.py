"""Two OneZones federate behind their NetworkPolicies, and stay federated across a failover."""

from __future__ import annotations

import contextlib

from tests.e2e import kube, onezones, timeouts

pytestmark = timeouts.limit(900)


def run(zone: onezones.Zone, *command: str) -> str:
    return kube.kubectl(
        "-n", zone.namespace, "exec", zone.leader(), "-c", "oned", "--", *command,
        seconds=timeouts.CALL,
    ).strip()  # fmt: skip


def wait_until_role(zone: onezones.Zone, zone_id: int, role: str) -> None:
    wanted = {"zoneID": zone_id, "role": role, "lag": 0, "silenceSeconds": 0}
    kube.wait_until(
        f"{zone.name} is a {role}",
        lambda: zone.get()["status"].get("federation") == wanted,
        timeouts.SERVER_BACK,
    )


def wait_until_shared(master: onezones.Zone, slave: onezones.Zone, user: str) -> None:
    """Create a user through the slave, as soon as that reaches its master."""

    def has_user(zone: onezones.Zone) -> bool:
        return user in run(zone, "oneuser", "list", "--list", "NAME", "--no-header").split()

    def is_shared() -> bool:
        with contextlib.suppress(kube.CommandFailed):
            run(slave, "oneuser", "create", user, "secret")
        return has_user(master) and has_user(slave)

    kube.wait_until(f"both zones have {user}", is_shared, timeouts.SERVER_BACK)


def test_two_zones_federate_behind_their_policies(policed: None, namespace: str) -> None:
    manifest = onezones.example("three-servers")
    manifest["spec"] |= {"federation": {}, "networkPolicy": {"enabled": True}}
    master = onezones.make(namespace, manifest, 3)
    token = run(master, "onezone", "federation", "invite", "east")
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "onezone-federation"},
        "stringData": {"token": token, "one_auth": master.session()},
    }
    kube.apply(secret, "-n", namespace)
    slave = onezones.make(namespace, onezones.example("federation-slave"), 1)
    wait_until_role(master, 0, "master")
    wait_until_role(slave, 100, "slave")
    wait_until_shared(master, slave, "before")

    kube.kubectl("-n", namespace, "delete", "pod", master.leader(), seconds=timeouts.STEP)
    slave.patch(replicas=3)  # The operator has to call the slave by its own ID.
    master.wait_until_ready(3)
    slave.wait_until_ready(3)
    wait_until_shared(master, slave, "after")
