"""Which files a sealed backup takes, and how they arrive on another machine."""

import os
import tempfile
from contextlib import contextmanager
from dataclasses import fields
from pathlib import Path

import pytest

from oned.base.errors import StorageError
from oned.config import Config, environment_file, load_config, load_environment
from oned.config.declarations import METADATA
from oned.net import pki
from oned.server.sealing import adapting, collecting, deposits, installing
from oned.server.sealing.layout import Layout
from oned.server.sealing.replacements import Replacements
from oned.storage.sealed import backups
from oned.storage.sealed.backups import File
from oned.storage.sealed.keys import RecoveryKey

ONEADMIN = 9869


def machine_with(home, files, **variables):
    for name, text in ({"etc/oned.conf": ""} | files).items():
        (home / name).parent.mkdir(parents=True, exist_ok=True)
        (home / name).write_text(text)
    variables["ONE_LOCATION"] = str(home)
    config = load_config(home / "etc/oned.conf", variables)
    return Layout(config, load_environment(config, variables))


def install(manifest, home):
    variables = {"ONE_LOCATION": str(home), "ONED_SERVER_ENDPOINT": "http://127.0.0.7:1/RPC2"}
    notes = []
    machine = installing.adapt(manifest, home / "etc/oned.conf", variables, notes)
    with Replacements() as changes:
        return [*notes, *installing.replace_files(manifest, machine, changes)]


def test_files_that_settings_name_come_back_but_replace_nothing_outside(tmp_path):
    old, new = tmp_path / "old", tmp_path / "new"
    ldap = (
        "server 1:\n  :host: ldap\n  :base: dc=example\n  :encryption:\n    :method: :simple_tls\n"
        f"    :tls_options:\n      :ca_file: {old}/etc/ldap.pem\n:order:\n  - server 1\n"
    )
    settings = f'LDAP_AUTH_CONF="{old}/ldap.conf"\nCLOUD_METRICS=[TOKEN_FILE="{old}/token"]\n'
    files = {"etc/oned.conf": settings, "ldap.conf": ldap, "etc/ldap.pem": "CA", "token": "former"}
    manifest = deposits.build_manifest(machine_with(old, files))
    manifest.files[f"named{old}/unrelated"] = File(b"")
    (old / "ldap.conf").unlink()
    (old / "token").write_text("present")

    assert len(install(manifest, new)) == 2
    assert (old / "ldap.conf").read_text() == ldap.replace(str(old), str(new))
    assert (new / "etc/ldap.pem").read_text() == "CA"
    assert (old / "token").read_text() == "present"
    assert not (old / "unrelated").exists()


def test_the_recovery_key_is_neither_taken_nor_missed(tmp_path, monkeypatch):
    monkeypatch.setenv("ONE_LOCATION", str(tmp_path))
    machine = machine_with(tmp_path, {"etc/recovery.key": "secret", "etc/other.key": "other"})
    (tmp_path / "etc/link").symlink_to("recovery.key")
    manifest = deposits.build_manifest(machine)
    assert set(manifest.files) == {"etc/oned.conf", "etc/other.key"}
    assert not manifest.left_out


def test_every_path_among_the_settings_is_accounted_for():
    def paths(settings):
        for field in fields(settings):
            declared = field.metadata.get(METADATA)
            if hasattr(declared, "settings"):
                yield from paths(declared.settings)
            elif declared and "Path" in str(field.type):
                yield declared.name

    named = {"CERTIFICATE", "KEY", "CA", "CLIENT_SECRET_FILE", "CA_FILE", "TOKEN_FILE"}
    named |= {"PASSWD_FILE"}
    directories = {"DIRECTORY", "DATASTORE_LOCATION", "NOVNC"}
    assert set(paths(Config)) == named | directories | {"LDAP_AUTH_CONF"}, "see named_files"


