"""A standby starts again from a base of its primary's archive."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from oned.base.clock_and_rng import SYSTEM
from oned.base.errors import StorageError
from oned.config import Config
from oned.config.archive import StandbySettings
from oned.model import standby as role
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User, stored_password
from oned.model.calls.failures import Failure
from oned.model.federation import membership
from oned.model.tables import attributes, levels
from oned.model.tables.entry import Change, encode
from oned.model.zones import Zone
from oned.raft.types import Configuration, Entry, Index, ServerId, Term
from oned.raft.writes import Write
from oned.resources.zone.restores import copies
from oned.resources.zone.standby import following
from oned.server import restoring
from oned.storage import tables
from oned.storage.archive import restarting
from oned.storage.archive.catalog import Name
from oned.storage.archive.targets import Target
from oned.storage.archive.timestamps import SECOND
from oned.storage.bootstrap import bootstrap_change, forced_bootstrap_change
from tests.oned.api.conftest import member
from tests.oned.storage.archiving import Server, world

__all__ = ["world"]  # a fixture

SILENCE = 30 * SECOND
IDENTITY = {"zone_uuid": "a", "server_id": ServerId(0), "configuration": Configuration(())}
OWN = {"zone_pool", "user_pool", "pool_control", "db_versioning", "system_attributes"}


def commit(server, *statements):
    store = server.store
    entry = Entry(Index(store.state.applied + 1), Term(9), encode(Change(statements)))
    store.write(Write(None, None, (entry,), entry.index, ()))


def group(oid, name):
    return Group(oid=oid, gid=oid, name=name, gname=name)


class Pair:
    """A primary with twenty groups, and its standby."""

    def __init__(self, site):
        self.site, self.primary, self.lagging = site, Server(site, site.folder()), ()
        first = bootstrap_change(
            oneadmin=("oneadmin", "first"),
            serveradmin_password="service",
            zone_endpoint="http://localhost:1/RPC2",
            server=member(0),
            now=1,
        )
        self.primary.store.bootstrap(first, **IDENTITY)
        commit(self.primary, *[group(it, f"g{it}").insert() for it in range(100, 120)])
        self.primary.lead()
        scratch = site.folder()
        restoring.restore(
            restoring.from_archive(str(site.root), Target(), scratch),
            scratch / "one.db",
            rebuild=self._rebuild,
            config=replace(Config(), standby=StandbySettings("/")),
            former=scratch,
            replace=False,
            as_standby=True,
        )
        self.standby = Server(site, scratch)
        self.fail_over()

    def _rebuild(self, store, also):
        also += Change(copies.marked(store, inactive=True))
        own = forced_bootstrap_change(store, member(7), now=2, oneadmin=("oneadmin", "own"))
        store.force_bootstrap(also + own, **IDENTITY)

    def fail_over(self):
        self.restart = restarting.Restart(
            str(self.site.root), self.standby.store.path, self.site.folder()
        )

    def new_base(self):
        self.site.time_us += self.site.settings.base_interval_seconds * SECOND
        self.primary.lead()

    @property
    def position(self):
        return role.read(self.standby.store)

    def next(self, *, takes_any=False):
        after = self.position
        return self.restart.next(Name.parse(after.history), after, SILENCE, takes_any=takes_any)

    def step(self, *, takes_any=False):
        """Apply one batch, and return whether more must follow."""
        batch = self.next(takes_any=takes_any or self.position.is_partial)
        call = restoring._call(self.standby.store, Config())
        call.servers = SimpleNamespace(lagging=lambda _: self.lagging, configuration=Configuration)
        following.apply_archived(call, self.position, batch.entries, batch.history)
        commit(self.standby, *call.changes)
        self.check_identity()
        return self.position.is_partial

    def check_identity(self):
        store = self.standby.store
        assert User.load(store, 0).password == stored_password("core", "own")
        assert list(Zone.load(store, membership.zone_id(store)).servers) == [7]

    def rows(self, server):
        return {it: set(server.store.rows(f"SELECT * FROM {it}")) for it in tables.REPLICATED}

    def check_equal(self):
        first, second = self.rows(self.primary), self.rows(self.standby)
        assert {it for it in first if first[it] != second[it]} <= OWN
        assert self.position.index == self.primary.store.state.applied
        assert self.position.admin == User.load(self.primary.store, 0).row()[2]


@pytest.fixture
def pair(world):
    return Pair(world)


def exchange_names(pair):
    names = {it: f"g{219 - it}" for it in range(100, 119)}
    deleted = [group(it, "").delete() for it in range(100, 120)]
    commit(pair.primary, *deleted, *[group(*it).insert() for it in names.items()])


@pytest.mark.parametrize("fails_over", [False, True])
def test_it_gets_the_rows_of_a_newer_base_whenever_its_leader_dies(pair, monkeypatch, fails_over):
    monkeypatch.setattr(restarting, "BATCH_CHARACTERS", 1000)
    exchange_names(pair)
    pair.primary.lead()
    assert pair.next().entries == ()
    pair.new_base()
    assert pair.next() == pair.next()  # The first was not committed.
    steps = 0
    while pair.step():
        steps += 1
        if fails_over:
            pair.fail_over()
    assert 3 < steps < 40
    pair.check_equal()


def test_a_leader_that_returns_compares_again(pair, monkeypatch):
    monkeypatch.setattr(restarting, "BATCH_CHARACTERS", 1000)
    exchange_names(pair)
    pair.new_base()
    former = pair.restart
    pair.next()
    commit(pair.primary, group(200, "later").insert(), group(1, "").delete())
    pair.new_base()
    pair.fail_over()
    pair.step()
    pair.restart = former
    while pair.step():
        pass
    pair.check_equal()


def test_a_damaged_base_changes_nothing_and_is_not_fetched_at_once_again(pair, monkeypatch):
    exchange_names(pair)
    pair.new_base()
    before, base = pair.rows(pair.standby), pair.site.files("base")[-1]
    content = base.read_bytes()
    base.write_bytes(content[:-1])
    for _ in range(2):
        with pytest.raises(StorageError, match="checksum is wrong"):
            pair.step()
        base.write_bytes(content)
    assert pair.rows(pair.standby) == before
    monkeypatch.setattr(restarting, "SYSTEM", replace(SYSTEM, now=lambda: SYSTEM.now() + 6))
    assert not pair.step()
    pair.check_equal()


def test_it_takes_a_new_history_once_the_old_one_is_silent_and_its_zone_id_too(pair):
    pair.primary = pair.primary.copy().rebuild()
    zone = Zone.load(pair.primary.store, 0)
    removal, zone.oid = zone.delete(), 100
    joined = attributes.put(*membership.Membership(zone_id=100).row())
    commit(pair.primary, removal, zone.insert(), *joined)
    history = pair.primary.lead().history
    assert pair.next().entries == ()
    pair.site.time_us += SILENCE
    pair.primary.lead()
    assert not pair.step()
    assert (pair.position.history, membership.zone_id(pair.standby.store)) == (history, 100)
    pair.check_equal()


def test_it_reads_the_values_that_an_earlier_release_dropped(pair):
    exchange_names(pair)
    pair.primary.lead()
    earlier = role.Standby(history=pair.position.history, index=3, term=9)
    commit(pair.standby, *attributes.put(*earlier.row()))
    assert not pair.step(takes_any=True)
    pair.check_equal()


@pytest.mark.parametrize(
    ("change", "error", "said"), [(1, Failure, "upgrade old"), (-1, StorageError, "went back")]
)
def test_a_level_that_it_cannot_take_changes_nothing(pair, monkeypatch, change, error, said):
    monkeypatch.setattr(restarting, "BATCH_CHARACTERS", 1000)
    exchange_names(pair)
    pair.new_base()
    pair.lagging = ("old",)
    if change > 0:
        commit(pair.standby, *levels.reached(levels.LATEST - 1))
    else:
        commit(pair.primary, *levels.reached(levels.LATEST - 1))
        pair.new_base()
    before = pair.rows(pair.standby)
    with pytest.raises(error, match=said):
        pair.step()
    assert pair.rows(pair.standby) == before
