"""Clients see their own writes through every server, and a removed server answers nothing."""

import asyncio

import aiohttp
import pytest

from oned.api.freshness import GRACE_SECONDS, REMOVED
from oned.telemetry.admin import readiness
from tests.oned.node.zone_of_nodes import until
from tests.oned.node.zone_with_api import LINEARIZABLE, Client, ZoneWithApi

LEADER, FOLLOWER, OTHER = "server-0", "server-1", "server-2"
STALE = {"X-One-Consistency": "stale"}


class Zone(ZoneWithApi):
    http: aiohttp.ClientSession

    async def call(self, name, method, *parameters, session="oneadmin:secret", headers=None):
        client = Client(self.http, self.url(name), session=session)
        return await client.call(f"one.{method}", *parameters, headers=headers)

    async def join(self, name, server_id):
        it = self.member(name, server_id)
        text = f"SERVER=[NAME={name},ENDPOINT={it.endpoint},ENDPOINT_PEER={it.peer_endpoint}]"
        assert await self.call(LEADER, "zone.addserver", 0, text) == ("ok", 0)
        await self.until_voter(server_id)

    async def late(self, write, then):
        """Make the second call while the follower has not applied the first one."""
        with self.nodes[FOLLOWER].commits.pause():
            assert (await write)[0] == "ok"
            answer = asyncio.ensure_future(then)
            await asyncio.sleep(0.2)
        return await answer


@pytest.fixture
async def zone(tmp_path, virtual_time):
    zone = Zone(tmp_path)
    await zone.start(LEADER, seed=True)
    await zone.leader()
    async with aiohttp.ClientSession() as zone.http:
        for number, name in enumerate((FOLLOWER, OTHER), 1):
            await zone.start(name)
            await zone.join(name, number)
        yield zone
    for name in list(zone.nodes):
        await zone.stop(name)


async def test_a_follower_catches_up_before_it_reads_unless_stale_is_wanted(zone):
    outcome, text = await zone.late(
        zone.call(FOLLOWER, "group.allocate", "a"), zone.call(FOLLOWER, "group.info", 100)
    )
    assert (outcome, "<NAME>a</NAME>" in text) == ("ok", True)
    assert ("one.group.info", "success") not in zone.calls[LEADER]
    assert await zone.late(
        zone.call(LEADER, "group.allocate", "b"),
        zone.call(FOLLOWER, "group.info", 101, headers=STALE),
    ) == ("refused", "[one.group.info] Error getting group [101].")


async def test_a_new_user_logs_in_at_a_follower_at_once(zone):
    for name, call in {
        "reads": ("user.info", -1),
        "writes": ("document.allocate", "A=1", 1),
        "uploads": ("document.allocate", "A=" + "x" * 100_000, 1),
    }.items():
        outcome, text = await zone.late(
            zone.call(LEADER, "user.allocate", name, "password", "core"),
            zone.call(FOLLOWER, *call, session=f"{name}:password"),
        )
        assert outcome == "ok", text
    _, text = await zone.late(
        zone.call(LEADER, "user.passwd", 2, "new-word"),
        zone.call(FOLLOWER, "user.info", -1, session="reads:password"),
    )
    assert "couldn't be authenticated" in text


async def test_a_read_does_not_wait_for_the_delayed_commit_index(zone):
    await zone.call(LEADER, "group.allocate", "a")
    leadership = zone.nodes[LEADER].core.leadership
    leadership.tell_commit_at = leadership.next_heartbeat = due = zone.runtime.now() + 0.5
    assert (await zone.call(FOLLOWER, "group.info", 100))[0] == "ok"
    assert zone.runtime.now() < due


async def test_a_follower_that_cannot_catch_up_forwards_the_read(zone):
    with zone.nodes[FOLLOWER].commits.pause():
        await zone.call(LEADER, "group.allocate", "a")
        assert (await zone.call(FOLLOWER, "group.info", 100))[0] == "ok"
    assert zone.calls[LEADER][-1] == ("one.group.info", "success")


async def test_a_restarted_server_waits_for_a_leader_but_only_once(zone):
    await zone.stop(FOLLOWER)
    await zone.call(LEADER, "group.allocate", "a")
    node = await zone.start(FOLLOWER)
    assert (await zone.call(FOLLOWER, "group.info", 100))[0] == "ok"
    await zone.stop(OTHER)
    await zone.stop(LEADER)
    await until(lambda: not node.core.serving)
    started = zone.runtime.now()
    for _ in range(5):
        assert (await zone.call(FOLLOWER, "group.info", 100))[0] == "ok"
    assert zone.runtime.now() - started < 2 * GRACE_SECONDS
    assert (await zone.call(FOLLOWER, "group.info", 100, headers=LINEARIZABLE))[0] == "refused"


@pytest.mark.parametrize("is_running", [True, False])
async def test_a_removed_server_answers_nothing_until_it_is_added_again(zone, is_running):
    async def check_refusals():
        for call in (("user.info", 0), ("group.allocate", "a"), ("zone.raftstatus",)):
            assert await zone.call(FOLLOWER, *call) == ("refused", f"[one.{call[0]}] {REMOVED}")
        assert REMOVED in (await zone.call(FOLLOWER, "user.info", 0, headers=STALE))[1]
        async with zone.http.get(zone.url(FOLLOWER).replace("RPC2", "backup")) as response:
            assert (response.status, await response.text()) == (503, f"{REMOVED}\n")
        assert "removed" in readiness(zone.nodes[FOLLOWER].report())

    if not is_running:
        await zone.stop(FOLLOWER)
    assert await zone.call(LEADER, "zone.delserver", 0, 1) == ("ok", 0)
    if not is_running:
        await zone.start(FOLLOWER)
    await check_refusals()
    await zone.stop(FOLLOWER)
    for name in (LEADER, OTHER):  # so that only its own disk can tell it
        zone.peers[name]._stopping = True
    await zone.start(FOLLOWER)
    await check_refusals()
    for name in (LEADER, OTHER):
        zone.peers[name]._stopping = False
    await zone.join(FOLLOWER, 3)
    await until(lambda: readiness(zone.nodes[FOLLOWER].report()) is None)
    assert await zone.call(FOLLOWER, "group.allocate", "a") == ("ok", 100)
    assert not list(zone.directory.glob("*/*.removed"))


async def test_a_member_that_is_not_ahead_cannot_declare_a_removal(zone):
    await zone.call(FOLLOWER, "zone.info", 0)
    peers = zone.peers[OTHER]
    peers.refuse(peers.link(FOLLOWER), f"{FOLLOWER} is not a member of this zone")
    await until(lambda: OTHER in zone.peers[FOLLOWER]._refusals)
    assert (await zone.call(FOLLOWER, "zone.info", 0))[0] == "ok"
