"""``kubectl onezone download`` and ``upload``. A directory is the PVC, and real programs copy."""

import hashlib
import os
from pathlib import Path

import pytest

from tests.operator.support.profiles import CLAIM, plain_zone
from tests.operator.support.sealing import SealedWorld, empty_cluster

KUBECTL = """#!/bin/bash
while [ "$1" != -- ]; do shift; done
shift
exec "${@/#\\/backups/$PWD/volume}"
"""
CONTENT = bytes(range(256)) * 1000
SOURCE = {
    "location": "file:///backups/zone/a.sealed.bck",
    "storage": {"volume": {"claimName": CLAIM}},
}
_BUILT: list[SealedWorld] = []


@pytest.fixture
async def world(server, tmp_path, monkeypatch) -> SealedWorld:
    (tmp_path / "kubectl").write_text(KUBECTL)
    (tmp_path / "kubectl").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    if not _BUILT:
        _BUILT.append(await plain_zone())
    server.world, server.writable = _BUILT[0].fork(), {"Pod", "Job", "PersistentVolumeClaim"}
    return server.world


def store(directory: Path, location: str, content: bytes) -> Path:
    file = directory / location.replace("file:///backups", "volume")
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(content)
    return file


async def test_only_an_intact_backup_is_downloaded(world, run, tmp_path):
    (backup,) = world.backups()
    status = world.objects["OneZoneBackup", backup.name]["status"]
    status["sha256"] = hashlib.sha256(CONTENT).hexdigest()
    store(tmp_path, status["location"], CONTENT[:-1])
    assert "damaged" in (await run("download", "zone", "zone.bck")).output
    assert not [*tmp_path.glob("*zone.bck*")]

    store(tmp_path, status["location"], CONTENT)
    result = await run("download", "zone", "zone.bck")
    assert result.exit_code == 0, result.output
    assert (tmp_path / "zone.bck").read_bytes() == CONTENT
    assert "zone.bck exists" in (await run("download", "zone", "zone.bck")).output
    assert world.names("Pod") == {"zone-0"}


async def test_an_upload_restarts_the_check_and_overwrites_nothing(server, world, run, tmp_path):
    server.world = world = empty_cluster(world, restore=SOURCE)
    for content, code in ((CONTENT, 0), (CONTENT, 0), (b"another", 1)):
        for _ in range(4):
            await world.run_pass()
        (tmp_path / "zone.bck").write_bytes(content)
        result = await run("upload", "zone", "zone.bck")
        assert result.exit_code == code, result.output
        stored = [(file.name, file.read_bytes()) for file in (tmp_path / "volume/zone").iterdir()]
        assert stored == [("a.sealed.bck", CONTENT)]
        assert world.names("PersistentVolumeClaim") == {CLAIM}
        assert not world.names("Job") | world.names("Pod")
