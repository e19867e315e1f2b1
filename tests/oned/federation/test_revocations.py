"""What was revoked does not work again when a user's former state returns, in any zone."""

import asyncio
import json

import pytest
from lxml import etree

from oned.api.logins.tickets import Ticket
from oned.model.accounts import users
from oned.model.federation import log
from oned.model.tables.entry import Change
from tests.oned.federation.scenarios import ALICE, add_token, add_user, log_in, scenario, works

THERE_AND_BACK = {
    "disabled": [("user.enable", 2, False), ("user.enable", 2, True)],
    "password": [("user.passwd", 2, "other-word"), ("user.passwd", 2, "a-secret")],
    "driver": [("user.chauth", 2, "public", ""), ("user.chauth", 2, "core", "")],
}


def store_as_before(zone, **values):
    """Change alice as a release that records nothing does."""
    user = users.by_name(zone.database, "alice")
    for name, value in values.items():
        setattr(user, name, value)
    zone.database.apply(Change((user.update(),)))


@pytest.mark.parametrize("change", THERE_AND_BACK)
@pytest.mark.parametrize("by_snapshot", [False, True])
@scenario
async def test_a_former_state_revives_nothing(world, monkeypatch, change, by_snapshot):
    if by_snapshot:
        monkeypatch.setattr(log, "RECORDS_MAX", 1)
    master, _ = zones = await world.federate(2)
    await add_user(master, "alice")
    token = await add_token(master)
    await world.settle()
    logins = [(zone, log_in(zone, it)) for zone in zones for it in (ALICE, token)]
    assert all([await works(*it) for it in logins])
    world.isolate(master)
    for call in THERE_AND_BACK[change]:
        await master(*call)
    await world.settle()
    assert not any([await works(*it) for it in logins])
    for zone in zones:
        assert await works(zone, token) == (change == "driver")  # which never ends a token
        assert await works(zone, log_in(zone))


@scenario
async def test_a_token_with_the_same_text_revives_no_login(world):
    zone = world.add()
    await add_user(zone, "alice")
    token = await add_token(zone, text="same-word")
    login, other = log_in(zone, token), log_in(zone)
    await add_token(zone, text="same-word")
    assert await works(zone, login), "a renewal ends nothing"
    await zone("user.login", "alice", "same-word", 0)
    await add_token(zone, text="same-word")
    assert not await works(zone, login)
    assert await works(zone, other)

    login = log_in(zone, token)
    await zone("user.login", "alice", "same-word", 5, session=ALICE)
    await asyncio.sleep(10)
    await add_token(zone, text="same-word")
    assert not await works(zone, login)


@pytest.mark.parametrize("leave", [("user.delgroup", 2, 100), ("user.chgrp", 2, 101)])
@scenario
async def test_a_groups_token_ends_with_the_membership(world, leave):
    zone = world.add()
    await add_user(zone, "alice")
    for name in ("lab", "office"):
        await zone("group.allocate", name)
    token = await add_token(zone, egid=100, session=None)  # in advance
    await zone("user.chgrp" if leave[0] == "user.chgrp" else "user.addgroup", 2, 100)
    login, full = log_in(zone, token), await add_token(zone)
    assert await works(zone, token)
    await zone(*leave)
    await zone("user.addgroup", 2, 100)
    assert [await works(zone, it) for it in (token, login, full)] == [False, False, True]


@pytest.mark.parametrize(
    ("ended", "back"),
    [({"enabled": False}, ("user.enable", 2, True)), ({"groups": {1}}, ("user.addgroup", 2, 100))],
)
@scenario
async def test_a_token_without_a_serial_stays_ended(world, ended, back):
    zone = world.add()
    await zone("group.allocate", "lab")
    await zone("user.allocate", "alice", "a-secret", "core", [1, 100])
    store_as_before(zone, tokens=[users.LoginToken("old", -1, 100)])
    sessions = ["alice:old", log_in(zone, "alice:old")]
    assert all([await works(zone, it) for it in sessions])
    store_as_before(zone, **ended)
    await zone(*back)
    assert not any([await works(zone, it) for it in sessions])


@scenario
async def test_a_login_of_a_user_without_a_stamp_stays_valid(world):
    zone = world.add()
    await add_user(zone, "alice")
    now, password = zone.services.now(), users.stored_password("core", "a-secret")
    ticket = Ticket(2, f"{now}-{'0' * 16}", now + 60)
    signed = json.dumps(["console ticket", *ticket[:3], "alice", "core", password, None])
    login = str(ticket._replace(signature=zone.services.vault.cipher().sign(signed)))
    await zone("user.update", 2, "LABEL=new", 1)
    await zone("user.enable", 2, True)
    await add_token(zone)
    assert await works(zone, login)


@scenario
async def test_clients_see_no_record(world):
    master, slave = await world.federate(2)
    await add_user(master, "alice")
    for call in THERE_AND_BACK["disabled"]:
        await slave(*call)
    await add_token(slave)
    await slave("user.update", 2, "STAMP=own DENIED=own", 1)
    records = "//USER/STAMP | //USER/DENIED | //LOGIN_TOKEN/SERIAL"
    assert len(etree.fromstring(users.body_of(slave.database, "alice")).xpath(records)) == 3
    for session in (None, ALICE):
        for call in (("user.info", 2), ("userpool.info",)):
            shown = etree.fromstring(await slave(*call, session=session))
            assert not shown.xpath(records)
            assert shown.xpath("//TEMPLATE/STAMP/text() | //TEMPLATE/DENIED/text()") == ["own"] * 2
