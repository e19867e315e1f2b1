"""``kubectl onezone restore-keys``. A directory is the pods' mounts, and a real shell reads it."""

import os

import pytest

from onezone_operator.kube.apply import secret_data
from onezone_operator.kube.sealing_keys import create_recovery_key
from tests.operator.support.profiles import SECRET, plain_zone
from tests.operator.support.settling import settle

KUBECTL = """#!/bin/bash
[ -d pod ] || exit 1
while [ "$1" != -- ]; do shift; done
shift
exec "${@/#\\/etc\\/one/$PWD/pod}"
"""
LOST = ("zone-auth", "zone-ssh", "zone-ca")
FROM_BACKUP = ("restore-keys", "zone", "--backup", "zone.bck", "--recovery-key", "zone.key")
_BUILT = []


def values(world):
    return {name: secret_data(world.objects.get(("Secret", name))) for name in LOST}


@pytest.fixture
async def world(server, tmp_path, monkeypatch):
    """A zone that has lost its Secrets while the operator was away; ``before`` has their values."""
    (tmp_path / "kubectl").write_text(KUBECTL)
    (tmp_path / "kubectl").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    if not _BUILT:
        _BUILT.append(await plain_zone())
    server.world, server.writable = (world := _BUILT[0].fork()), {"Secret"}
    world.before = values(world)
    (tmp_path / "zone.key").write_bytes(world.secret(SECRET)["recovery_key"])
    (tmp_path / "zone.bck").write_bytes(next(iter(world.files.values())))
    (tmp_path / "pod").mkdir()
    world.mounts = {name: world.secret(f"zone-{name}") for name in ("auth", "peers", "ssh")}
    for name in (*LOST, "zone-peers"):
        del world.objects["Secret", name]
    world.restart_operator()
    return world


async def test_keys_come_from_a_pod_and_then_from_a_backup(world, run, tmp_path):
    for directory, files in world.mounts.items():
        (tmp_path / "pod" / directory).mkdir()
        for name, content in files.items():
            (tmp_path / "pod" / directory / name).write_bytes(content)
    result = await run("restore-keys", "zone")
    assert (result.exit_code, result.output.count("from pod zone-0")) == (1, 3), result.output
    assert "No copy was found of the CA" in result.output

    result = await run(*FROM_BACKUP)
    assert result.output == "Restored the CA that servers and clients trust from zone.bck.\n"
    await settle(world)
    assert (values(world), world.says_in_force()) == (world.before, True)
    assert (await run("restore-keys", "zone", "--new")).output == "Zone zone has lost no key.\n"


async def test_new_generates_only_what_no_source_has(world, run):
    assert (await run(*FROM_BACKUP, "--new")).exit_code == 0
    assert values(world) == world.before
    del world.objects["Secret", "zone-auth"], world.objects["Secret", "zone-ssh"]
    result = await run("restore-keys", "zone", "--new")
    assert (result.exit_code, result.output.count("Replaced")) == (0, 3), result.output
    for _ in range(3):
        await world.run_pass()
    assert world.zone().status.condition("Stalled").reason == "LoginRefused"


async def test_nothing_is_generated_while_a_pod_cannot_be_read(world, run, tmp_path):
    (tmp_path / "pod").rmdir()
    result = await run("restore-keys", "zone", "--new")
    assert (result.exit_code, any(values(world).values())) == (1, False)
    assert "cannot be read; nothing was changed" in result.output


@pytest.mark.parametrize(
    ("file", "change", "said"),
    [
        ("zone.key", lambda _: create_recovery_key().encode(), "no sealed backup for this"),
        ("zone.key", lambda _: b"text", "no recovery key"),
        ("zone.bck", lambda data: data[:-9], "damaged or incomplete"),
        ("zone.bck", lambda _: b"", "zone.bck is"),
    ],
)
async def test_a_wrong_file_changes_nothing(world, run, tmp_path, *, file, change, said):
    (tmp_path / file).write_bytes(change((tmp_path / file).read_bytes()))
    result = await run(*FROM_BACKUP, "--new")
    assert (result.exit_code, any(values(world).values())) == (2, False), result.output
    assert said in result.output


async def test_the_backup_of_another_zone_with_the_same_name_is_refused(world, run):
    world.objects["OneZone", "zone"]["status"]["zoneUUID"] = "another"
    result = await run(*FROM_BACKUP)
    assert (result.exit_code, any(values(world).values())) == (2, False), result.output
    assert "is of another zone" in result.output


async def test_a_lost_sealing_key_is_not_replaced_by_mistake(world, run, tmp_path):
    del world.objects["Secret", SECRET]
    (tmp_path / "other.key").write_text(create_recovery_key())
    result = await run("seal", "zone", "--recovery-key", "other.key")
    assert (result.exit_code, "sealed with another key" in result.output) == (1, True)
    assert (await run("seal", "zone", "--recovery-key", "zone.key")).exit_code == 0
