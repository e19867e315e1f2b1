"""Each zone fills its own marketplaces, whichever is the master, and all zones export the apps."""

import asyncio
import base64
import itertools
from contextlib import suppress
from types import SimpleNamespace

import pytest

from oned import fsck
from oned.base.errors import ProposalError
from oned.controller.drivers.dummy import DummyConnection
from oned.controller.markets import Markets
from oned.controller.tasks import Tasks
from oned.model.calls.failures import Failure
from oned.model.federation.messages import Forward
from oned.model.tables import orders
from oned.resources.federation import promotion, roles
from oned.resources.reactions import results
from tests.oned.federation.scenarios import ALICE, MARKET, add_user, scenario
from tests.oned.federation.world import Refused, simulated

BOB = "bob:a-secret"
WEB = "NAME=web MARKET_MAD=http BASE_URL=http://127.0.0.1:8 PUBLIC_DIR=/srv BRIDGE_LIST=web"
BUCKET = f"{MARKET} ENDPOINT=http://127.0.0.1:9 BRIDGE_LIST=web"
APP, MD5 = "NAME=app ORIGIN_ID=0", "a" * 32
READY, LOCKED, ERROR, DISABLED = "1", "2", "3", "4"


def open_orders(zone):
    return [orders.OpenOrder.parse(body) for (body,) in zone.rows("SELECT body FROM open_orders")]


def actions(zone):
    return [it.order["work"]["action"] for it in open_orders(zone)]


async def answer(zone, outcome="done"):
    """Give the result of the only open order, as its host would."""
    await asyncio.sleep(0.2)
    (sent,) = open_orders(zone)
    result = {"outcome": outcome, "message": "no space", "details": {"md5": MD5}}
    if sent.kind == "IMAGE":
        result = await DummyConnection("").run(sent.order, print)
    await zone.decide(results.finish, sent, result)
    await asyncio.sleep(0.2)


async def ask(_target, query, _uid):
    return await DummyConnection("").ask(query)


async def stock(zone, text=BUCKET):
    """Create alice's image 0 and marketplace 100, in which this zone's users may publish."""
    zone.changes.ask = ask
    await add_user(zone, "alice")
    await zone("acl.addrule", "200000001", "18000400000000", "9")
    store = await zone("datastore.allocate", "NAME=d DS_MAD=dummy TM_MAD=dummy", -1)
    await zone("datastore.chmod", store, *[-1] * 6, 1, -1, -1)
    await zone("image.allocate", "NAME=os SIZE=7 TYPE=DATABLOCK", store, True)
    await answer(zone)
    await zone("image.chown", 0, 2, 1)
    assert await zone("market.allocate", text) == 100


def publish(zone, text=APP, session=ALICE):
    return zone("marketapp.allocate", text, 100, session=session)


def state(zone, app=0):
    return zone.read("STATE", "marketapp.info", app)


async def assert_at_rest(*zones):
    await asyncio.sleep(1)
    for zone in zones:
        assert fsck.check(zone.database) == []
        for table in ("open_orders", "federation_app_jobs", "federation_app_progress"):
            assert zone.rows(f"SELECT * FROM {table}") == []
        assert zone.rows("SELECT oid FROM image_pool WHERE body LIKE '%<APP_CLONES><ID>%'") == []


@scenario
async def test_a_tenant_publishes_in_a_slave_and_deletes_in_any_zone(world):
    master, slave, other = await world.federate(3)
    await stock(slave)
    assert await master.read("ZONE_ID", "market.info", 100) == "100"
    assert await publish(slave) == 0
    with pytest.raises(Refused, match="1 active clone operations"):
        await slave("image.delete", 0, session=ALICE)
    await world.settle()
    assert [actions(it) for it in world.zones] == [[], ["publish"], []]
    assert [fsck.check(it.database) for it in world.zones] == [[], [], []]
    sent = slave.changes.read(results.decrypted, open_orders(slave)[0].order)
    assert sent["work"]["bucket"]["secret_key"] == "hidden"
    assert await state(other) == LOCKED
    await answer(slave)
    shown = "concat(STATE, ' ', UNAME, ' ', ZONE_ID, ' ', SIZE, ' ', MD5)"
    assert await other.read(shown, "marketapp.info", 0) == f"1 alice 100 7 {MD5}"
    await slave("marketapp.enable", 0, False, session=ALICE)
    assert await state(master) == DISABLED
    await other("marketapp.delete", 0, session=ALICE)
    await world.settle()
    assert [actions(it) for it in world.zones] == [[], ["unpublish"], []]
    assert open_orders(slave)[0].order["work"]["key"] == sent["work"]["key"]
    await answer(slave)
    await slave("market.delete", 100)
    await assert_at_rest(*world.zones)
    assert master.names("marketplaceapp_pool") == []


