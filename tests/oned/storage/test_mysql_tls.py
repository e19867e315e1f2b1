"""Beyond loopback, the copy and the import use a real MariaDB only with verified TLS."""

from contextlib import closing
from dataclasses import replace

import pytest

from lab import mariadb
from lab.processes import free_ports, wait_until
from oned.base import addresses
from oned.base.errors import StorageError
from oned.config import parse_config
from oned.importing.sources import mysql_server
from oned.importing.staging import SourceError
from oned.model.tables.entry import Change
from oned.raft.types import Configuration, Member, ServerId
from oned.server.probes.mysql import MySQLCopy
from oned.storage import backends
from oned.storage.mirror_trouble import Message, Trouble
from oned.storage.store import Store
from onezone_operator.kube.authority import create_authority, issue_api_certificate

pytestmark = pytest.mark.integration


def serve(*options):
    """Yield the port of a MariaDB that has the user ``writer`` and the schema ``one``."""
    (port,) = free_ports(1)
    listening = ("--skip-networking=0", "--skip-name-resolve", "--bind-address=127.0.0.1")
    with mariadb.in_memory(*listening, f"--port={port}", *options) as server:
        server.run("CREATE USER writer IDENTIFIED BY 'pw'; GRANT ALL ON *.* TO writer")
        server.run("CREATE DATABASE one")
        yield port


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    folder = tmp_path_factory.mktemp("tls")
    for name, pem in issue_api_certificate(create_authority("uuid"), hosts=("127.0.0.1",)).items():
        (folder / name).write_bytes(pem)
    return folder


@pytest.fixture(scope="module")
def plain():
    yield from serve()


@pytest.fixture(scope="module")
def secured(files):
    yield from serve(f"--ssl-cert={files}/tls.crt", f"--ssl-key={files}/tls.key")


@pytest.fixture
def remote(monkeypatch):
    """Treat 127.0.0.1 as another machine."""
    monkeypatch.setattr(addresses, "is_loopback", lambda _host: False)


def settings(port, more=""):
    items = f"BACKEND=mysql, SERVER=127.0.0.1, PORT={port}, USER=writer, PASSWD=pw, DB_NAME=one"
    return parse_config(f"DB = [{items}{more}]").database


def trouble(database):
    try:
        backends.check(database)
    except StorageError as error:
        return Message.of(error).trouble
    return None


def test_loopback_needs_no_tls(plain, secured):
    assert trouble(settings(plain)) is trouble(settings(secured)) is None


@pytest.mark.usefixtures("remote")
def test_clear_text_must_be_asked_for(plain, files):
    assert trouble(settings(plain)) is Trouble.NO_TLS
    assert trouble(settings(plain, ", INSECURE=YES")) is None
    assert trouble(settings(plain, f', INSECURE=YES, CA_FILE="{files}/ca.crt"')) is Trouble.NO_TLS


@pytest.mark.usefixtures("remote")
def test_the_certificate_needs_a_ca_of_the_system_or_a_named_one(secured, files, monkeypatch):
    assert trouble(settings(secured)) is Trouble.TLS
    assert trouble(settings(secured, f', CA_FILE="{files}/ca.crt"')) is None
    monkeypatch.setenv("SSL_CERT_FILE", str(files / "ca.crt"))
    assert trouble(settings(secured)) is None
    assert trouble(replace(settings(secured), server="localhost")) is Trouble.TLS


def test_an_upgraded_server_starts_without_its_copy_and_names_the_setting(plain, tmp_path, request):
    def start():
        database = replace(settings(plain), schema="upgraded")
        mirror = backends.build_mirror(database, "a", solo=True, creates_zone=True)
        assert mirror.check_start(tmp_path / "one.db") is None
        return closing(Store(tmp_path / "one.db", mirror))

    with start() as store:
        members = Configuration((Member(ServerId(0), "a", "", "", store.state.disk, voter=True),))
        store.bootstrap(Change(), zone_uuid="z", server_id=ServerId(0), configuration=members)
    request.getfixturevalue("remote")
    with start() as store:
        wait_until(lambda: not store.mirror.flush(30) and store.mirror.trouble(), "the refusal")
        (finding,) = MySQLCopy(store.mirror).judge({})
    assert "MySQL offers no TLS" in str(finding)
    assert "INSECURE = YES" in str(finding)


@pytest.mark.usefixtures("remote")
def test_the_import_follows_the_same_rules(plain, secured, files):
    def source(port, query=""):
        return mysql_server.Server.parse(f"mysql://writer@127.0.0.1:{port}/one{query}", "pw")

    for refused, remedy in (
        (source(plain), r"\?insecure=yes"),
        (mysql_server.Server.of(settings(plain), "pw"), r"\?insecure=yes"),
        (source(secured), r"certificate verify failed.*\?ca=FILE"),
    ):
        with pytest.raises(SourceError, match=remedy):
            mysql_server.read(refused, None)
    for accepted in (source(plain, "?insecure=yes"), source(secured, f"?ca={files}/ca.crt")):
        with closing(accepted.connect()) as connection:
            assert connection.open
    with pytest.raises(SourceError, match="give mysql://"):
        source(plain, "?insecure=no")
