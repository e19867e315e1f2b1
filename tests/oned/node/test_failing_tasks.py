"""A bug in a minor task is visible but stops no server. One in the database's recovery does."""

import pytest

from oned.base.errors import DatabaseFull
from oned.node.fitness.watch import FitnessWatch
from tests.oned.node.zone_of_nodes import running_zone, until

pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("virtual_time")]


def bug(*_arguments, **_options):
    raise ZeroDivisionError


async def test_a_bug_that_all_servers_hit_is_listed_and_the_zone_goes_on(tmp_path, monkeypatch):
    async with running_zone(tmp_path) as zone:
        leader = await zone.leader()

        def problems():
            servers = leader.fitness.overview().servers
            return {(problem.server, problem.name) for it in servers for problem in it.problems}

        with monkeypatch.context() as patch:
            patch.setattr(FitnessWatch, "_assess", bug)
            await until(lambda: (leader.settings.name, "task_failing") in problems())
            await zone.write("meanwhile")
        # The followers' reports arrive again, so their tasks have been restarted.
        await until(lambda: len(problems()) == 3)


async def test_a_bug_in_the_recovery_stops_the_server(tmp_path, monkeypatch):
    async with running_zone(tmp_path, servers=1) as zone:
        leader = await zone.leader()
        monkeypatch.setattr(leader.store, "resume", bug)
        leader.store.trouble(DatabaseFull("no space left"))
        await until(leader.failed.done)
        assert isinstance(leader.failed.exception(), ZeroDivisionError)
