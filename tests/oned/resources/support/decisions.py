"""Calls are decided without a server: what is known goes in, an answer and changes come out."""

import hashlib
import sqlite3
import weakref
from contextlib import contextmanager
from types import SimpleNamespace

from lab.old_zones import at_level
from oned.config import Config
from oned.controller import converter
from oned.conversion import gate, seeds
from oned.model.access.callers import Caller
from oned.model.access.rules import Rules
from oned.model.calls.call import Call
from oned.model.calls.data_migrations import PROGRESS
from oned.model.calls.draft import Draft
from oned.model.observed import Observed
from oned.resources.catalogue import DATA_MIGRATIONS, LATEST, all_methods
from oned.storage.bootstrap import raised
from proof.sim.disk import empty_content

METHODS = all_methods()
ONEADMIN = Caller(0, 0, "oneadmin", "oneadmin", frozenset({0}), umask=0o177)
ALICE = Caller(2, 1, "alice", "users", frozenset({1}), umask=0o177)

_DEFAULTS = Config()
_FILLED: dict[tuple, bytes] = {}


class Known:
    """All that calls may know: the tables of a new zone.

    Attributes:
        answers: what every host answers, by query.
        asked: the hosts that were asked, and their queries.
    """

    cipher = None
    now = 1_700_000_000
    is_time_sure = True

    def __init__(self, level=LATEST) -> None:
        space = {"total_mb": 100_000, "used_mb": 0, "free_mb": 100_000}
        self.answers = {
            "stat": {"outcome": "done", "size_mb": 256},
            "measure": {"outcome": "done", "space": space},
        }
        self.asked = []
        self.observed = Observed()
        self.config = Config()
        self._connection = sqlite3.connect(":memory:", check_same_thread=False)
        weakref.finalize(self, self._connection.close)  # A test need not close a zone in memory.
        self.fill(self._create, level)

    def fill(self, step, *arguments) -> None:
        """Run a step of a fixture, or copy the tables that it made from the same ones before.

        The step must change nothing but the tables.
        """
        self._connection.commit()
        is_new = not self._connection.execute("PRAGMA page_count").fetchone()[0]
        before = b"" if is_new else hashlib.sha256(self._connection.serialize()).digest()
        owner = type(getattr(step, "__self__", None))
        key = step.__code__, owner, arguments, before, self.now, self.cipher is None
        if self.config != _DEFAULTS:
            step(*arguments)
        elif key in _FILLED:
            self._connection.deserialize(_FILLED[key])
        else:
            step(*arguments)
            self._connection.commit()
            _FILLED[key] = self._connection.serialize()
        self.asked.clear()

    def _create(self, level) -> None:
        self._connection.deserialize(empty_content())
        self.write(
            at_level(
                level,
                oneadmin=("oneadmin", "password"),
                serveradmin_password="secret",
                zone_endpoint="http://localhost:2633/RPC2",
                server=None,
                now=1_700_000_000,
            ).statements
        )

    def write(self, statements) -> None:
        for statement in statements:
            self._connection.execute(*statement)

    def raise_level(self) -> None:
        """Raise the zone to the floor, without running its data migrations."""
        self.write(seeds.raised(self, self.config).statements)

    def release_level(self) -> None:
        """Raise an open zone to the latest level, without running its data migrations."""
        self.write(raised(self, LATEST).statements)

    def migrate(self) -> None:
        """Run all data migrations to their end."""
        while gate.unfinished(self):
            self.decide(converter.convert_batch)
        while unfinished := PROGRESS.find(self):
            self.decide(DATA_MIGRATIONS[unfinished[0].name].advance)

    def rows(self, sql, parameters=()):
        return self._connection.execute(sql, parameters).fetchall()

    def scan(self, sql, parameters=()):
        yield from self.rows(sql, parameters)

    @property
    def rules(self) -> Rules:
        return Rules.read(self, zone_id=0)

    def ask(self, target, query):
        self.asked.append((target, query))
        return self.answers[query["query"]]

    def last_id(self, _table: str) -> None:
        return None

    def close(self) -> None:
        self._connection.close()

    def __call__(self, caller, method, *arguments):
        """The answer of a call, whose changes are made."""
        answer, changes = decided(self, caller, method, *arguments)
        self.write(changes)
        return answer

    def decide(self, decision, *arguments):
        """The same for a decision of the leader itself."""
        answer = decision(call := new_call(self, ONEADMIN), *arguments)
        self.write(call.changes)
        return answer

    @contextmanager
    def draft(self, caller=ONEADMIN):
        """A change that is no call of the API; it is made when the block ends."""
        with Draft(new_call(self, caller)) as draft:
            yield draft
        self.write(draft.call.changes)


def decided(known, caller, method, *arguments) -> tuple:
    """The answer of a call, and what it would change."""
    call = new_call(known, caller, method)
    return METHODS.get(method).handler(call, *arguments), call.changes


def new_call(known, caller, method="") -> Call:
    return Call(
        method=method,
        caller=caller,
        facts=known,
        servers=SimpleNamespace(
            lagging=lambda _level: (), status=lambda: SimpleNamespace(server_id=2)
        ),
        config=known.config,
        now=known.now,
        is_time_sure=lambda: known.is_time_sure,
        fresh="f" * 64,
    )
