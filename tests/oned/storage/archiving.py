"""Servers that write their log to one archive."""

from dataclasses import replace
from itertools import count

import pytest

from oned.base.clock_and_rng import SYSTEM, Sources
from oned.config.archive import ArchiveSettings
from oned.model.tables import zone_history
from oned.model.tables.entry import Change, Stamp, Statement, encode
from oned.raft.types import Configuration, Entry, Index, ServerId, Term
from oned.raft.writes import Write
from oned.server import restoring
from oned.storage import engine
from oned.storage.archive import local_log, timestamps, upkeep
from oned.storage.archive.appending import Appender
from oned.storage.archive.catalog import Name
from oned.storage.archive.files import Archive
from oned.storage.archive.targets import Target
from oned.storage.archive.timestamps import SECOND
from oned.storage.store import Store

START = 1_800_000_000 * SECOND
INSERT = "INSERT INTO system_attributes (name, body) VALUES (?, 'written')"
NAMES = "SELECT name FROM system_attributes WHERE body = 'written' ORDER BY name"


class World:
    """A clock that moves a millisecond whenever it is read, and an archive."""

    def __init__(self, directory):
        self.directory, self.time_us, self.numbers = directory, START, count()
        self.root = self.folder()
        self.settings = ArchiveSettings(str(self.root))

    def now(self):
        self.time_us += 1000
        return self.time_us

    def folder(self):
        path = self.directory / str(next(self.numbers))
        path.mkdir()
        return path

    def zone(self, uuid="aaaaaaaa-1"):
        server = Server(self, self.folder())
        begun = Change((zone_history.begun(1, SYSTEM.token),))
        server.store.bootstrap(
            begun, zone_uuid=uuid, server_id=ServerId(0), configuration=Configuration(())
        )
        return server

    def restored(self, **target):
        scratch = self.folder()
        source = restoring.from_archive(str(self.root), Target(**target), scratch)
        restoring.restore(
            source, scratch / "one.db", rebuild=None, config=None, former=scratch, replace=False
        )
        return Server(self, scratch)

    def names(self, **target):
        return "".join(name for (name,) in self.restored(**target).store.rows(NAMES))

    def histories(self):
        return Archive(str(self.root)).histories()

    def files(self, kind):
        return sorted(self.root.glob(f"*/{kind}/*"))


class Server:
    def __init__(self, world, directory):
        self.world, self.directory = world, directory
        clock = replace(SYSTEM, wall=lambda: world.time_us / SECOND)
        assert isinstance(clock, Sources)
        self.store = Store(directory / "one.db", sources=clock)
        world.stores.append(self.store)
        self.appender = Appender(self.store.path, world.settings, world.folder())

    def write(self, names, *, term=1, is_stamped=True, also=(), statements=()):
        """Commit an entry for each letter, also on other servers. Return the last one's time."""
        for name in names:
            stamp = Stamp(self.world.now(), 0) if is_stamped else None
            data = encode(Change((Statement(INSERT, (name,)), *statements)), stamp)
            entry = Entry(Index(self.store.state.applied + 1), Term(term), data)
            for server in (self, *also):
                server.store.write(Write(None, None, (entry,), entry.index, ()))
        return self.world.time_us

    def lead(self):
        """Do what a leader does until the archive is up to date."""
        found = self.appender.append(self.world.now())
        while found.has_more or found.needs_upkeep:
            if not found.has_more:
                self.keep_up(found.history)
            found = self.appender.append(self.world.now(), list_again=True)
        return found

    def keep_up(self, history):
        upkeep.keep_up(self.store.path, self.world.settings, Name.parse(history), self.directory)

    def copy(self):
        """Another server, which has got a snapshot from this one."""
        other = Server(self.world, self.world.folder())
        with local_log.opened(self.store.path) as log:
            log.export(other.directory / "snapshot")
        other.store.install(other.directory / "snapshot")
        return other

    def rebuild(self, uuid="aaaaaaaa-1"):
        begun = Change((zone_history.rebuilt(self.store, 2, SYSTEM.token),))
        self.store.force_bootstrap(
            begun, zone_uuid=uuid, server_id=ServerId(0), configuration=Configuration(())
        )
        return self


@pytest.fixture
def world(tmp_path, monkeypatch):
    monkeypatch.setattr(engine, "WAL_BYTES", 1 << 16)
    made = World(tmp_path)
    made.stores = []
    monkeypatch.setattr(timestamps, "now", made.now)
    yield made
    for store in made.stores:
        store.close()
