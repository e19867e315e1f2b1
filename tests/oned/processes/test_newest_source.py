"""Real servers: ``onedb restore`` takes the newest source, and ends with a zone that works."""

from __future__ import annotations

import pytest

from oned.cli.command import exit_code
from oned.cli.programs.onezone.reclaim import reclaim
from oned.cli.toolkit import outages
from tests.oned.processes.backups import until
from tests.oned.processes.local_zone import LocalZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]


def test_reclaim_needs_a_leader(tmp_path, monkeypatch, capsys):
    zone = LocalZone(tmp_path / "zone", servers=2)
    monkeypatch.setenv("ONE_AUTH", str(zone.directory / "one_auth"))
    monkeypatch.setattr(outages, "OUTAGE_SECONDS", 1)
    try:
        zone.up()
        leader = zone.leader()
        (follower,) = (server for server in zone.listed() if server != leader)
        words = ["--endpoint", follower["endpoint"]]
        assert exit_code(reclaim, "reclaim", words) == 0
        assert "Nothing differs" in capsys.readouterr().out
        zone.kill(leader)
        until(lambda: not zone.status(follower)["serving"], "it misses its leader")
        assert exit_code(reclaim, "reclaim", words) != 0
        output = capsys.readouterr()
        assert (output.out, "Cannot process request" in output.err) == ("", True)
    finally:
        zone.down()
