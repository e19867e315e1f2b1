"""OpenNebula's services find good credentials on every server, and what somebody chose is kept."""

import os
import sqlite3

import pytest
import structlog

from oned.model.accounts.users import User
from oned.model.tables.entry import decode, encode
from oned.server import service_files
from oned.storage import tables
from oned.storage.bootstrap import bootstrap_change


class Tables:
    def __init__(self):
        self.connection = sqlite3.connect(":memory:")
        for statement in tables.CREATE:
            self.connection.execute(statement)

    def run(self, *statements):
        for statement in statements:
            self.connection.execute(statement.sql, statement.parameters)

    def rows(self, sql, parameters=()):
        return self.connection.execute(sql, parameters).fetchall()


@pytest.fixture
def zone():
    made = Tables()
    change = bootstrap_change(
        oneadmin=("oneadmin", "secret"),
        serveradmin_password="right",
        zone_endpoint="http://localhost:2633/RPC2",
        server=None,
        now=1_700_000_000,
    )
    made.run(*decode(encode(change)).statements)
    yield made
    made.connection.close()


def written(var):
    return {path.name: path.read_text() for path in (var / ".one").iterdir()}


def test_servers_of_a_zone_write_the_same_files(zone, tmp_path):
    for var in (tmp_path / "a", tmp_path / "b"):
        service_files.provide(var, zone)
    found = written(tmp_path / "a")
    assert found == written(tmp_path / "b")
    key = found.pop("fireedge_key")
    assert len(key) == 32
    assert key.isalnum()
    assert found == {f"{name}_auth": "serveradmin:right\n" for name in service_files.SERVICES}
    (forecasts,) = (tmp_path / "a" / "remotes" / "etc" / "im").glob("*-probes.d/forecast.conf")
    assert "enabled: false" in forecasts.read_text()


def test_a_read_only_parent_of_mounted_hooks_is_left_alone(zone, tmp_path, monkeypatch):
    remotes = tmp_path / "remotes"
    (remotes / "hooks").mkdir(parents=True)
    monkeypatch.setattr(os, "access", lambda path, _: path != remotes)  # root may write anywhere
    with structlog.testing.capture_logs() as logs:
        service_files.provide(tmp_path, zone)
    assert "sunstone_auth" in written(tmp_path)
    assert not (remotes / "etc").exists()
    assert not [line for line in logs if line["log_level"] == "warning"]


def test_what_works_or_was_chosen_is_kept(zone, tmp_path):
    folder = tmp_path / ".one"
    folder.mkdir()
    kept = {
        "sunstone_auth": "serveradmin:right",
        "oneflow_auth": "somebody:else",
        "fireedge_key": "K" * 32,
    }
    for name, text in kept.items():
        (folder / name).write_text(text)
    (tmp_path / "remotes" / "etc" / "im" / "lxc-probes.d").mkdir(parents=True)
    service_files.provide(tmp_path, zone)
    assert written(tmp_path).items() > kept.items()
    assert not [*tmp_path.rglob("forecast.conf")]


@pytest.mark.parametrize("text", ["serveradmin:of another zone\n", "", "\n"])
def test_credentials_that_open_nothing_are_replaced(zone, tmp_path, text):
    path = tmp_path / ".one" / "sunstone_auth"
    path.parent.mkdir()
    path.write_text(text)
    service_files.provide(tmp_path, zone)
    assert path.read_text() == "serveradmin:right\n"


def test_after_somebody_has_set_another_password_nothing_is_written(zone, tmp_path):
    user = User.load(zone, 1)
    user.password = "f" * 64
    zone.run(user.update())
    service_files.provide(tmp_path, zone)
    assert not (tmp_path / ".one").exists()


def test_a_server_that_runs_as_root_gives_them_to_whom_the_folder_belongs(zone, tmp_path):
    try:
        os.chown(tmp_path, 1, 1)
    except OSError:
        pytest.skip("only root can give files away")
    service_files.provide(tmp_path, zone)
    assert {path.stat().st_uid for path in (tmp_path, *tmp_path.rglob("*"))} == {1}


def test_a_disk_that_refuses_stops_nobody(zone, tmp_path):
    tmp_path.joinpath("remotes").write_text("no folder")
    service_files.provide(tmp_path, zone)
