"""Protecting credentials needs one_key on every server."""

import pytest

from oned.api.services import Services
from oned.config import Config, Environment
from oned.model.accounts import protection
from oned.model.calls.failures import Failure
from oned.raft.types import Configuration
from oned.resources.zone.credentials import readiness
from oned.server.probes.keys import Facts, Keys
from oned.transactions.changes import Changes
from tests.oned.api.conftest import database, member

__all__ = ["database"]  # fixtures

PEER = member(1).name
LACKS = "lacks the file one_key, which encrypts secrets and seals backups"


@pytest.fixture
def changes(database, tmp_path):
    (tmp_path / "one_key").write_text("k" * 32)
    return Changes(Services(database, Config(), keys=[tmp_path / "one_key"]))


@pytest.fixture
def keys(changes, tmp_path):
    environment = Environment("a", "", "", "", ssh_directory=tmp_path)
    return Keys(changes.services, None, environment, lambda: True)


def protect(changes):
    return changes.decide(readiness.protect)


async def test_it_needs_the_key(changes, database, tmp_path):
    (tmp_path / "one_key").unlink()
    with pytest.raises(Failure, match="the leader lacks the zone's one_key"):
        await protect(changes)
    assert not protection.is_on(database)


@pytest.mark.parametrize(
    "peers",
    [{PEER: Facts(("one_key",))}, {PEER: Facts((), "another")}, {PEER: Facts()}, {}],
    ids=["missing", "different", "unchecked", "down"],
)
async def test_it_waits_until_a_peer_has_the_key(changes, keys, database, peers):
    database.members = Configuration((member(0), member(1)))
    await keys.check()
    keys.judge(peers)
    with pytest.raises(Failure, match=PEER):
        await protect(changes)
    assert not protection.is_on(database)
    keys.judge({PEER: keys.facts()})
    await protect(changes)
    assert protection.is_on(database)


async def test_a_protected_lone_server_reports_a_missing_key(changes, keys, tmp_path):
    await protect(changes)
    assert await keys.check() == {}
    (tmp_path / "one_key").unlink()
    assert await keys.check() == {"one_key": LACKS}


async def test_a_zone_without_any_key_is_told_that_backups_need_one(keys, tmp_path):
    (tmp_path / "one_key").unlink()
    assert await keys.check() == {}
    assert [finding.detail for finding in keys.judge({})] == [LACKS]
