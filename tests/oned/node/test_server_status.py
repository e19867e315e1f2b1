"""Whether a server takes part, and what it says of its database."""

import pytest

from oned.base.errors import (
    DatabaseDamaged,
    DatabaseFailed,
    DatabaseFull,
    ForeignDatabase,
    StorageError,
    Superseded,
)
from oned.node.server_status import ServerStatus, State


@pytest.fixture
async def status():
    return ServerStatus(lambda: 10.0)


@pytest.mark.parametrize(
    ("trouble", "told"),
    [
        (DatabaseFull("no space"), "full"),
        (DatabaseFailed("input/output error"), "failed"),
        (DatabaseDamaged("rubbish"), "damaged"),
        (ForeignDatabase("of another zone"), "foreign"),
        (Superseded("rebuilt without it"), "foreign"),
    ],
)
async def test_a_database_that_fails_is_brought_back(status, trouble: StorageError, told: str):
    status.database_failed(trouble)
    assert (status.state, status.database) == (State.RECOVERING, told)
    status.database_works()
    assert (status.state, status.database) == (State.RUNNING, "ok")


async def test_what_takes_too_long_is_stuck_and_no_trouble_yet(status):
    wait = status.begin_wait()
    assert status.database == "ok"
    wait.is_stuck = True
    assert (status.state, status.database) == (State.RUNNING, "stuck")


async def test_an_end_is_for_good(status):
    first = DatabaseDamaged("the only copy")
    status.fail(first)
    status.fail(StorageError("and another"))
    status.database_works()
    assert status.state is State.FAILED
    assert status.failed.exception() is first
    status.stop()
    status.database_failed(DatabaseFull("no space"))
    status.database_works()
    assert status.state is State.STOPPED
