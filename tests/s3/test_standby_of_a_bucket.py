"""A standby follows an archive in a real S3 store."""

import shutil

import pytest

from tests.oned.processes.machines import until
from tests.oned.processes.sites import Site
from tests.s3.archiving import Archiving, bucket

__all__ = ["bucket"]  # a fixture

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]


def test_it_follows_each_upload_and_takes_over(bucket, tmp_path):
    with Archiving(tmp_path / "primary", bucket, servers=1) as primary:
        standby = Site(tmp_path / "standby", f'STANDBY=[LOCATION="{bucket}",INTERVAL=1]')
        shutil.copy(tmp_path / "primary/one_key", standby.directory)
        standby.run("onedb", "restore", bucket, "--latest", "--first-server", "--standby")
        try:
            standby.up()
            for name in "abc":
                primary.write(name)
                until(lambda name=name: name in standby.documents().values(), "it follows")
            until(lambda: primary.client(primary.leader()).zone.handover(0), "it has handed over")
            assert "nothing is lost" in standby.run("onezone", "promote", 0)
        finally:
            standby.down()