@scenario
async def test_the_slave_checks_its_own_objects_and_refusals_change_nothing(world):
    master, slave = await world.federate(2)
    await stock(slave)
    await add_user(slave, "bob")
    kernel = 'OS=[KERNEL="/boot/k"]'
    await slave("template.allocate", f"NAME=t {kernel}")
    encoded = base64.b64encode(kernel.encode()).decode()
    vm = f'NAME=vm TYPE=VMTEMPLATE ORIGIN_ID=-1 APPTEMPLATE64="{encoded}"'
    for zone, text, session, message in (
        (slave, APP, BOB, "Not authorized to perform USE IMAGE"),
        (slave, "NAME=app ORIGIN_ID=9", ALICE, r"image \[9\]"),
        (slave, vm, ALICE, "restricted attribute OS/KERNEL"),
        (slave, f"{vm} FROM_TEMPLATE=0", ALICE, "Not authorized to perform USE TEMPLATE"),
        (master, APP, None, "belongs to zone 100, and takes new apps only there"),
    ):
        with pytest.raises(Refused, match=message):
            await publish(zone, text, session)
    world.isolate(slave)
    with pytest.raises(Refused, match="Nothing was changed: this call needs the master"):
        await publish(slave)
    await world.settle()
    await slave("template.chown", 0, 2, 1)
    assert await publish(slave, f"{vm} FROM_TEMPLATE=0") == 0
    assert await master.read("concat(STATE, //FROM_TEMPLATE)", "marketapp.info", 0) == READY
    with pytest.raises(Refused, match="Not authorized to perform MANAGE MARKETPLACEAPP"):
        await slave("marketapp.delete", 0, session=BOB)
    await slave("marketapp.delete", 0, session=ALICE)
    await assert_at_rest(master, slave)
    assert master.names("marketplaceapp_pool") == []


@scenario
async def test_a_slave_exports_the_masters_app_with_its_keys_rights_and_quotas(world):
    master, slave = await world.federate(2)
    await stock(master)
    await publish(master)
    await answer(master)
    bob = await add_user(slave, "bob")
    slave.changes.ask = ask
    store = await slave("datastore.allocate", "NAME=d DS_MAD=dummy TM_MAD=dummy", -1)
    await slave("datastore.chmod", store, *[-1] * 6, 1, -1, -1)
    await slave("user.quota", bob, f"DATASTORE=[ID={store}, IMAGES=1]")

    def export(name):
        return slave("image.allocate", f"NAME={name} FROM_APP=0", store, True, session=BOB)

    everybody = "SELECT oid FROM acl WHERE resource = 0x18000400000000 AND rights = 1"
    await slave("acl.delrule", slave.rows(everybody)[0][0])
    with pytest.raises(Refused, match="Not authorized to perform USE MARKETPLACEAPP"):
        await export("first")
    await slave("marketapp.chmod", 0, *[-1] * 6, 1, -1, -1, session=ALICE)
    world.isolate(slave)
    assert await export("first") == 0
    sent = slave.changes.read(results.decrypted, open_orders(slave)[0].order)["work"]["origin"]
    assert sent["path"].startswith("http://127.0.0.1:9/b/marketapp-0-")
    assert "X-Amz-Credential=id%2F" in sent["path"]
    assert sent["reading"]["checksums"] == {"md5": MD5}
    assert b"hidden" not in slave.backup()
    with pytest.raises(Refused, match="limit of 1 reached for IMAGES quota"):
        await export("second")
    assert await master.read("//IMAGES_USED", "user.info", bob) == ""


@scenario
async def test_a_result_waits_for_the_end_of_a_partition(world):
    master, slave = await world.federate(2)
    await stock(slave)
    await publish(slave)
    world.isolate(slave)
    await answer(slave)
    slave.fail_over()
    await asyncio.sleep(30)
    assert (await state(master), await slave.read("STATE", "image.info", 0)) == (LOCKED, "1")
    await world.settle()
    await assert_at_rest(master, slave)
    assert await state(slave) == READY


@scenario
async def test_failures_cancellation_and_a_second_delete(world):
    master, slave = await world.federate(2)
    await stock(slave)
    await publish(slave)
    await answer(slave, "failed")
    assert "into marketplace: no space" in await master.read("//ERROR", "marketapp.info", 0)
    await slave("marketapp.delete", 0, session=ALICE)
    await answer(slave, "failed")  # An app in ERROR goes all the same.
    await publish(slave)
    await master("marketapp.delete", 1, session=ALICE)
    await world.settle()
    assert [it.purpose for it in open_orders(slave)] == ["cancel"]
    with pytest.raises(Refused, match="Not authorized to perform ADMIN"):
        await slave("marketapp.delete", 1, session=ALICE)
    await master("marketapp.delete", 1)
    await assert_at_rest(master, slave)
    assert slave.names("marketplaceapp_pool") == []


