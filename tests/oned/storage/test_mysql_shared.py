"""Servers that share one MariaDB and one oned.conf, as the pods of a OneZone do."""

from contextlib import ExitStack, closing

import pytest

from lab import mariadb
from lab.processes import wait_until
from oned.config.environment import load_environment
from oned.config.settings import Config, DatabaseSettings, FederationSettings
from oned.model.tables.entry import Change
from oned.raft.types import Configuration, Member, ServerId
from oned.server import mysql_copy
from oned.storage import mysql
from oned.storage.backends import SCHEMA_NAME_MAX, shared_schema_name
from oned.storage.mirror_trouble import Trouble
from oned.storage.store import Store

pytestmark = pytest.mark.integration

SCHEMA = "one_team_zone-0"


@pytest.fixture(scope="module")
def server():
    with mariadb.in_memory() as running:
        yield running


@pytest.fixture
def start(server, tmp_path):
    """Return a function that starts zone-0 on a volume, and creates a zone if that is empty."""
    server.run(f"DROP DATABASE IF EXISTS `{SCHEMA}`")
    (tmp_path / "password").write_text(f"{mariadb.PASSWORD}\n")

    def start_server(volume, *, namespace="team", zone="first", socket=server.socket):
        settings = DatabaseSettings(
            "mysql",
            server=str(socket),
            schema="one",
            password_file=tmp_path / "password",
            is_shared=True,
        )
        config = Config(database=settings, federation=FederationSettings(server_id="AUTO"))
        variables = dict.fromkeys(("ONED_SERVER_NAME", "ONED_BOOTSTRAP"), "zone-0")
        variables |= {"ONED_NAMESPACE": namespace, "ONED_VAR": str(tmp_path / volume)}
        mirror = mysql_copy.build(config, load_environment(config, variables))
        store = stack.enter_context(closing(Store(tmp_path / volume / "one.db", mirror)))
        if not store.state.initialised:
            member = Member(ServerId(0), "zone-0", "", "", store.state.disk, voter=True)
            store.bootstrap(
                Change(),
                zone_uuid=zone,
                server_id=ServerId(0),
                configuration=Configuration((member,)),
            )
        return store

    with ExitStack() as stack:
        yield start_server


def owner(server, schema=SCHEMA):
    return server.run("SELECT disk FROM replica", schema).strip()


def copied(store):
    wait_until(lambda: store.mirror.flush(30), "copied")
    return store


def wait_for_trouble(store, trouble):
    wait_until(
        lambda: not store.mirror.flush(30) and store.mirror.trouble() is trouble, trouble.name
    )


def test_names_fit_and_differ():
    places = [("a-b", "c-0"), ("a", "b-c-0"), ("n" * 63, "zone-0"), ("n" * 63, "zone-1")]
    names = {shared_schema_name("one", *place) for place in places}
    assert (len(names), max(map(len, names))) == (len(places), SCHEMA_NAME_MAX)


def test_a_volume_in_another_namespace_gets_another_schema(server, start):
    copied(start("volume")).close()
    before = server.dump(SCHEMA, "--skip-comments")
    copy = copied(start("volume", namespace="drill"))
    assert owner(server, "one_drill_zone-0") == copy.state.disk
    assert server.dump(SCHEMA, "--skip-comments") == before


def test_a_zone_is_created_without_mysql(start, tmp_path):
    wait_for_trouble(start("volume", socket=tmp_path / "absent"), Trouble.DOWN)


def test_the_password_may_come_late_and_change(start, tmp_path):
    (tmp_path / "password").unlink()
    store = start("volume")
    wait_for_trouble(store, Trouble.FILES)
    (tmp_path / "password").write_text("wrong")
    wait_for_trouble(store, Trouble.LOGIN)
    (tmp_path / "password").write_bytes(f"{mariadb.PASSWORD}\r\n".encode("utf-8-sig"))
    copied(store)


@pytest.mark.parametrize("is_dump", [False, True])
def test_a_new_zone_neither_loads_nor_overwrites_an_earlier_one(server, start, is_dump):
    copied(start("old")).close()
    earlier = owner(server)
    if is_dump:
        server.run("UPDATE replica SET made = 'elsewhere'", SCHEMA)
    store = start("new", zone="second")
    wait_for_trouble(store, Trouble.FOREIGN)
    assert (store.state.zone_uuid, owner(server)) == ("second", earlier)
    server.run(f"DROP DATABASE `{SCHEMA}`")
    assert copied(store).state.disk == owner(server)


def test_a_replacement_takes_the_schema_only_from_a_silent_session(server, start, monkeypatch):
    old = copied(start("old"))
    old.close()
    settings = DatabaseSettings(
        "mysql", server=str(server.socket), password=mariadb.PASSWORD, schema=SCHEMA
    )
    with closing(mysql.MySQL(settings)) as left_behind:
        left_behind.connect()
        left_behind.claim("zone-0", old.state.disk)
        with closing(start("old")) as clone:
            wait_for_trouble(clone, Trouble.FOREIGN)
        replacement = start("new")
        wait_for_trouble(replacement, Trouble.FOREIGN)
        monkeypatch.setattr(mysql, "IDLE_SECONDS", 1)
        assert copied(replacement).state.disk == owner(server)
