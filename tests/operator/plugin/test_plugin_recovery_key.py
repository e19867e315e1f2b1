"""``kubectl onezone`` and the key that the operator creates."""

import json

import pytest
import yaml

from onezone_operator.kube.authority import fingerprints
from onezone_operator.kube.sealing_keys import create_recovery_key, derive_sealing_key
from tests.operator.support.profiles import CLAIM, SECRET, plain_zone
from tests.operator.support.sealing import SealedWorld
from tests.operator.support.settling import settle

_BUILT: list[SealedWorld] = []


@pytest.fixture
async def world(server) -> SealedWorld:
    if not _BUILT:
        _BUILT.append(await plain_zone())
    server.world, server.writable = _BUILT[0].fork(), {"Secret"}
    return server.world


async def test_the_key_is_taken_once_and_verified_afterwards(world, run, tmp_path):
    key = world.secret(SECRET)["recovery_key"]
    for _ in range(2):
        result = await run("take-key", "zone", "zone.key")
        assert result.exit_code == 0, result.output
        assert "AGE-SECRET" not in result.output
        assert (tmp_path / "zone.key").read_bytes() == key
        assert world.secret(SECRET).keys() == {"sealing_key"}
    assert (tmp_path / "zone.key").stat().st_mode & 0o777 == 0o600
    assert "taken earlier" in (await run("take-key", "zone", "other.key")).output
    assert {path.name for path in tmp_path.iterdir()} == {"kubeconfig", "zone.key"}


async def test_an_interrupted_command_is_completed(server, world, run):
    server.writable = set()
    assert (await run("take-key", "zone", "zone.key")).exit_code == 3
    server.writable = {"Secret"}
    assert (await run("take-key", "zone", "zone.key")).exit_code == 0
    assert "recovery_key" not in world.secret(SECRET)


@pytest.mark.parametrize("name", ["no/such/folder", "/dev/null", "empty", "another"])
async def test_the_key_stays_unless_the_file_has_it(server, world, run, tmp_path, name):
    (tmp_path / "empty").touch()
    (tmp_path / "another").write_text(create_recovery_key())
    result = await run("take-key", "zone", name)
    assert (result.exit_code, server.written) == (2, [])
    assert name in result.output


async def test_a_key_of_spec_sealing_is_neither_taken_nor_replaced(world, run):
    world.declare(sealing={"secretRef": {"name": "onezone-mine"}})
    del world.objects["Secret", SECRET]
    assert "spec.sealing names" in (await run("take-key", "zone", "zone.key")).output
    assert "Remove that field" in (await run("seal", "zone", "--new-key", "new")).output


async def test_seal_replaces_or_returns_the_key_without_changing_the_spec(world, run, tmp_path):
    assert "take-key" in (await run("seal", "zone", "--new-key", "new", "--replace")).output
    await run("take-key", "zone", "old")
    assert "--replace" in (await run("seal", "zone", "--new-key", "new")).output
    assert (await run("seal", "zone", "--new-key", "new", "--replace")).exit_code == 0
    wanted = derive_sealing_key((tmp_path / "new").read_text()).encode()
    await settle(world)
    await settle(world)
    assert world.secret("zone-deposit")["sealing_key"] == wanted

    del world.objects["Secret", SECRET]
    assert (await run("seal", "zone", "--recovery-key", "new")).exit_code == 0
    assert world.secret(SECRET) == {"sealing_key": wanted}


async def test_status_shows_the_fingerprint_and_what_is_left_to_do(server, world, run):
    (fingerprint,) = fingerprints(world.secret("zone-tls")["ca.crt"])
    assert f"CA:       SHA-256 {fingerprint}" in (await run("status", "zone")).output
    for server.forbidden in (set(), {"Secret"}):
        table = (await run("status", "zone")).output
        assert table.splitlines()[1].startswith("To do:    Move the recovery key")
        assert table.count("take-key") == 1
        shown = json.loads((await run("status", "zone", "-o", "json")).output)
        assert {it["name"] for it in shown["problems"]} >= {"recovery_key", "backups_local"}


async def test_a_copy_keeps_the_profile_and_finds_its_volume(world, run):
    world.objects["OneZone", "zone"]["status"]["profile"] = {"name": "Production"}
    words = ("--location", "file:///backups/zone/a.sealed.bck", "--as", "copy")
    spec = yaml.safe_load((await run("restore", "zone", *words)).output)["spec"]
    assert spec["profile"] == "Production"
    assert spec["bootstrap"]["restore"]["storage"] == {"volume": {"claimName": CLAIM}}


async def test_nothing_is_uploaded_to_a_zone_that_restores_nothing(server, world, run):
    result = await run("upload", "zone", "kubeconfig")
    assert (result.exit_code, server.written) == (1, [])
    assert "needs spec.bootstrap.restore" in result.output
