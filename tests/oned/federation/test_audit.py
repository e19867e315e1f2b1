"""A change has its audit record in the zone that has made it."""

import json
import xmlrpc.client

import pytest

from oned.api.steps.request import Envelope
from oned.model.accounts.groups import Group
from oned.model.audit import sentences
from oned.resources.federation import differences, shared
from oned.template import Template
from oned.transactions.fair_scheduling import Work
from tests.oned.federation.scenarios import ALICE, add_user, scenario


async def trail(zone, *, session=None):
    return [json.loads(it) for it in (await zone("zone.audit", session=session)).split("\n")[1:]]


@scenario
async def test_the_master_records_a_forwarded_call_with_its_zone_and_address(world):
    master, slave = await world.federate(2)
    before = [len(await trail(it)) for it in (master, slave)]
    body = xmlrpc.client.dumps((slave.session, "shop"), "one.group.allocate").encode()
    work = Work(slave.services.turns.account(None), address="127.0.0.9")
    await slave.dispatcher.answer(Envelope(body, work))
    await world.settle()
    (record,) = (await trail(master))[before[0] :]
    assert (record["call"], record["address"]) == ("one.group.allocate", "127.0.0.9")
    assert record["from_zone"] == slave.services.zone_id
    assert (record["changes"][0]["name"], record["changes"][0]["event"]) == ("shop", "created")
    assert len(await trail(slave)) == before[1]


@scenario
async def test_a_denial_is_recorded_where_it_is_made_and_where_it_arrives(world):
    master, slave = await world.federate(2)
    await add_user(master, "alice")
    await world.settle()
    world.isolate(slave)
    await slave("user.enable", 2, False)
    await world.settle()
    made, arrived = [(await trail(it))[-1] for it in (slave, master)]
    assert (made["call"], made["user"]) == ("one.user.enable", "oneadmin")
    assert (arrived["call"], arrived["via"]) == ("federation.denial", "server")
    assert made["objects"] == arrived["objects"]
    assert made["objects"] == [{"type": "user", "id": 2, "owner": 2, "name": "alice"}]
    assert made["changes"][0]["values"] == {"revoked_in_this_zone": {"added": ["account"]}}
    assert arrived["changes"][0]["values"] == {"enabled": {"old": True, "new": False}}


@scenario
async def test_after_a_join_no_tenant_sees_the_records_of_a_former_user_with_their_id(world):
    master, slave = world.add(), world.add()
    await add_user(master, "alice")
    await add_user(slave, "former")
    await slave.join(master)
    await world.settle()
    assert (await trail(slave))[0]["parameters"]["username"] == "former"
    assert await trail(slave, session=ALICE) == []


@scenario
async def test_accounts_that_return_to_a_restored_master_are_recorded(world):
    master, *slaves = await world.federate(3)
    backup = master.backup()
    await add_user(master, "alice")
    await master("user.addgroup", 2, 0)
    await world.settle()
    master.restore(backup)
    await world.settle()
    records = [record for record in await trail(master) if record["call"] == "federation.recover"]
    changes = {record["parameters"]["object"]: record["parameters"]["change"] for record in records}
    assert changes["user 2 (alice)"] == "created"
    assert changes["user 2 in group 0 (administrators)"] == "created"
    texts = [text for record in records for text in sentences.of_changes(record)]
    assert "group oneadmin (0): users added: alice (2)" in texts
    assert records[0]["from_zone"] in {slave.services.zone_id for slave in slaves}


@pytest.mark.parametrize("part", shared.PARTS)
def test_no_shared_row_is_named_by_its_table(part):
    row = (part.only or 1, *[1] * (len(part.table.columns) - 1))
    name = differences.name_of(part, row)
    assert part.table.name not in name
    assert "/" not in name.partition("(")[0]


@pytest.mark.parametrize("text", ["OIDC_GROUP=staff", 'GROUP_DN="cn=staff"', 'TEAM="cn=a,dc=b"'])
def test_a_new_mapping_of_a_group_grants_rights(text):
    part = next(part for part in shared.PARTS if part.model is Group)
    plain, mapped = (
        Group(oid=0, name="oneadmin", template=Template.parse(content)).row()
        for content in ("NOTE=staff", text)
    )
    for before in (None, plain):
        assert differences.meaning(part, before, mapped).grants
    for before in (None, mapped):
        assert not differences.meaning(part, before, plain).grants
