"""Each recipe of the manual's page on Velero, run as written, brings back the zone's database."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.e2e import conftest, https, kube, onezones, timeouts, velero
from tests.e2e.writer import Writer

pytestmark = [timeouts.limit(1200), pytest.mark.alone]

PAGE = (kube.ROOT / "docs/how-to/velero-and-volume-snapshots.md").read_text()
RECIPES = dict(re.findall(r"(?s)<!-- ([^\n]*) -->\n```sh\n(.*?)```", PAGE))
ZONE, COPY = onezones.Zone("front", "zone"), onezones.Zone("drill", "zone")
MANIFEST = {
    "apiVersion": "onezone.dev/v1alpha1",
    "kind": "OneZone",
    "metadata": {"name": "zone"},
    "spec": {},
}


@dataclass(frozen=True)
class Saved:
    """The zone's documents, by ID, from ``before`` and ``after`` its backup, and its keys."""

    before: dict[int, str]
    after: dict[int, str]
    keys: dict[str, bytes]

    def check(self, zone: onezones.Zone) -> None:
        """Check that every server has the backup's documents, and the zone its keys."""
        zone.wait_until_ready(3, timeouts.SERVER_BACK)
        for server in zone.pods():
            found = zone.documents(server)
            assert self.before.items() <= found.items()
            assert not set(self.after.values()) & set(found.values())
        assert keys(zone) == self.keys


def keys(zone: onezones.Zone) -> dict[str, bytes]:
    return {
        **https.secret(zone, "zone-auth"),
        **https.secret(zone, "zone-ssh"),
        "one_key": https.secret(zone, "zone-peers")["one_key"],
        "ca.crt": https.secret(zone, "zone-tls")["ca.crt"],
    }


def write(zone: onezones.Zone) -> dict[int, str]:
    """Write through the zone's node port, and return the acknowledged documents."""
    with Writer(zone) as writer:
        writer.wait_for_writes(20, timeouts.FAILOVER)
    writer.assert_nothing_lost()
    return writer.acknowledged


def service_type(zone: onezones.Zone) -> str:
    return str(kube.kubectl_json("-n", zone.namespace, "get", "service", "zone")["spec"]["type"])


@pytest.fixture
def tool(nodes: None, tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[velero.Velero]:
    """Run Velero beside a zone in the manual's namespace."""
    namespaces = (ZONE.namespace, COPY.namespace)
    onezones.declare(kube.make_namespace(ZONE.namespace), MANIFEST, 3)
    with velero.running(tmp_path) as running:
        try:
            ZONE.wait_until_ready(3)
            ZONE.wait_until_reconciled()
            kube.wait_until(
                "the zone has its own backup",
                lambda: https.condition(ZONE, "BackupReady")["reason"] == "Fresh",
                timeouts.BACKUP,
            )
            yield running
        finally:
            for name in namespaces if request.node.stash.get(conftest.FAILED, False) else ():
                conftest.save_evidence(name, f"{request.node.name}-{name}")
            delete = ("delete", "namespace", *namespaces, "--ignore-not-found")
            kube.kubectl(*delete, seconds=timeouts.DELETED)


@pytest.fixture
def saved(tool: velero.Velero) -> Saved:
    """Take the manual's backup while a client writes."""
    with Writer(ZONE) as writer:
        writer.wait_for_writes(20, timeouts.FAILOVER)
        before = dict(writer.acknowledged)
        tool.run(RECIPES["backs up"])
    (backup,) = tool.objects("backups")
    claims = kube.kubectl_json("-n", ZONE.namespace, "get", "pvc")["items"]
    assert backup["status"]["volumeSnapshotsCompleted"] == len(claims) == 4
    ZONE.wait_until_ready(3)
    return Saved(before, write(ZONE), keys(ZONE))


def test_the_zone_goes_back_in_time(tool: velero.Velero, saved: Saved) -> None:
    tool.run(RECIPES["goes back in time"])
    saved.check(ZONE)
    assert ZONE.server_status(ZONE.leader())["last_revert"]
    write(ZONE)


def test_a_copy_is_inspected_and_takes_over(tool: velero.Velero, saved: Saved) -> None:
    assert "oneadmin" in tool.run(RECIPES["opens a copy"])
    saved.check(COPY)
    assert https.condition(COPY, "Activated")["status"] == "False"
    assert service_type(COPY) == "ClusterIP"
    write(ZONE)

    tool.run(RECIPES["takes over"])
    kube.wait_until(
        "the copy has a node port", lambda: service_type(COPY) == "NodePort", timeouts.STEP
    )
    saved.check(COPY)
    write(COPY)


def test_a_copy_of_every_object_leaves_the_original_alone(
    tool: velero.Velero, saved: Saved
) -> None:
    everything, count = re.subn(r"--include-resources \S+", "", RECIPES["opens a copy"])
    assert count == 1
    term = ZONE.route().term
    with Writer(ZONE) as writer:
        tool.run(everything)
        saved.check(COPY)
    writer.assert_nothing_lost()
    assert ZONE.route().term == term
    assert service_type(COPY) == "ClusterIP"
    assert not set(COPY.route().addresses) & set(ZONE.route().addresses)


def test_a_file_system_backup_of_a_hibernated_zone_is_empty_and_stalls(tool: velero.Velero) -> None:
    ZONE.patch(hibernated=True)
    kube.wait_until("the servers have stopped", lambda: not ZONE.pods(), timeouts.STEP)
    tool.run("""
        velero backup create files --include-namespaces front --default-volumes-to-fs-backup \\
          --snapshot-volumes=false --wait
        kubectl delete namespace front
        velero restore create --from-backup files --wait
    """)
    assert not tool.objects("podvolumebackups")
    ZONE.patch(hibernated=False)
    kube.wait_until(
        "the zone reports its loss",
        lambda: (
            ZONE.get().get("status") and https.condition(ZONE, "Stalled")["reason"] == "DataLost"
        ),
        timeouts.ZONE_READY,
    )
    assert https.condition(ZONE, "Ready")["status"] == "False"
