"""The programs that ``lab.oldest`` gives to tests have the versions that the manual promises."""

import os
import sqlite3
import subprocess

import pytest

from lab import mariadb
from lab import oldest as old_programs
from oned.agent.errors import Failed
from oned.agent.findings import setup
from oned.agent.linux import repositories
from oned.agent.protocol import oldest
from oned.resources.datastores import Datastore
from oned.resources.datastores.repositories import repository
from oned.template import Template

pytestmark = pytest.mark.skipif(
    not old_programs.IS_CHOSEN, reason="run it with: python -m lab.oldest pytest"
)


def output(*command):
    return subprocess.check_output(command, text=True)


def test_sqlite():
    assert sqlite3.sqlite_version_info[:2] == oldest.SQLITE.version


def test_mariadb():
    with mariadb.in_memory() as server:
        assert server.run("SELECT VERSION()").startswith(f"{oldest.MARIADB.number}.")


def test_helm():
    assert output("helm", "version", "--short").startswith(f"v{oldest.HELM.number}")


async def test_an_older_restic_than_the_oldest_is_explained(tmp_path, monkeypatch):
    """This machine's restic, which the tests of backups use, is the oldest."""
    assert output("restic", "version").startswith(f"{oldest.RESTIC}.")
    (staged := tmp_path / "staged").mkdir()
    (staged / "disk.0").write_text("data")
    template = Template.parse("RESTIC_SFTP_SERVER=127.0.0.1 RESTIC_SFTP_USER=root")
    place = repository(Datastore(name="vault", ds_mad="restic", template=template), "7")
    place |= {"path": str(tmp_path / "7"), "password": "a long passphrase"}
    source = await repositories.facet()(place, None).store(str(staged), "abcdef", 7)
    assert await repositories.facet()(place, None).read(source, "disk.0") == "data"

    (tmp_path / "restic").symlink_to(old_programs.debian() / "usr/bin/restic")
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    (finding,) = setup.restic(output("restic", "version"))
    assert finding.startswith("restic 0.11 is too old")
    with pytest.raises(Failed, match=f"Install {oldest.RESTIC} or later"):
        await repositories.facet()(place, None).labels()
