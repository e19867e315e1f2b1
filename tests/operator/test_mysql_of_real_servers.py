"""Real servers run with the operator's DB setting, against one MariaDB with TLS."""

import re
from dataclasses import replace

import pytest

from lab import mariadb
from lab.processes import BenchmarkError, free_ports
from oned.base.errors import StorageError
from oned.config import parse_config
from oned.storage import backends
from oned.storage.mirror_trouble import Message, Trouble
from onezone_operator.kube.authority import create_authority, issue_api_certificate
from onezone_operator.resources.configuration import build_oned_conf
from onezone_operator.resources.mysql import DIRECTORY
from tests.oned.processes.mixed_zone import PRESENT, MixedZone
from tests.operator.support.facts import build_zone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]


@pytest.fixture
def database(tmp_path):
    """Yield the MariaDB, and the operator's line of oned.conf with its files in ``tmp_path``."""
    for name, pem in issue_api_certificate(create_authority("uuid"), hosts=("127.0.0.1",)).items():
        (tmp_path / name).write_bytes(pem)
    (tmp_path / "password").write_text("first")
    (port,) = free_ports(1)
    secrets = dict.fromkeys(("passwordSecretRef", "caSecretRef"), {"name": "onezone-mysql"})  # noqa: RUF024
    mysql = {"host": "127.0.0.1", "port": port, "user": "writer", **secrets}
    oned_conf = build_oned_conf(build_zone(database={"backend": "mysql", "mysql": mysql}))
    with mariadb.in_memory(
        *("--skip-networking=0", "--skip-name-resolve", "--bind-address=127.0.0.1"),
        *(f"--port={port}", f"--ssl-cert={tmp_path}/tls.crt", f"--ssl-key={tmp_path}/tls.key"),
    ) as server:
        server.run("CREATE USER writer IDENTIFIED BY 'first' REQUIRE SSL")
        server.run(r"GRANT ALL ON `one\_%`.* TO writer")
        yield server, re.search(r"(?m)^DB = .*\n", oned_conf)[0].replace(DIRECTORY, str(tmp_path))


def test_the_certificate_must_be_trusted_and_for_the_host(database, tmp_path):
    settings = replace(parse_config(database[1]).database, schema="one_check")
    backends.check(settings)
    other = issue_api_certificate(create_authority("other"), hosts=("127.0.0.1",))
    (tmp_path / "other.crt").write_bytes(other["ca.crt"])
    for change in ({"server": "localhost"}, {"ca_file": tmp_path / "other.crt"}):
        with pytest.raises(StorageError) as raised:
            backends.check(replace(settings, **change))
        assert Message.of(raised.value).trouble is Trouble.TLS


def test_each_schema_follows_the_zone(database, tmp_path):
    server, setting = database
    zone, documents = MixedZone(tmp_path / "zone", 3), []

    def write():
        documents.append(str(zone.client(zone.leader()).document.allocate("NAME=row", 7)))

    def is_copied():
        select = "SELECT oid FROM document_pool ORDER BY oid"
        try:
            return all(server.run(select, f"one_{name}").split() == documents for name in names)
        except BenchmarkError:  # The schema does not exist yet.
            return False

    try:
        zone.start_missing(PRESENT)
        names = [member["name"] for member in zone.listed()]
        write()
        for name in names:
            path = zone.directory / name / "oned.conf"
            path.write_text(setting + re.sub(r"(?ms)^DB *=.*?]", "", path.read_text()))
            zone.replace(name, PRESENT)
        zone.until(is_copied, "a running zone is copied")

        server.run("ALTER USER writer IDENTIFIED BY 'second'")
        (tmp_path / "password").write_text("second")
        server.stop()
        zone.kill(lost := zone.leader())
        write()
        for path in (zone.directory / lost["name"]).rglob("one.db*"):
            path.unlink()
        zone.start_missing(PRESENT)
        server.start()
        write()
        zone.until(is_copied, "the copies outlive an outage, a new password and a lost volume")
    finally:
        zone.down()