def test_odd_scripts_fail_no_backup_and_the_callers_login_is_not_taken(tmp_path):
    files = {"var/.one/one_auth": "server", "mine": "caller", "var/remotes/hooks/huge": ""}
    machine = machine_with(tmp_path, files | {"script": "linked"}, ONE_AUTH=str(tmp_path / "mine"))
    hooks = machine.folders["hooks"]
    os.truncate(hooks / "huge", collecting.BYTES_MAX + 1)
    os.mkfifo(hooks / "pipe")
    (hooks / "loop").symlink_to(".")
    (hooks / "link").symlink_to(tmp_path / "script")
    manifest = deposits.build_manifest(machine)
    assert {name: file.content for name, file in manifest.files.items()} == {
        "credentials/one_auth": b"server",
        "etc/oned.conf": b"",
        "hooks/link": b"linked",
    }
    assert list(manifest.left_out) == ["hooks/huge"]


def test_settings_lose_what_described_the_lost_machine():
    restored = "ONED_SERVER_NAME=lost\nAWS_REGION=old\nSECRET='a\"$\\ b'\n"
    merged = adapting.merge_variables(restored, "AWS_REGION=new")
    assert environment_file.parse(merged) == ({"AWS_REGION": "new", "SECRET": 'a"$\\ b'}, [])
    assert adapting.merge_variables(restored, merged) == merged
    settings = '#LISTEN_ADDRESS = a\nPEER = [ listen_address = a, PORT = 1 ]\nLISTEN_ADDRESS="a"'
    assert adapting.move_listeners(settings, str.upper) == (
        '#LISTEN_ADDRESS = a\nPEER = [ listen_address = "A", PORT = 1 ]\nLISTEN_ADDRESS="A"'
    )


@contextmanager
def as_oneadmin():
    os.setresgid(ONEADMIN, ONEADMIN, 0)
    os.setresuid(ONEADMIN, ONEADMIN, 0)
    try:
        yield
    finally:
        os.setresuid(0, 0, 0)
        os.setresgid(0, 0, 0)


@pytest.fixture
def packaged():
    """Two machines with the package's owners, in a directory that oneadmin can enter."""
    with tempfile.TemporaryDirectory() as made:
        Path(made).chmod(0o755)
        homes = Path(made, "old"), Path(made, "new")
        for home in homes:
            for folder, user in ((home, 0), (home / "etc", 0), (home / "var", ONEADMIN)):
                folder.mkdir()
                folder.chmod(0o750)
                os.chown(folder, user, ONEADMIN)
        yield homes


@pytest.mark.skipif(os.geteuid() != 0, reason="needs two users")
def test_oneadmins_backup_has_roots_files_which_return_to_root(packaged, tmp_path):
    old, new = packaged
    files = {"etc/oned.env": "SECRET=1\n", "var/.one/one_key": "key"}
    machine, key = machine_with(old, files), RecoveryKey.generate()
    (old / "etc/recovery.key").touch(0o600)
    pki.create_authority(old / "etc/ca")
    for name, mode in {"etc/ca": 0o700, "etc/oned.env": 0o600, "etc/oned.conf": 0o644}.items():
        (old / name).chmod(mode)
    for name in ("var/.one", "var/.one/one_key"):
        os.chown(old / name, ONEADMIN, ONEADMIN)
    deposits.turn_on(machine, key.sealing_keys()[0], old / "etc/ca")
    with as_oneadmin():
        manifest = deposits.build_manifest(machine)
        assert not os.access(old / "etc/sealing", os.W_OK)
    assert not manifest.left_out
    assert {"ca/ca.key", "etc/oned.env"}.isdisjoint(manifest.files)
    (path := tmp_path / "zone.bck").touch()
    backups.seal(path, path, manifest, key.sealing_keys()[0])
    manifest = backups.unseal(path, path, key)

    assert "etc/recovery.key" not in manifest.files
    with as_oneadmin(), pytest.raises(StorageError, match="as root"):
        install(manifest, new)
    assert not list(new.glob("*/*"))
    install(manifest, new)
    for name in (*files, "etc/ca/ca.key", "etc/oned.conf", "etc/sealing/sealing_key"):
        assert (new / name).read_bytes() == (old / name).read_bytes()
        with as_oneadmin():
            for right in (os.R_OK, os.W_OK):
                assert os.access(new / name, right) == os.access(old / name, right), name
