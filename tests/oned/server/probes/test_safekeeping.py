"""What is left for a person to do so that the zone can come back."""

import os
import subprocess

import pytest

from oned.config import load_environment, parse_config
from oned.model import standby
from oned.model.tables import attributes, backup_report
from oned.server.probes.backups import NIGHTLY_FILE
from oned.server.probes.safekeeping import COPIED_FILE, Nightly, Safekeeping
from oned.storage.sealed.keys import LOOSE_RECOVERY_KEY
from tests.oned.resources.conftest import inventory
from tools.commands import ROOT

__all__ = ["inventory"]  # fixtures

DAY = 86400
READY = ""
POD = {"ONED_POD_NAME": "zone-0"}


@pytest.fixture
def found(tmp_path, inventory):
    (tmp_path / "sealing").mkdir()
    (tmp_path / "sealing/sealing_key").touch()

    async def judge(text, *peers, **variables):
        config = parse_config(text, path=tmp_path / "oned.conf")
        variables |= {"ONED_VAR": str(tmp_path), "ONED_SERVER_NAME": "a"}
        probe = Safekeeping(config, load_environment(config, variables), lambda: inventory)
        await probe.step()
        return {finding.name: finding for finding in probe.judge(dict(enumerate(peers)))}

    return judge


@pytest.mark.parametrize(
    ("address", "expected"),
    [("127.0.0.2", []), ("::1", []), ("localhost", []), ("front-end", ["no_backups"])],
)
async def test_a_zone_beyond_loopback_needs_backups(found, address, expected):
    assert list(await found(f'LISTEN_ADDRESS = "{address}"')) == expected


async def test_a_zone_needs_a_recovery_key(found, tmp_path):
    (tmp_path / "sealing/sealing_key").unlink()
    assert "onedb seal" in (await found(READY))["recovery_key"].remedy


@pytest.mark.parametrize("kind", ["reported", "standby"])
async def test_a_reported_schedule_or_a_standby_needs_no_nightly_backup(found, inventory, kind):
    row = backup_report.attribute(inventory, backup_report.BackupReport(DAY))
    if kind == "standby":
        row = attributes.Attribute(standby.NAME, '{"history": "h", "index": 1, "term": 1}')
    inventory.write(attributes.put(row.name, row.body))
    assert not await found(READY)


async def test_one_servers_backups_count_for_the_zone(found):
    assert list(await found(READY, Nightly(), Nightly(has_run=True))) == ["backups_local"]
    assert not await found(READY, Nightly(has_run=True), Nightly(has_run=True, is_copied=True))


async def test_a_copy_counts_until_it_is_eight_days_behind(found, tmp_path):
    (tmp_path / NIGHTLY_FILE).write_text("1\n")
    assert f"touch {tmp_path / COPIED_FILE}" in (await found(READY))["backups_local"].remedy
    assert not await found(READY, **POD)
    (tmp_path / COPIED_FILE).touch()
    os.utime(tmp_path / COPIED_FILE, (0, DAY))
    for day, expected in ((8, []), (10, ["backups_local"])):
        os.utime(tmp_path / NIGHTLY_FILE, (0, day * DAY))
        assert list(await found(READY)) == expected


async def test_the_recovery_key_is_reported_with_its_place(found, tmp_path):
    (path := tmp_path / LOOSE_RECOVERY_KEY).touch(0)
    finding = (await found(READY))["recovery_key"]
    assert (finding.detail, str(path) in finding.remedy) == ("The recovery key is still on a", True)


def can_mount():
    command = ["unshare", "-rm", "mount", "-t", "tmpfs", "none", "/mnt"]
    return not subprocess.run(command, capture_output=True, check=False).returncode


@pytest.mark.parametrize(("source", "is_copied"), [("none", False), ("nas:/backups", True)])
def test_the_nightly_job_knows_a_network_file_system(tmp_path, source, is_copied):
    """``df`` tells one by its source, which a tmpfs can have too."""
    if not can_mount():
        pytest.skip("needs a mount namespace")
    (tmp_path / "onedb").write_text('#!/bin/sh\ntouch "$2"\necho \'{"history": "ours"}\' > "$4"\n')
    (tmp_path / "onedb").chmod(0o755)
    (tmp_path / "backups").mkdir()
    script = 'mount -t tmpfs "$1" "$ONE_BACKUPS" && sh "$0"'
    subprocess.run(
        ["unshare", "-rm", "sh", "-c", script, ROOT / "packaging/nightly-backup", source],
        env={
            "PATH": f"{tmp_path}:{os.defpath}",
            "ONED_VAR": str(tmp_path),
            "ONE_BACKUPS": str(tmp_path / "backups"),
        },
        check=True,
    )
    assert (tmp_path / COPIED_FILE).exists() == is_copied
