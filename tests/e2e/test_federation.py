"""Two OneZones federate behind their NetworkPolicies, and stay federated across a failover."""

from tests.e2e import kube, onezones, timeouts
from tests.e2e.federated import run, wait_until_role, wait_until_shared

pytestmark = timeouts.limit(900)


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
