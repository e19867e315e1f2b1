"""``onedb import``: what it writes, what it leaves alone, and its exit codes."""

import json
from contextlib import closing

import pytest

from oned.cli.command import exit_code
from oned.cli.server.onedb import onedb
from oned.model.accounts.users import User
from oned.resources.vms.model import Vm
from oned.storage.sealed import envelope
from oned.storage.store import Store


@pytest.fixture
def run(cloud, tmp_path, monkeypatch):
    """Run onedb in a directory with old.db and one_key, as a server whose files are in new/."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ONE_LOCATION", str(tmp_path / "new"))
    monkeypatch.setenv("ONE_AUTH", str(tmp_path / "new/var/.one/one_auth"))
    (tmp_path / "new/etc").mkdir(parents=True)
    (tmp_path / "new/etc/oned.conf").touch()
    (tmp_path / "scratch").mkdir()
    (tmp_path / "one_key").write_text(f"{cloud.one_key}\r\n")
    cloud.write_sqlite(tmp_path / "old.db")
    common = " --one-key one_key --scratch scratch"
    return lambda line: exit_code(onedb, "onedb", (line + common * ("import" in line)).split())


def files(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def test_an_import_makes_the_database_and_installs_the_key(run, cloud, tmp_path, capsys):
    source = (tmp_path / "old.db").read_bytes()
    assert run("import old.db") == 0
    assert "onezone activate" in capsys.readouterr().out
    with closing(Store(tmp_path / "new/var/one.db")) as store:
        assert Vm.load(store, 0).name == "web"
        assert User.load(store, 0).password == cloud.objects["USER"][0]["PASSWORD"]
    key = tmp_path / "new/var/.one/one_key"
    assert (key.read_text(), key.stat().st_mode & 0o777) == (f"{cloud.one_key}\n", 0o600)
    assert (tmp_path / "old.db").read_bytes() == source
    assert not any((tmp_path / "scratch").iterdir())


def test_without_the_old_key_the_zone_gets_a_new_one(run, tmp_path):
    assert exit_code(onedb, "onedb", ["import", "old.db", "--scratch", "scratch"]) == 0
    assert len((tmp_path / "new/var/.one/one_key").read_text().strip()) == 64


def test_a_dry_run_changes_nothing_and_its_digest_approves_one_result(run, cloud, tmp_path, capsys):
    before = files(tmp_path)
    assert run("import old.db --dry-run --json") == 0
    digest = json.loads(capsys.readouterr().out)["digest"]
    assert files(tmp_path) == before

    cloud.user("newcomer", "x")
    cloud.write_sqlite(tmp_path / "later.db")
    assert run(f"import later.db --approve {digest} --to zone.bck --short-report short") == 1
    assert json.loads((tmp_path / "short").read_text())["status"] == "changed"
    assert not (tmp_path / "zone.bck").exists()

    assert run(f"import old.db --approve {digest} --to zone.bck --report whole") == 0
    assert json.loads((tmp_path / "whole").read_text())["status"] == "imported"
    assert not (tmp_path / "new/var").exists()


@pytest.mark.parametrize("option", ["", "--recovery-key one_key"])
def test_a_backup_of_an_import_opens_only_with_the_old_key(run, tmp_path, capsys, option):
    assert run("import old.db --to zone.bck") == 0
    assert envelope.is_sealed(tmp_path / "zone.bck")
    assert run("restore zone.bck --first-server") != 0
    assert "zone.bck is sealed" in capsys.readouterr().err
    if not option:
        (tmp_path / "new/var/.one").mkdir(parents=True)
        (tmp_path / "one_key").rename(tmp_path / "new/var/.one/one_key")
    assert run(f"restore zone.bck --first-server {option}") == 0
    with closing(Store(tmp_path / "new/var/one.db")) as store:
        assert Vm.load(store, 0).name == "web"


@pytest.mark.usefixtures("run")
def test_a_plain_backup_must_be_asked_for(tmp_path, capsys):
    words = ["import", "old.db", "--scratch", "scratch", "--to", "zone.bck"]
    assert exit_code(onedb, "onedb", words) != 0
    assert "--to needs --one-key" in capsys.readouterr().err
    assert not (tmp_path / "zone.bck").exists()
    assert exit_code(onedb, "onedb", [*words, "--plain"]) == 0
    assert not envelope.is_sealed(tmp_path / "zone.bck")


def test_a_refusal_lists_the_objects_and_writes_nothing(run, cloud, tmp_path, capsys):
    cloud.host("odd\u009b2J", vm_mad="lxc")
    cloud.write_sqlite(tmp_path / "lxc.db")
    before = files(tmp_path)
    assert run("import lxc.db") == 1
    said = capsys.readouterr().out
    assert "unsupported: HOST 1 (odd\\u009b2J): VM_MAD lxc is not supported.\n    Move" in said
    assert "--keep-unsupported" in said
    assert files(tmp_path) == before
    assert run("import lxc.db --keep-unsupported") == 0


def test_an_unreadable_source_is_reported(run, tmp_path, capsys):
    assert run("import missing.db --dry-run --short-report short") == 1
    error = "missing.db: No such file or directory"
    assert json.loads((tmp_path / "short").read_text()) == {"status": "failed", "error": error}
    assert f"{error}. Nothing was imported." in capsys.readouterr().err


def test_a_database_or_key_is_put_aside_only_by_force(run, tmp_path, capsys):
    assert run("import old.db") == 0
    assert run("import old.db") == 1
    (tmp_path / "new/var/one.db").unlink()
    (tmp_path / "new/var/.one/one_key").write_text("k" * 64)
    assert run("import old.db") == 1
    assert "one_key is another key" in capsys.readouterr().err
    assert run("import old.db -f") == 0
    (kept,) = (tmp_path / "new/var/.one").glob("one_key.replaced-*")
    assert kept.read_text() == "k" * 64


@pytest.mark.parametrize("options", ["", "--to SOURCE", "--dry-run --report SOURCE"])
def test_the_source_is_never_replaced(run, tmp_path, options):
    (tmp_path / "new/var").mkdir()
    source = (tmp_path / "old.db").rename(tmp_path / "new/var/one.db")
    before = files(tmp_path)
    assert run(f"import {source} -f {options.replace('SOURCE', str(source))}") != 0
    assert files(tmp_path) == before
