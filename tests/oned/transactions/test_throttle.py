"""Bulk writes wait while other users write."""

from dataclasses import replace

import pyone
import pytest

from oned.api.server import ApiServer
from oned.config.settings import XmlRpcSettings
from oned.model.access.callers import SERVER
from oned.transactions import throttle
from oned.transactions.throttle import ACTIVE_SECONDS, BULK, Schedule
from tests.oned.api.conftest import ONEADMIN, Client, config, database

__all__ = ["config", "database"]  # fixtures

ALICE, BOB = (replace(SERVER, uid=uid, gid=1, groups=frozenset({1})) for uid in (2, 3))
RATE = 1000
TYPE = 200


@pytest.mark.parametrize(
    ("changes", "seconds"),
    [
        pytest.param([(BOB, 1), (ALICE, BULK + RATE)], 1, id="by the rate"),
        pytest.param([(BOB, 1), (BOB, BULK + RATE)], 1, id="shared by users"),
        pytest.param([(BOB, 1), (ALICE, 1), (ALICE, 1), (ALICE, BULK + RATE)], 1, id="not hidden"),
        pytest.param([(BOB, 1), (ALICE, 9 * BULK)], ACTIVE_SECONDS, id="until others stop"),
        pytest.param([(ALICE, 1), (ALICE, 9 * BULK)], 0, id="nobody else writes"),
        pytest.param([(BOB, 1), (ALICE, BULK)], 0, id="ordinary changes are free"),
        pytest.param([(BOB, 1), (SERVER, 9 * BULK)], 0, id="administrators are exempt"),
    ],
)
def test_delay_of_the_next_bulk_write(changes, seconds):
    schedule, unlimited = Schedule(RATE), Schedule(0)
    for caller, size in changes:
        schedule.record(caller, size, now=10)
        unlimited.record(caller, size, now=10)
    assert schedule.delay(ALICE, now=10) == seconds
    assert schedule.delay(ALICE, now=10 + seconds) == unlimited.delay(ALICE, now=10) == 0


async def test_every_way_to_a_bulk_write_is_limited(database, config, monkeypatch):
    monkeypatch.setattr(throttle, "WAIT_SECONDS", 0.05)
    monkeypatch.setattr(throttle, "ACTIVE_SECONDS", 3600)
    api = ApiServer(database, replace(config, xmlrpc=XmlRpcSettings(bulk_write_rate=1)))
    await api.start()
    admin, alice = Client(api.port, ONEADMIN), Client(api.port, "alice:password")
    await admin("user.allocate", "alice", "password", "core")
    part = "x" * (BULK * 2 // 3)
    large = await alice("document.allocate", f'A="{part * 12}"', TYPE)
    small = await alice("document.allocate", f'A="{part}"', TYPE)
    for call in (
        ("document.allocate", f'A="{part * 2}"', TYPE),  # a long request
        ("document.update", large, "A=1", 0),  # a large object is read
        ("document.update", small, f'B="{part}"', 1),  # only the result is large
    ):
        before = len((await alice("documentpool.info", -2, -1, -1, TYPE)).DOCUMENT)
        with pytest.raises(pyone.OneException, match="limited by BULK_WRITE_RATE"):
            await alice(*call)
        assert len((await alice("documentpool.info", -2, -1, -1, TYPE)).DOCUMENT) == before
        await admin(*call)
    await api.stop()
