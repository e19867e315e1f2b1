"""An archive is sealed without being asked, and a standby follows it with only one_key."""

import shutil
from contextlib import ExitStack

import pytest

from oned.storage.sealed.envelope import is_sealed
from tests.oned.processes.machines import until
from tests.oned.processes.sites import Site

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]


def test_the_recovery_key_and_one_key_each_open_the_archive(tmp_path):
    archive, key = tmp_path / "archive", tmp_path / "recovery.key"
    archive.mkdir()
    primary = Site(tmp_path / "primary", f'ARCHIVE=[LOCATION="{archive}",INTERVAL=1,ENCRYPT=NO]')
    standby = Site(tmp_path / "standby", f'STANDBY=[LOCATION="{archive}",INTERVAL=1]')
    one_key = standby.directory / "one_key"
    with ExitStack() as stack:
        stack.callback(primary.down)
        primary.up()
        until(lambda: list(archive.glob("*/base/*.bck")), "a base")
        primary.run("onedb", "seal", "--new-key", key, "--ca", primary.directory / "authority")
        until(lambda: len(list(archive.glob("*/base/*.bck"))) == 2, "a base for the recovery key")

        primary.run("onedb", "backup", tmp_path / "zone.bck")
        restore = ("onedb", "restore", archive, "--first-server")
        one_key.unlink(missing_ok=True)
        assert "--recovery-key" in standby.run(*restore, "--latest", "--standby", code=255)
        shutil.copy(primary.directory / "one_key", one_key)
        standby.run(*restore, "--latest", "--standby")
        stack.callback(standby.down)
        standby.up()
        one_key.unlink()
        primary.one.document.allocate("NAME=early", 7)
        until(lambda: "one_key" in standby.report()["standby"]["error"], "it asks for the key")
        shutil.copy(primary.directory / "one_key", one_key)
        index = primary.report()["applied"]
        primary.one.document.allocate("NAME=late", 7)
        until(lambda: len(standby.documents()) == 2, "it follows")

        primary.down()
        assert all(map(is_sealed, archive.glob("*/*/[0-9]*")))
        assert "are whole" in primary.run("onedb", "archive-list", "--verify")
        preview = ("onedb", "restore", tmp_path / "zone.bck", "--dry-run", "--recovery-key", key)
        assert "Warning" not in primary.run(*preview, "-f"), "the key opens the later entries too"
        zones_key = (primary.directory / "one_key").move(tmp_path / "elsewhere")
        primary.run(*restore, "--force", "--index", index, "--recovery-key", key)
        zones_key.move(primary.directory / "one_key")
        primary.up()
        assert list(primary.documents().values()) == ["early"]
        assert not list(tmp_path.rglob("recovery_key"))
