"""``oned while-leading`` runs a program once in a zone of real servers, through failovers."""

import asyncio
import signal
import subprocess
import sys

import pytest

from lab.zonelab.zone import Zone
from oned.cli.server.leading import leading_term

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

# It ignores SIGTERM, and its child holds the lock. A second one at the same time ends with code 1.
PROGRAM = 'trap "" TERM; flock -n "$1/lock" sh -c \'echo $0 >>"$1/runs"; sleep 280\' "$0" "$1"'


async def test_the_program_follows_the_leader_and_never_runs_twice(tmp_path):
    zone, runs, supervisors = Zone(tmp_path / "zone"), tmp_path / "runs", []
    runs.touch()

    async def runs_beside_leader(count):
        async with asyncio.timeout(90):
            while len(started := runs.read_text().split()) < count or (
                started[-1] != await zone.leader()
            ):
                assert [each.poll() for each in supervisors] == [None] * 3
                await asyncio.sleep(0.1)
        return started[-1], len(started)

    try:
        await zone.found(3)
        for name, server in zone.local.servers.items():
            command = [
                "while-leading",
                "-c",
                server.config.path,
                "sh",
                "-c",
                PROGRAM,
                name,
                tmp_path,
            ]
            supervisors.append(subprocess.Popen([sys.executable, "-m", "oned", *command]))  # noqa: ASYNC220
        leader, count = await runs_beside_leader(1)
        await zone.kill(leader)
        await zone.start(leader)
        leader, count = await runs_beside_leader(count + 1)
        assert await zone.is_whole(60)
        zone.signal(leader, signal.SIGSTOP)
        _, count = await runs_beside_leader(count + 1)
        zone.signal(leader, signal.SIGCONT)
        assert await zone.is_whole(60)
        await zone.stop(await zone.leader())  # it transfers leadership first
        await runs_beside_leader(count + 1)
        assert [each.poll() for each in supervisors] == [None] * 3
    finally:
        for each in supervisors:
            each.terminate()
        codes = [each.wait(30) for each in supervisors]
        await zone.close()
    assert codes == [0] * 3
    locking = await asyncio.create_subprocess_exec("flock", "-w", "5", tmp_path / "lock", "true")
    assert await locking.wait() == 0


@pytest.mark.parametrize(
    ("change", "term"),
    [
        ({}, 4),
        ({"state": "solo"}, 4),
        ({"state": "follower"}, None),
        ({"serving": False, "activation": None}, None),
        ({"activation": "inactive"}, None),
        ({"activation": "asking"}, None),
    ],
)
def test_a_standby_or_a_copy_of_a_zone_runs_nothing(change, term):
    status = {"state": "leader", "serving": True, "activation": "active", "term": 4}
    assert leading_term(status | change) == term
