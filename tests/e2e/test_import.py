"""A zone starts from OpenNebula's database on a PVC, in S3 or in MariaDB, once that is approved."""

import base64
from pathlib import Path
from typing import Any

import pytest

from lab import mariadb
from lab.opennebula import Database
from lab.processes import free_ports
from tests.e2e import buckets, kube, onezones, policing, timeouts, trust
from tests.e2e.onezonebackups import CLAIM

pytestmark = timeouts.limit(900)

OLD = "onezone-old"


@pytest.fixture
def old(namespace: str) -> Database:
    """An OpenNebula with a user, a VM and an encrypted value; its files are in a Secret."""
    database = Database()
    database.user("alice", "secret")
    host = database.host("node", vm_mad="dummy", FENCE_PASSWORD=database.encrypt("hidden"))
    system = database.datastore("simulated", tm_mad="dummy", type="SYSTEM_DS")
    database.vm("web", host=host, datastore=system)
    files = {"one_key": f"{database.one_key}\n", "oned.conf": "PORT = 2633\n"}
    buckets.make_secret(namespace, OLD, files | {"password": "reader's"})
    return database


def declare(namespace: str, replicas: int, **source: Any) -> onezones.Zone:
    manifest = onezones.example("import")
    merged = manifest["spec"]["bootstrap"]["import"] | source
    manifest["spec"]["bootstrap"]["import"] = {key: it for key, it in merged.items() if it}
    return onezones.declare(namespace, manifest, replicas)


def wait_for(zone: onezones.Zone, reason: str) -> dict[str, Any]:
    """Wait until the operator waits for this; the status."""

    def status() -> dict[str, Any]:
        found: dict[str, Any] = zone.get().get("status", {})
        if found.get("plan", {}).get("waitingFor") != reason:
            raise kube.CommandFailed(f"{found.get('plan')} {found.get('import')}")
        return found

    found = kube.wait_until(f"it waits for {reason}", status, timeouts.BACKUP)
    kube.step(found["plan"]["message"])
    return found


def approve(zone: onezones.Zone) -> None:
    annotation = (
        f"onezone.dev/approve-import={wait_for(zone, 'ImportApproval')['import']['digest']}"
    )
    kube.kubectl("-n", zone.namespace, "annotate", "--overwrite", "onezone", zone.name, annotation)


def activated(zone: onezones.Zone) -> str:
    (found,) = [each for each in zone.get()["status"]["conditions"] if each["type"] == "Activated"]
    return str(found["status"])


def check_imported(zone: onezones.Zone, replicas: int) -> None:
    zone.wait_until_ready(replicas, timeouts.ZONE_READY * 2)
    assert (zone.get()["status"]["import"]["phase"], activated(zone)) == ("Imported", "False")
    with trust.proxy(zone.url()) as api:
        assert "<NAME>alice</NAME>" in str(api.one.user.info("alice:secret", -1))
        assert "<NAME>web</NAME>" in str(api.one.vm.info(zone.session(), 0))
        assert "hidden" in str(api.one.host.info(zone.session(), 0, True))


def put_on_volume(namespace: str, file: Path) -> None:
    """Copy a file into the PVC, through a pod that is gone afterwards."""
    image = kube.kubectl(
        "-n", kube.OPERATOR_NAMESPACE, "get", kube.OPERATOR_DEPLOYMENT,
        "-o", "jsonpath={.spec.template.spec.containers[0].image}",
    )  # fmt: skip
    policing.Visitor.make(namespace, "copy", image, {}, claim=OLD)
    kube.kubectl(
        "-n", namespace, "exec", "-i", "copy", "--", "sh", "-c", f"base64 -d >/claim/{file.name}",
        stdin=base64.b64encode(file.read_bytes()).decode(),
    )  # fmt: skip
    kube.kubectl("-n", namespace, "delete", "pod", "copy")


def test_from_a_volume(namespace: str, old: Database, tmp_path: Path) -> None:
    """A refusal, a corrected spec, the approval and the activation."""
    old.host("container-host", vm_mad="lxc")
    old.write_sqlite(tmp_path / "one.db")
    kube.apply(CLAIM | {"metadata": {"name": OLD}}, "-n", namespace)
    put_on_volume(namespace, tmp_path / "one.db")
    zone = declare(namespace, 3)
    assert "container-host" in str(wait_for(zone, "ImportRefused")["import"]["findings"])

    zone.patch(bootstrap={"import": {"keepUnsupported": True}})
    assert {"kind": "VM", "count": 1} in wait_for(zone, "ImportApproval")["import"]["objects"]
    assert zone.pods() == []
    approve(zone)
    check_imported(zone, 3)

    kube.kubectl("-n", namespace, "exec", zone.follower(), "--", "onezone", "activate", 0)
    kube.wait_until("it is activated", lambda: activated(zone) == "True", timeouts.STEP)


def test_from_a_dump_in_s3(nodes: None, namespace: str, old: Database, tmp_path: Path) -> None:
    with buckets.running(tmp_path) as store:
        store.make_secrets(namespace)
        old.write_dump(store.file(f"s3://{buckets.BUCKET}/one.sql"))
        zone = declare(namespace, 1, storage=store.storage(""), file="one.sql")
        approve(zone)
        check_imported(zone, 1)


def test_from_a_server_that_changes(nodes: None, namespace: str, old: Database) -> None:
    """What changed after the dry run is not imported before another one is approved."""
    address, (port,) = buckets.gateway(), free_ports(1)
    listening = ("--skip-networking=0", f"--bind-address={address}", f"--port={port}")
    with mariadb.in_memory(*listening) as server:
        old.write_mysql(server, "opennebula")
        server.run("CREATE USER reader IDENTIFIED BY 'reader''s'")
        server.run("GRANT SELECT ON opennebula.* TO reader")
        mysql = {
            "host": address,
            "port": port,
            "user": "reader",
            "insecure": True,
            "passwordSecretRef": {"name": OLD},
        }
        zone = declare(namespace, 1, storage=None, file=None, mysql=mysql)
        job = wait_for(zone, "ImportApproval")["import"]["job"]
        server.run(
            "UPDATE pool_control SET last_oid = 50 WHERE tablename = 'vm_pool'", "opennebula"
        )
        approve(zone)
        assert "has changed" in wait_for(zone, "ImportFailed")["plan"]["message"]

        kube.kubectl("-n", namespace, "delete", "job", job)
        approve(zone)
        check_imported(zone, 1)
