"""Deleting a OneZone ends, and leaves what the policy keeps, no more and no less."""

import pytest

from tests.e2e import https, kube, onezones, timeouts
from tests.e2e.writer import Writer

pytestmark = timeouts.limit(480)

KINDS = (
    "statefulsets", "pods", "services", "endpointslices", "configmaps", "secrets",
    "serviceaccounts", "roles", "rolebindings", "persistentvolumeclaims", "poddisruptionbudgets",
    "leases",
)  # fmt: skip


def leftovers(namespace: str, zone: str) -> set[str]:
    """Everything in the namespace that bears the zone's name, except what its backups need."""
    listed = kube.kubectl("-n", namespace, "get", ",".join(KINDS), "-o", "name").split()
    listed = [item for item in listed if "-take-" not in item]
    backups = {f"persistentvolumeclaim/onezone-{zone}-backups", f"secret/onezone-{zone}-sealing"}
    return {item for item in listed if zone in item.partition("/")[2]} - backups


@pytest.mark.parametrize("policy", ["Retain", "Delete"])
def test_nothing_is_left_but_what_the_policy_keeps(namespace: str, policy: str) -> None:
    """With Retain a OneZone of the same name finds the data of the one that was deleted."""
    manifest = onezones.example("one-server")
    manifest["spec"]["storage"]["persistentVolumeClaimRetentionPolicy"] = {"whenDeleted": policy}
    zone = onezones.make(namespace, manifest, 1)
    authority = https.secret(zone, f"{zone.name}-ca")
    with Writer(zone) as writer:
        writer.wait_for_writes(10, timeouts.FAILOVER)
    kube.kubectl(
        "-n", namespace, "delete", "onezone", zone.name, f"--timeout={timeouts.DELETED}s",
        seconds=timeouts.DELETED + 10,
    )  # fmt: skip

    def is_clean() -> bool:
        left = leftovers(namespace, zone.name)
        kinds = {item.partition("/")[0] for item in left}
        if policy == "Delete":
            return not left
        return kinds <= {"persistentvolumeclaim", "secret"} and "persistentvolumeclaim" in kinds

    kube.wait_until(f"only what {policy} says is left", is_clean, timeouts.DELETED)
    kube.step(f"  left: {sorted(leftovers(namespace, zone.name))}")
    if policy == "Retain":
        again = onezones.make(namespace, manifest, 1)
        assert https.secret(again, f"{again.name}-ca") == authority
        assert writer.acknowledged.items() <= again.documents(f"{again.name}-0").items()
