"""A primary without the recovery key writes an archive that only the key's holders read."""

from contextlib import ExitStack

import pytest

from oned.storage.sealed.envelope import is_sealed
from tests.oned.processes.machines import until
from tests.oned.processes.sites import Site

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]


def test_a_standby_and_a_restore_need_the_key(tmp_path):
    archive, key = tmp_path / "archive", tmp_path / "recovery.key"
    archive.mkdir()
    primary = Site(tmp_path / "primary", f'ARCHIVE=[LOCATION="{archive}",INTERVAL=1,ENCRYPT=YES]')
    standby = Site(tmp_path / "standby", f'STANDBY=[LOCATION="{archive}",INTERVAL=1]')
    with ExitStack() as stack:
        stack.callback(primary.down)
        primary.up()
        until(lambda: "no sealing key" in str(primary.report()), "it reports the missing key")
        assert not any(archive.iterdir())
        primary.run("onedb", "seal", "--new-key", key, "--ca", primary.directory / "authority")
        until(lambda: list(archive.glob("*/base/*.bck")), "a base")

        primary.run("onedb", "backup", tmp_path / "zone.bck")
        restore = ("onedb", "restore", archive, "--first-server")
        assert "--recovery-key" in standby.run(*restore, "--latest", "--standby", code=255)
        standby.run(*restore, "--latest", "--standby", "--recovery-key", key)
        stack.callback(standby.down)
        standby.up()
        kept = standby.directory / "server-0/sealing/recovery_key"
        kept.unlink()
        primary.one.document.allocate("NAME=early", 7)
        until(lambda: str(kept) in standby.report()["standby"]["error"], "it asks for the key")
        kept.write_bytes(key.read_bytes())
        index = primary.report()["applied"]
        primary.one.document.allocate("NAME=late", 7)
        until(lambda: len(standby.documents()) == 2, "it follows")

        primary.down()
        assert all(map(is_sealed, archive.glob("*/*/[0-9]*")))
        assert "are whole" in primary.run(
            "onedb", "archive-list", "--verify", "--recovery-key", key
        )
        preview = ("onedb", "restore", tmp_path / "zone.bck", "--dry-run", "--recovery-key", key)
        assert "Warning" not in primary.run(*preview, "-f"), "the key opens the later entries too"
        primary.run(*restore, "--force", "--index", index, "--recovery-key", key)
        primary.up()
        assert list(primary.documents().values()) == ["early"]
        assert not list(primary.directory.rglob("recovery_key"))
