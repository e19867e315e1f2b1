"""Fixtures of every kind are created, changed and deleted in a real zone, with a fault at one call.

Each object must exist once, be as declared, and be gone in the end. Being killed at a read is like
being killed after the write before it, so only writes are counted.
"""

import asyncio
import itertools
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import pytest

from lab.operatorlab.fixtures import build_specs
from oned.cli.client import Client
from onezone_operator.errors import ZoneError, ZoneUnreachable
from onezone_operator.fixtures.subject import SETTLE_SECONDS
from tests.oned.processes.local_zone import LocalZone
from tests.operator.support.cloud import (
    NOUNS,
    CloudWorld,
    Send,
    cloud_world,
    declare_cloud,
    undisturbed,
)

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

BASE = "base"
"""The name of the objects that a single fixture refers to."""

CHANGES = {
    "OneCluster": {},
    "OneHost": {"state": "Disabled", "cluster": "default"},
    "OneDatastore": {"clusters": [BASE]},
    "OneNetwork": {"addressRanges": [{"type": "ETHER", "size": 3}]},
    "OneImage": {"persistent": True},
    "OneTemplate": {"owner": "oneadmin"},
    "OneSecurityGroup": {"rules": []},
    "OneVDC": {"groups": ["users"], "clusters": [], "hosts": ["*"]},
    "OneGroup": {"mayCreate": ["IMAGE"], "quotas": {"vms": 6}},
    "OneUser": {"secondaryGroups": ["users"], "enabled": False},
}

_NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def zone(tmp_path_factory):
    async def fill():
        async with cloud_world(made) as world:
            declare_cloud(world, BASE)
            await world.until_in_sync()

    made = LocalZone(tmp_path_factory.mktemp("zone"), servers=1)
    made.up()
    try:
        asyncio.run(fill())
        yield made
    finally:
        made.down()


async def live(world: CloudWorld, kind: str) -> None:
    """Take one fixture through its life, and check each stage."""
    name, noun = f"life-{next(_NUMBERS)}", NOUNS[kind]
    world.set_secret(f"onezone-{BASE}", password="password")
    spec = build_specs(BASE)[kind]
    if kind == "OneTemplate":
        spec["attributes"] |= {"DISK": {"IMAGE_ID": 0}, "NIC": {"NETWORK_ID": 0}}
    if kind == "OneVDC":
        spec["networks"] = ["*"]
    if kind == "OneGroup":
        del spec["quotas"]["networks"]
    ids = set()
    for change in (spec, CHANGES[kind] | {"attributes": spec.get("attributes", {}) | {"A": "b"}}):
        world.set(kind, name, deletionPolicy="Delete", **change)
        await world.until_in_sync(seconds=7)
        assert world.named(noun, name) == [world.oid(kind, name)]
        ids.add(world.oid(kind, name))
    (oid,) = ids
    found = world.info(noun, oid)
    assert found.findtext("TEMPLATE/A") == "b"
    assert len(found.findall("AR_POOL/AR")) == (kind == "OneNetwork")
    world.remove(kind, name)
    await world.until_in_sync(seconds=7)
    assert not world.named(noun, name)


@pytest.mark.parametrize("kind", NOUNS)
async def test_the_operator_is_killed_after_every_write(zone, kind):
    for number in itertools.count(1):
        async with cloud_world(zone) as world:
            world.killed_after = world.calls + number
            await live(world, kind)
            if not world.cuts:
                break
    assert number > 10


@dataclass
class Fault:
    """One call gets no answer. A late one arrives as soon as the zone would accept it."""

    world: CloudWorld
    number: int
    kind: str
    late: Send | None = None
    deadline: datetime = datetime.min.replace(tzinfo=UTC)

    async def __call__(self, _: str, send: Send):
        if len(self.world.zone_writes) == self.number:
            if self.kind == "unanswered":
                await send()
            elif self.kind == "late":
                self.late, self.deadline = send, self.world.now + timedelta(seconds=SETTLE_SECONDS)
            raise ZoneUnreachable("no answer")
        answer = await send()
        if self.late is not None and self.world.now < self.deadline:
            with suppress(ZoneError):
                await self.late()
                self.late = None
        return answer


@pytest.mark.parametrize("fault", ["dropped", "unanswered", "late"])
@pytest.mark.parametrize("kind", NOUNS)
async def test_every_call_to_the_zone_fails(zone, kind, fault):
    for number in itertools.count(1):
        async with cloud_world(zone) as world:
            world.intercept = Fault(world, number, fault)
            await live(world, kind)
            if len(world.zone_writes) < number:
                break
    assert number > 4


@pytest.mark.parametrize("kind", ["OneTemplate", "OneCluster"])
async def test_a_fixture_that_is_deleted_waits_for_its_unanswered_creation(zone, kind):
    name, late = f"late-{next(_NUMBERS)}", []

    async def hold(_, send):
        late.append(send)
        raise ZoneUnreachable("no answer")

    async with cloud_world(zone) as world:
        world.intercept = hold
        world.set(kind, name, deletionPolicy="Delete")
        await world.run_fixtures()
        world.intercept = undisturbed
        world.remove(kind, name)
        await world.run_fixtures(3)
        await late[0]()
        await world.until_in_sync()
        assert not world.named(NOUNS[kind], name)


async def test_the_leader_is_killed_in_every_call(tmp_path):
    """A whole cloud comes and goes. The first call of each method on each kind meets a kill."""
    zone, killed, turn = LocalZone(tmp_path), Counter(), asyncio.Lock()

    async def kill(method, send):
        async with turn:
            if killed[method]:
                return await send()
            killed[method] += 1
            leader = zone.leader()
            world.client.endpoint = leader["endpoint"]
            sent = asyncio.ensure_future(send())
            # Before, during or after the commit, which takes a few milliseconds.
            await asyncio.sleep(0.002 * (len(killed) % 5))
            zone.kill(leader)
            await asyncio.wait([sent])
            await asyncio.to_thread(zone.up)
            world.client.endpoint = zone.leader()["endpoint"]
            world.admin = Client(world.client.endpoint, zone.session, 60)
            return sent.result()

    zone.up()
    try:
        async with cloud_world(zone) as world:
            world.intercept = kill
            declare_cloud(world, "cloud", deletionPolicy="Delete")
            await world.until_in_sync()
            for kind, noun in NOUNS.items():
                assert world.named(noun, "cloud") == [world.oid(kind, "cloud")]
            for key in world.fixtures():
                world.remove(*key)
            await world.until_in_sync()
            assert not [noun for noun in NOUNS.values() if world.named(noun, "cloud")]
            assert "Kept" not in world.reasons("cloud")
    finally:
        zone.down()
    assert {f"one.{noun}.{it}" for noun in NOUNS.values() for it in ("allocate", "delete")} < set(
        killed
    )
