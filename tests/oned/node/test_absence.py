"""A zone that lost its majority says so in the log of those who are left."""

import pytest
from structlog.testing import capture_logs

from oned.node import leaderless
from tests.oned.node.zone_of_nodes import running_zone, until

pytestmark = pytest.mark.integration


async def test_a_lost_majority_is_an_error_until_it_is_back(tmp_path, monkeypatch):
    monkeypatch.setattr(leaderless, "AGAIN_SECONDS", 0.5)
    async with running_zone(tmp_path) as zone:
        with capture_logs() as logs:
            await zone.write("calm")
            await zone.stop("server-1", wipe=True)
            await zone.stop("server-2")
            # An election between the two stops may last long enough to be an error of its own.
            both = "server-1,server-2"
            error = await until(lambda: next((e for e in logs if e.get("missing") == both), None))
            assert error["log_level"] == "error"
            assert "no leader: the majority" in error["event"]
            assert (error["reached"], error["needed"]) == (1, 2)
            await zone.start("server-1")
            error = await until(lambda: next((e for e in logs if "lost_database" in e), None))
            assert "too few servers have the database" in error["event"]
            assert (error["lost_database"], error["missing"]) == ("server-1", "server-2")
            await zone.start("server-2")
            await until(lambda: [e for e in logs if e["event"] == "there is a leader again"])
