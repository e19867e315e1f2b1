"""Protecting credentials needs one_key on every server, and its absence is only a notice."""

import pytest

from oned.api.services import Services
from oned.config import Config, Environment
from oned.fitness.impairments import Severity
from oned.fitness.problems import concern_of
from oned.model.accounts import protection
from oned.model.calls.failures import Failure, FailureKind
from oned.raft.types import Configuration
from oned.server.probes.credentials import Credentials
from oned.server.probes.keys import Facts, Keys
from oned.transactions.changes import Changes
from tests.oned.api.conftest import database, member
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN

__all__ = ["database"]  # fixtures

PEER = member(1).name


@pytest.fixture
def changes(database, tmp_path):
    (tmp_path / "one_key").write_text("k" * 32)
    return Changes(Services(database, Config(), keys=[tmp_path / "one_key"]))


@pytest.fixture
def keys(changes, tmp_path):
    environment = Environment("a", "", "", "", ssh_directory=tmp_path)
    return Keys(changes.services, None, environment, lambda: True)


def protect(changes, caller=ONEADMIN, zone=0):
    method = METHODS.get("one.zone.protectcredentials")
    return changes.carry_out(method, [zone], caller, lambda: caller)


async def test_it_needs_an_administrator_the_own_zone_and_the_key(changes, database, tmp_path):
    (tmp_path / "one_key").unlink()
    for options, cause in (
        ({"caller": ALICE}, "Only the group oneadmin"),
        ({"zone": 100}, "This is zone 0"),
        ({}, "lacks the zone's file one_key"),
    ):
        with pytest.raises(Failure, match=cause):
            await protect(changes, **options)
    assert not protection.is_on(database)


@pytest.mark.parametrize(
    ("facts", "is_final"),
    [(Facts(("one_key",)), True), (Facts((), "another"), True), (Facts(), False)],
    ids=["missing", "different", "unchecked"],
)
async def test_it_is_refused_until_a_peer_has_the_key(changes, keys, database, facts, is_final):
    database.members = Configuration((member(0), member(1)))
    await keys.check()
    keys.judge({PEER: facts})
    with pytest.raises(Failure, match=PEER) as refusal:
        await protect(changes)
    assert (refusal.value.kind is FailureKind.REFUSED) == is_final
    assert not protection.is_on(database)
    keys.judge({PEER: keys.facts()})
    await protect(changes)
    assert protection.is_on(database)


@pytest.mark.usefixtures("keys")
async def test_a_peer_that_is_down_only_causes_a_warning(changes, database):
    database.members = Configuration((member(0), member(1)))
    database.lagging = lambda _level: (PEER,)
    (warning,) = (await protect(changes)).warnings
    assert warning == f"Not connected, so not checked for one_key: {PEER}."


async def test_a_protected_lone_server_reports_a_missing_key(changes, keys, tmp_path):
    await protect(changes)
    assert await keys.check() == {}
    (tmp_path / "one_key").unlink()
    assert await keys.check() == {"one_key": "lacks the file one_key"}


async def test_the_notice_lasts_until_the_conversion_has_ended(changes, database):
    probe = Credentials(lambda: database)
    (plain,) = probe.judge({})
    await protect(changes)
    (converting,) = probe.judge({})
    assert plain.severity == converting.severity == Severity.NOTICE
    assert not concern_of(plain, "a").failover
    assert "still being converted" in converting.detail
    database.rows("DELETE FROM data_migrations")
    assert list(probe.judge({})) == []