@scenario
async def test_an_image_that_is_gone_before_the_copy_fails_the_app(world):
    master, slave = await world.federate(2)
    await stock(slave)
    world.loses = lambda request: isinstance(request, Forward) and not world.isolate(slave)
    master.changes.federation_changed = lambda: None  # The slave's pull is not answered early.
    with pytest.raises(Refused, match="Outcome unknown"):
        await publish(slave)
    world.loses = lambda _request: False
    await slave("image.delete", 0)
    await answer(slave)
    master.fail_over()
    await world.settle()
    await assert_at_rest(master, slave)
    assert await state(slave) == ERROR


@pytest.mark.parametrize("force", [False, True])
@scenario
async def test_a_copy_that_began_before_the_federation_outlasts_a_promotion(world, force):
    master, slave = world.add(), world.add()
    await stock(master)
    await publish(master)
    assert master.rows("SELECT * FROM federation_app_jobs") == []
    await slave.join(master)
    await world.settle()
    await slave.decide(promotion.promote, force=force)
    await world.settle()
    await answer(master)
    await assert_at_rest(master, slave)
    assert (slave.status.role, await state(slave)) == ("master", READY)


@scenario
async def test_a_deposed_master_releases_the_image_of_an_app_that_is_lost(world):
    master, slave = await world.federate(2)
    await stock(master)
    await world.settle()
    world.isolate(master)
    await publish(master)
    await slave.decide(promotion.promote, force=True)
    await asyncio.sleep(1)
    assert actions(master) == ["publish"]
    await world.settle()
    await assert_at_rest(master, slave)
    assert master.names("marketplaceapp_pool") == []


@scenario
async def test_a_zone_that_leaves_finishes_its_copy_alone(world):
    master, slave = await world.federate(2)
    await stock(slave)
    await publish(slave)
    await slave.decide(roles.leave)
    await answer(slave)
    await assert_at_rest(master, slave)
    assert (await state(master), await state(slave)) == (ERROR, READY)
    await master("marketapp.delete", 0)
    await slave("marketapp.delete", 0)
    await answer(slave)
    assert master.names("marketplaceapp_pool") == slave.names("marketplaceapp_pool") == []


@scenario
async def test_only_its_own_zone_measures_a_marketplace(world):
    master, slave = await world.federate(2)
    await stock(slave, WEB)
    world.isolate(slave)
    tasks = Tasks(world.sources.now)
    Markets(master.changes, SimpleNamespace(), tasks).load()
    assert ("marketplace", 100) not in tasks
    Markets(slave.changes, SimpleNamespace(ask=ask), tasks).load()
    await asyncio.sleep(10)
    await world.settle()
    await asyncio.sleep(61)
    space = (await ask(None, {"query": "measure"}, 0))["space"]
    assert await master.read("TOTAL_MB", "market.info", 100) == str(space["total_mb"])
    tasks.cancel_all()


async def publish_promote_and_delete(world, step):
    """Return whether the step was reached."""
    master, slave = await world.federate(2)
    await stock(slave)
    given = {}

    async def until(is_done, attempt):
        for _ in range(50):
            if is_done():
                return
            with suppress(ProposalError, Failure, Refused):
                await attempt()
            await world.settle()
        raise AssertionError("it never works")

    def note(zone, _change):
        given.update({it.order["id"]: (zone, it.purpose) for it in open_orders(zone)})

    def has(text):
        return lambda: master.rows("SELECT 1 FROM marketplaceapp_pool WHERE instr(body, ?)", text)

    world.steps, world.applied = itertools.count(), note
    world.at_step = lambda number: [zone.fail_over() for zone in world.zones if number == step]
    await until(has("<NAME>app<"), lambda: publish(slave))
    await until(has(MD5), lambda: answer(slave) if open_orders(slave) else asyncio.sleep(0))
    await until(has("<STATE>2<"), lambda: slave("marketapp.delete", 0, session=ALICE))
    await until(lambda: slave.status.role == "master", lambda: slave.decide(promotion.promote))
    await until(
        lambda: not has("app")(), lambda: answer(slave) if open_orders(slave) else asyncio.sleep(0)
    )
    is_reached, world.at_step = next(world.steps) > step, lambda _number: None
    await assert_at_rest(master, slave)
    assert list(given.values()) == [(slave, "publish"), (slave, "remove")]
    return is_reached


def test_both_leaders_may_die_at_any_step(tmp_path):
    for step in itertools.count():
        if not simulated(publish_promote_and_delete, tmp_path, step, seed=step):
            break
    assert step > 30
