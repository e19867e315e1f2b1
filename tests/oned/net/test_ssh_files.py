"""The zone's SSH key, and how another server takes it over."""

import subprocess

from oned.net.pki import ssh


def test_the_key_is_created_once_and_openssh_accepts_it(tmp_path):
    ssh.create_key(tmp_path / "ssh")
    files = ssh.read(tmp_path / "ssh")
    ssh.create_key(tmp_path / "ssh")
    public = subprocess.check_output(["ssh-keygen", "-y", "-f", tmp_path / "ssh" / ssh.KEY])
    assert public.split()[:2] == files[ssh.PUBLIC_KEY].split()[:2]


def test_replaced_files_are_kept_and_other_names_ignored(tmp_path):
    (tmp_path / ssh.KEY).write_bytes(b"own")
    sent = {ssh.KEY: b"zone's", "authorized_keys": b"intruder"}
    assert ssh.install(tmp_path, sent, backup_suffix=".old") == [tmp_path / "id_ed25519.old"]
    assert ssh.install(tmp_path, sent, backup_suffix=".old") == []
    found = {path.name: path.read_bytes() for path in tmp_path.iterdir()}
    assert found == {"id_ed25519": b"zone's", "id_ed25519.old": b"own"}
