"""Each server of a OneZone keeps the zone's rows in a schema of a real MariaDB."""

from typing import Any

from lab import mariadb
from lab.processes import BenchmarkError, free_ports
from tests.e2e import buckets, kube, onezones, timeouts, trust

pytestmark = timeouts.limit(900)

SECRET = "onezone-mysql"


def write_and_compare(zone: onezones.Zone, server: mariadb.MariaDB, replicas: int) -> None:
    """Add a document. Wait until all schemas are equal, and have the leader's documents."""
    zone.wait_until_ready(replicas, timeouts.ZONE_READY * 2)

    def write() -> Any:
        try:
            with trust.proxy(zone.url()) as api:
                answer: Any = api.one.document.allocate(
                    zone.session(), "NAME=row", onezones.DOCUMENT_TYPE
                )
        except OSError as error:
            raise kube.CommandFailed(str(error)) from error
        return answer if answer[0] else None

    oid = kube.wait_until("a document is written", write, timeouts.STEP)[1]
    documents = zone.documents(zone.leader())
    assert oid in documents
    schemas = [f"one_{zone.namespace}_{zone.name}-{ordinal}" for ordinal in range(replicas)]

    def is_copied() -> bool:
        try:
            copies = [server.run("SELECT oid FROM document_pool", schema) for schema in schemas]
        except BenchmarkError as error:
            raise kube.CommandFailed(str(error)) from error
        if any(set(map(int, oids.split())) != documents.keys() for oids in copies):
            return False
        first, *others = map(server.tables, schemas)
        return all(tables == first for tables in others)

    kube.wait_until(f"{replicas} schemas have the zone's rows", is_copied, timeouts.STEP)


def test_each_schema_has_the_rows_after_scaling_and_a_failover(nodes: None, namespace: str) -> None:
    address, (port,) = buckets.gateway(), free_ports(1)
    listening = ("--skip-networking=0", f"--bind-address={address}", f"--port={port}")
    with mariadb.in_memory(*listening, "--skip-name-resolve") as server:
        server.run("CREATE USER writer IDENTIFIED BY 'writer''s'")
        server.run(rf"GRANT ALL ON `one\_{namespace}\_%`.* TO writer")
        buckets.make_secret(namespace, SECRET, {"password": "writer's"})
        mysql = {"host": address, "port": port, "user": "writer", "insecure": True}
        manifest = onezones.example("three-servers")
        manifest["spec"] |= {
            "database": {
                "backend": "mysql",
                "mysql": mysql | {"passwordSecretRef": {"name": SECRET}},
            },
            "networkPolicy": {"enabled": True},
        }
        zone = onezones.declare(namespace, manifest, 3)
        write_and_compare(zone, server, 3)

        zone.patch(replicas=5)
        write_and_compare(zone, server, 5)

        term = zone.route().term
        kube.kill_process_of_pod(namespace, zone.leader())
        kube.wait_until("another term begins", lambda: zone.route().term > term, timeouts.STEP)
        write_and_compare(zone, server, 5)
