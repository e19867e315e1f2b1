"""A leader that steps down logs the reason, once."""

import pytest
from structlog.testing import capture_logs

from oned.base.errors import DatabaseFull
from oned.model.tables.entry import Change
from oned.raft.leader_state import Ending
from oned.raft.messages import AppendReply
from oned.raft.types import Configuration
from tests.oned.node.zone_of_nodes import running_zone, until

pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("virtual_time")]


async def lose_quorum(zone, leader):
    await zone.stop("server-1")


async def hear_higher_term(zone, leader):
    leader.core.receive(zone.runtime.now(), AppendReply(leader.core.term + 1, 1, 0, False, 0, 0))


async def transfer(zone, leader):
    assert await leader.transfer_leadership()


async def remove(zone, leader):
    before = leader.configuration()
    rest = Configuration(before.members[1:], level=before.level)
    await leader.propose(Change(), term=leader.core.term, configuration=rest)


async def fill_disk(zone, leader):
    leader.store.trouble(DatabaseFull("no space left"))


async def miss_deadline(zone, leader):
    with leader.commits.pause():
        await until(lambda: not leader.commits.is_writing)
        leader._status.begin_wait()
        await until(lambda: not leader.core.is_leading)


async def restart(zone, leader):
    leader.restart()


CAUSES = [
    (lose_quorum, Ending.NO_QUORUM, "ok"),
    (hear_higher_term, Ending.HIGHER_TERM, "ok"),
    (transfer, Ending.TRANSFERRED, "ok"),
    (remove, Ending.REMOVED, "ok"),
    (fill_disk, Ending.DATABASE, "full"),
    (miss_deadline, Ending.DATABASE, "stuck"),
    (restart, Ending.RESTARTED, "ok"),
]


@pytest.mark.parametrize(("cause", "ending", "database"), CAUSES)
async def test_the_reason_is_logged(tmp_path, cause, ending, database):
    async with running_zone(tmp_path, servers=3 if cause is miss_deadline else 2) as zone:
        await zone.write("settled")
        leader = await zone.leader()
        term = leader.core.term
        with capture_logs() as logs:
            await cause(zone, leader)
            (line,) = await until(lambda: [e for e in logs if e["event"] == "stepped down"])
        assert (line["reason"], line["database"], line["led_term"]) == (
            ending.value,
            database,
            term,
        )


async def test_every_reason_is_covered():
    assert {ending for _, ending, _ in CAUSES} == set(Ending)
