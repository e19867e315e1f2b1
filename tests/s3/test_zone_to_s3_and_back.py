"""A running zone is backed up into a bucket, and rebuilt from it; all of it is real."""

import json
import subprocess

import pytest

from oned.cli.server import local_zone as shipped
from tests.oned.processes.local_zone import LocalZone
from tests.s3.documents import allocate, documents, onedb, status_of, until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

REPORT_BYTES = 3 * 1024


def metrics_of(server):
    return subprocess.check_output(["curl", "-s", f"{server['admin_endpoint']}/metrics"], text=True)


def test_a_zone_goes_into_a_bucket_and_comes_back(s3, tmp_path):
    zone = LocalZone(tmp_path / "zone")
    scratch = tmp_path / "scratch"
    scratch.mkdir()
    report = tmp_path / "report"
    report.touch()
    location = f"{s3.bucket('zone')}/nightly/zone-1.bck"
    try:
        zone.up()
        leader = zone.leader()
        allocate(zone, leader, "kept")
        follower = next(s for s in zone.listed() if s["name"] != leader["name"])
        until(
            lambda: status_of(zone, follower)["applied"] == status_of(zone, leader)["applied"],
            "the follower has applied all",
        )
        status = status_of(zone, follower)
        environment = s3.environment() | {"ONE_AUTH": str(zone.directory / "one_auth")}
        options = ("--server", follower["endpoint"], "--to", location, "--verify")
        options += ("--report", report, "--scratch", scratch)
        said = onedb("backup", *options, environment=environment)
        assert zone.session.partition(":")[2] not in said
        told = json.loads(report.read_text())
        assert len(report.read_bytes()) <= REPORT_BYTES
        assert told.pop("seconds") > 0
        assert told.pop("completed").endswith("Z")
        assert len(told.pop("sha256")) == 64
        assert told.pop("last_change").endswith("Z")
        size = told.pop("size")
        # The zone also writes entries of its own, such as the audit record of this download.
        assert status["applied"] <= told.pop("index") <= status_of(zone, follower)["applied"]
        assert told == {
            "location": location,
            "zone_uuid": status["zone_uuid"],
            "sealed": True,
            "server": follower["endpoint"],
            "verified": True,
        }
        assert list(scratch.iterdir()) == []
        assert f"oned_backup_last_size_bytes {float(size)}" in metrics_of(follower)

        folder = location.rpartition("/")[0]
        (listed,) = json.loads(onedb("backup-list", "-j", folder, environment=environment))
        assert (listed["location"], listed["size"]) == (location, size)
        said = onedb("verify", location, "--start", "--scratch", scratch, environment=environment)
        assert "a server works with it" in said
        # Nothing is replaced by chance, and the report says so.
        said = onedb("backup", *options, environment=environment, code=1)
        assert json.loads(report.read_text()).keys() == {"error"}
        assert "exists" in json.loads(report.read_text())["error"]
        wrong = environment | {"AWS_SECRET_ACCESS_KEY": "wrong-secret-value"}
        onedb("backup", *options, environment=wrong, code=1)
        assert "wrong-secret-value" not in report.read_text()
        assert 'oned_backups_total{result="success"} 3.0' in metrics_of(follower)

        allocate(zone, leader, "too late")
        zone.down()
        request = {"id": "restore-1", "server": follower["name"], "source": location}
        inside = shipped.LocalZone(zone.directory)
        assert inside.load()
        (zone.directory / "one_auth").write_text("oneadmin:another-password\n")
        for name, server in inside.servers.items():
            own = server.environment(
                auth_file=inside.auth_file, zone_endpoint=server.endpoint, bootstrap=""
            )
            asked = {"ONED_REBUILD": json.dumps(request)} | s3.environment()
            said = onedb("prepare", "--config", server.config.path, environment=own | asked)
            assert ("from the backup" in said) == (name == follower["name"])
        inside.start(follower["name"])
        inside.save()
        assert documents(zone, zone.leader()) == ["kept"]
        zone.up()
        for server in zone.listed():
            until(
                lambda s=server: (
                    [m["voter"] for m in status_of(zone, s)["members"]] == [True, True, True]
                ),
                "all are voters again",
            )
            assert documents(zone, server) == ["kept"]
    finally:
        zone.down()
    for _ in range(2):
        onedb("backup-delete", location, environment=environment)
    assert json.loads(onedb("backup-list", "-j", folder, environment=environment)) == []
