"""Key files, and what a sealed file withstands."""

import io
import random
import subprocess
import sys
import tarfile
from dataclasses import replace
from pathlib import Path

import pyrage
import pytest

from oned.base.errors import StorageError
from oned.storage.archive.catalog import Base, Name, Point
from oned.storage.archive.files import Archive
from oned.storage.archive.sealing import Seal
from oned.storage.sealed import backups
from oned.storage.sealed.backups import File, Manifest
from oned.storage.sealed.keys import KeyMissing, Keyring, RecoveryKey, SealingKey

KEY, OTHER = RecoveryKey.generate(), RecoveryKey.generate()
SEALING = KEY.sealing_keys()[0]
EXAMPLE_KEY = "AGE-SECRET-KEY-1H3FGUXX2CPDG3VQNVYSDSRY6GA45FS9MYG40KM0EVNPH84FFT46SM82FSQ"
CONTENT = random.Random(1).randbytes(200_000)
MANIFEST = Manifest(server="server-0", files={"credentials/one_key": File(b"hush")})


def sealed(folder, key=SEALING, manifest=MANIFEST):
    path = folder / "zone.bck"
    path.write_bytes(CONTENT)
    backups.seal(path, path, manifest, key)
    return path


def assert_refused(path, cause, key=KEY):
    with pytest.raises(StorageError, match=cause):
        backups.unseal(path, path.with_name("plain"), key)
    assert list(path.parent.iterdir()) == [path]


def test_any_identity_of_the_key_file_opens_it_and_so_do_age_and_tar(tmp_path):
    path = sealed(tmp_path)
    with tarfile.open(fileobj=io.BytesIO(pyrage.decrypt(path.read_bytes(), KEY.identities))) as tar:
        assert tar.extractfile("content").read() == CONTENT
    assert backups.unseal(path, path, RecoveryKey(OTHER.identities + KEY.identities)) == MANIFEST
    assert path.read_bytes() == CONTENT


def test_a_wrong_key_and_another_author_are_refused(tmp_path):
    assert_refused(sealed(tmp_path), "another recovery key", OTHER)
    stranger = replace(OTHER.sealing_keys()[0], recipient=SEALING.recipient)
    assert_refused(sealed(tmp_path, stranger), "has signed it")


@pytest.mark.parametrize("original", [CONTENT[:8], b"server-0", b"label.sig"])
def test_the_signature_covers_content_and_files(tmp_path, original):
    path = sealed(tmp_path)
    text = pyrage.decrypt(path.read_bytes(), KEY.identities).replace(original, original[::-1])
    path.write_bytes(pyrage.encrypt(text, SEALING.recipients()))
    assert_refused(path, "has signed it")


def test_damage_anywhere_is_refused(tmp_path):
    path = sealed(tmp_path)
    whole = path.read_bytes()
    payload = whole.index(b"\n", whole.index(b"\n--- ") + 1) + 17
    for at in (0, 25, 60, payload - 1, payload, payload + 65552, 100_000, len(whole) - 1):
        flipped = whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1 :]
        for damaged in (whole[:at], flipped, whole + b"\n"):
            path.write_bytes(damaged)
            assert_refused(path, "damaged")


@pytest.mark.parametrize("name", ["etc/../outside", "/outside", "etc//outside", "etc/a\nb"])
def test_a_name_cannot_leave_its_folder(tmp_path, name):
    path = sealed(tmp_path, manifest=Manifest(files={name: File(b"")}))
    with pytest.raises(StorageError, match="invalid name"):
        backups.unseal(path, path, KEY)


def test_deposits_fill_gaps_and_a_foreign_one_is_named(tmp_path):
    deposited = {"ca/ca.key": File(b"key"), "etc/oned.env": File(b"old")}
    files = {
        "etc/oned.env": File(b"new"),
        "etc/sealing/a.age": File(backups.build_deposit(deposited, SEALING)),
        "etc/sealing/b.age": File(backups.build_deposit(deposited, OTHER.sealing_keys()[0])),
    }
    path = sealed(tmp_path, manifest=Manifest(files=files))
    manifest = backups.unseal(path, path, KEY)
    assert manifest.files == {"ca/ca.key": File(b"key"), "etc/oned.env": File(b"new")}
    assert list(manifest.left_out) == ["etc/sealing/b.age"]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_key_files_survive_an_editor(tmp_path, encoding):
    path = tmp_path / "key"
    path.write_text(KEY.text().lower().replace("\n", " \r\n\r\n"), encoding)
    assert RecoveryKey.read(path).sealing_keys() == [SEALING]
    path.write_text(SEALING.text().replace("\n", "\r\n").strip(), encoding)
    assert SealingKey.read(path) == SEALING


