"""``kubectl onezone seal``, and the keys that it shares with ``oned``."""

import pytest
import yaml

from oned.storage.sealed.keys import RecoveryKey, SealingKey
from onezone_operator.kube.apply import secret_data
from tests.operator.support.profiles import SECRET


@pytest.fixture(autouse=True)
def writable(server):
    server.writable = {"Secret"}


def sealing_key(server, directory) -> SealingKey:
    secret = server.world.objects["Secret", SECRET]
    ((name, content),) = secret_data(secret).items()
    (directory / name).write_bytes(content)
    return SealingKey.read(directory / "sealing_key")


async def test_a_new_key_stays_local_and_is_replaced_only_on_request(server, run, tmp_path):
    result = await run("seal", "zone", "--new-key", "first", "--replace")
    assert result.exit_code == 0, result.output
    assert "AGE-SECRET" not in result.output
    assert (tmp_path / "first").stat().st_mode & 0o777 == 0o600
    assert [sealing_key(server, tmp_path)] == RecoveryKey.read(tmp_path / "first").sealing_keys()
    assert (await run("seal", "zone", "--recovery-key", "first")).exit_code == 0

    assert "first exists" in (await run("seal", "zone", "--new-key", "first", "--replace")).output
    assert "--replace" in (await run("seal", "zone", "--new-key", "second")).output
    await run("seal", "zone", "--new-key", "second", "--replace")
    assert [sealing_key(server, tmp_path)] == RecoveryKey.read(tmp_path / "second").sealing_keys()


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
async def test_a_key_of_onedb_may_have_passed_through_windows(server, run, tmp_path, encoding):
    key = RecoveryKey.generate()
    (tmp_path / "key").write_text(key.text(), encoding=encoding, newline="\r\n")
    await run("seal", "zone", "--recovery-key", "key", "--replace")
    assert [sealing_key(server, tmp_path)] == key.sealing_keys()


@pytest.mark.parametrize("text", ["", "AGE-SECRET-KEY-1HALFOFIT"])
async def test_a_bad_key_changes_nothing_and_is_not_quoted(server, run, tmp_path, text):
    (tmp_path / "key").write_text(text)
    result = await run("seal", "zone", "--recovery-key", "key")
    assert (result.exit_code, server.written) == (2, [])
    assert "no recovery key" in result.output
    assert "HALF" not in result.output


async def test_a_copy_gets_the_keys_secret_and_no_ingress(server, run):
    server.world.declare(console={"ingress": {"host": "cloud.example"}})
    words = ("--backup", "now", "--as", "copy", "--recovery-key-secret", "onezone-recovery")
    spec = yaml.safe_load((await run("restore", "zone", *words)).output)["spec"]
    assert spec["bootstrap"]["restore"]["recoveryKeySecretRef"] == {"name": "onezone-recovery"}
    assert spec["console"] == {}