def test_a_bad_key_file_is_refused_without_being_quoted(tmp_path):
    path, secret = tmp_path / "key", str(KEY.identities[0])
    for text, cause in (
        ("", "holds no"),
        (secret[:-1], ":1 is not"),
        (SEALING.text(), "only seal"),
    ):
        path.write_text(text)
        with pytest.raises(StorageError, match=cause) as refusal:
            RecoveryKey.read(path)
        assert secret[20:40] not in str(refusal.value)
    with pytest.raises(StorageError, match=r"^give the recovery key as the name of its file"):
        RecoveryKey.read(tmp_path / secret)


def test_a_file_of_an_archive_cannot_stand_in_for_another(tmp_path):
    (tmp_path / "sealing_key").write_text(SEALING.text())
    archive, name = Archive(str(tmp_path), Keyring(str(tmp_path))), Name("solo", "a", "b", 0)
    path = tmp_path / "base"
    path.write_bytes(CONTENT)
    base = Seal((SEALING,)).apply(name, Base(Point(5, 1), 1, ""), path)
    later = base._replace(time_us=2)
    for file in (base, later):
        archive.put(name, file, path)
    with pytest.raises(StorageError, match="--recovery-key"):
        archive.fetch(name, base, tmp_path)
    (tmp_path / "recovery_key").write_text(KEY.text())
    assert archive.fetch(name, base, tmp_path).read_bytes() == CONTENT
    with pytest.raises(StorageError, match="was sealed as"):
        archive.fetch(name, later, tmp_path)


def keyring_with(folder, given="", **one_keys):
    folder.mkdir()
    for suffix, text in one_keys.items():
        (folder / f"one_key.{suffix}".removesuffix(".now")).write_text(text * 64 + "\n")
    return Keyring(str(folder), str(given), (str(folder / "one_key"),))


def test_one_key_opens_what_its_derived_key_has_sealed(tmp_path):
    derived = keyring_with(tmp_path / "first", now="a").derived_key().sealing_keys()[0]
    assert derived.recipient == "age14hjdrcclfdmnpkwcss7zmpr9gf0exy7mthhm23n5cj380rhh947s04y3m0"
    for keyring in (
        keyring_with(tmp_path / "follower", now="a"),
        keyring_with(tmp_path / "rotated", now="b", old="a"),
        keyring_with(tmp_path / "empty", given=tmp_path / "first/one_key"),
    ):
        assert backups.opened(sealed(tmp_path, derived), keyring) == MANIFEST
    for keyring in (keyring_with(tmp_path / "other", now="b"), keyring_with(tmp_path / "none")):
        with pytest.raises(KeyMissing, match=r"--recovery-key FILE.*one_key"):
            backups.opened(sealed(tmp_path, derived), keyring)
    with pytest.raises(StorageError, match="not a recovery key"):  # so it never guards the CA
        RecoveryKey.read(tmp_path / "first/one_key")


def test_a_callers_one_auth_does_not_hide_the_servers_key(tmp_path, monkeypatch):
    own = keyring_with(tmp_path / "own", now="a")
    keyring_with(tmp_path / "callers", now="b")
    (tmp_path / "oned.env").write_text(f"ONE_AUTH={tmp_path}/own/one_auth\n")
    monkeypatch.setenv("ONE_AUTH", f"{tmp_path}/callers/one_auth")
    found = Keyring.of(tmp_path / "oned.conf")
    assert found.derived_key().sealing_keys() == own.derived_key().sealing_keys()


def test_each_of_two_keys_opens_and_verifies_a_file(tmp_path):
    path = tmp_path / "zone.bck"
    for key in (KEY, OTHER):
        path.write_bytes(CONTENT)
        backups.seal(path, path, MANIFEST, SEALING, *OTHER.sealing_keys())
        assert backups.unseal(path, path, key) == MANIFEST
        assert path.read_bytes() == CONTENT
    backups.seal(path, path, MANIFEST, SEALING, replace(OTHER.sealing_keys()[0], seed=bytes(32)))
    assert_refused(path, "has signed it", OTHER)


def test_a_server_does_not_load_the_library():
    program = "import sys, oned.server.daemon; sys.exit('pyrage' in sys.modules)"
    subprocess.run([sys.executable, "-c", program], check=True)


def test_a_file_in_the_first_format_still_opens(tmp_path):
    key = RecoveryKey([pyrage.x25519.Identity.from_str(EXAMPLE_KEY)])
    example = Path(__file__).with_name("sealed-format-1.bck")
    assert backups.unseal(example, tmp_path / "plain", key) == MANIFEST
    assert (tmp_path / "plain").read_bytes() == b"example"


@pytest.mark.parametrize("joint", [" ", ""])
def test_a_recovery_key_may_be_pasted_as_one_line(tmp_path, joint):
    (path := tmp_path / "key").write_text(KEY.text().replace("\n", joint))
    assert RecoveryKey.read(path).text() == KEY.text()
