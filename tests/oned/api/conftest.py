"""An API server in front of a real SQLite database, without Raft: changes are applied at once.

``Database`` is the driver in the place of the node: the SQL, the tables and the server are real.
"""

import asyncio
import functools
import sqlite3
from collections import Counter
from contextlib import closing
from dataclasses import replace

import pyone
import pytest

from oned.api.metrics import Metrics
from oned.api.server import ApiServer
from oned.base.clock_and_rng import SYSTEM
from oned.base.errors import NotLeader, Rejected
from oned.cli import programs
from oned.cli.command import exit_code
from oned.config import Config
from oned.fitness.overview import Overview
from oned.model.tables.entry import Change, decode, encode
from oned.raft.types import (
    Configuration,
    Follower,
    Index,
    Member,
    RaftStatus,
    Reign,
    Role,
    ServerId,
    Term,
)
from oned.storage import tables
from oned.storage.bootstrap import bootstrap_change
from proof.sim.disk import empty_content, in_memory

ONEADMIN = "oneadmin:opennebula"
ENDPOINT = "http://localhost:2633/RPC2"


class Database:
    """A ``ReplicatedDatabase`` over one SQLite database; counts what it applied."""

    def __init__(self, content: bytes = b"") -> None:
        self.connection = in_memory()
        self.connection.deserialize(content or empty_content())
        self.versions = Counter()
        self.applied = 0
        self.members = Configuration()
        self.state = RaftStatus(
            server_id=ServerId(0),
            role=Role.LEADER,
            term=Term(1),
            voted_for=ServerId(0),
            leader_id=ServerId(0),
            commit_index=Index(0),
            applied_index=Index(0),
            last_index=Index(0),
            last_term=Term(1),
            serving=True,
            configuration=self.members,
        )
        self.barriers = 0
        self.is_removed = False
        self.error: Exception | None = None
        self.resets: list[int] = []
        self.can_hand_over = False
        self.elected: ServerId | None = None
        self.followers: dict[ServerId, Follower] = {}

    @property
    def reader(self) -> Database:
        return self

    def rows(self, sql, parameters=()):
        return self.connection.execute(sql, parameters).fetchall()

    def scan(self, sql, parameters=()):
        yield from self.connection.execute(sql, parameters)

    def status(self) -> RaftStatus:
        index = Index(self.applied)
        return self.state._replace(
            configuration=self.members,
            commit_index=index,
            applied_index=index,
            last_index=index,
        )

    def leaderless_seconds(self) -> float:
        return 0.0

    def serves(self) -> bool:
        return self.state.serving

    def is_stalled(self) -> bool:
        return self.status().is_stalled

    def leads(self, *, is_confirmed=False) -> bool:
        """It has no lease, so each confirmation takes a read barrier."""
        status = self.status()
        return not is_confirmed and status.serving and status.role in (Role.LEADER, Role.SOLO)

    @property
    def term(self) -> Term:
        return self.state.term

    @property
    def reign(self) -> Reign:
        return Reign("disk", self.state.term)

    @property
    def leader_id(self) -> ServerId:
        return self.status().leader_id

    def configuration(self) -> Configuration:
        return self.members

    def table_version(self, *names: str) -> int:
        return sum(self.versions[name] for name in names)

    def propose(self, change, *, term, configuration=None) -> asyncio.Future[None]:
        return asyncio.ensure_future(self._replicate(change, term, configuration))

    async def _replicate(self, change, term, configuration) -> None:
        await asyncio.sleep(0)
        if self.error is not None:
            raise self.error
        if term != self.state.term or self.state.role not in (Role.LEADER, Role.SOLO):
            raise NotLeader("another term")
        self.apply(decode(encode(change)))
        if configuration is not None:
            self.members = configuration

    def apply(self, change: Change) -> None:
        self.connection.execute("BEGIN")
        try:
            for statement in change.statements:
                self.connection.execute(statement.sql, statement.parameters)
        except sqlite3.IntegrityError as error:
            self.connection.execute("ROLLBACK")
            raise Rejected(str(error)) from error
        self.connection.execute("COMMIT")
        self.applied += 1
        for table in tables.REPLICATED:
            if any(table in statement.sql for statement in change.statements):
                self.versions[table] += 1

    async def wait_until_mirrored(self) -> None:
        pass

    async def read_barrier(self) -> None:
        self.barriers += 1
        if self.state.role not in (Role.LEADER, Role.SOLO):
            raise NotLeader("no leader")

    async def transfer_leadership(self, to=None) -> bool:
        if self.can_hand_over:
            self.follow(self.elected if self.elected is not None else to or ServerId(1))
        return self.can_hand_over

    def hands_over(self):
        return self.can_hand_over

    def successor(self):
        ranks = [(-follower.lag, server) for server, follower in self.followers.items()]
        return max(ranks)[1] if ranks else None

    def follower(self, server_id):
        return self.followers.get(server_id)

    def level_change(self):
        return None

    def conversion_obstacle(self):
        return ""

    def lagging(self, level):
        return ()

    def accept_clock(self):
        return True

    def overview(self):
        return Overview("zone-0")

    def troubles(self):
        return []

    async def reset_server(self, server_id) -> None:
        self.resets.append(server_id)

    def follow(self, leader: ServerId) -> None:
        self.state = self.state._replace(
            role=Role.FOLLOWER, leader_id=leader, term=Term(self.state.term + 1)
        )

    def close(self) -> None:
        self.connection.close()


def member(number: int, *, endpoint: str = "", voter: bool = True) -> Member:
    name = f"zone-{number}"
    return Member(
        ServerId(number),
        name,
        endpoint or f"http://{name}:2633/RPC2",
        f"{name}:2635",
        voter=voter,
    )


def make_database(*servers: Member) -> Database:
    """A new zone's database."""
    content, versions = _bootstrapped(servers[0] if servers else None)
    database = Database(content)
    database.versions.update(versions)
    database.members = Configuration(servers)
    return database


@functools.cache
def _bootstrapped(seed: Member | None) -> tuple[bytes, Counter]:
    database = Database()
    database.apply(
        bootstrap_change(
            oneadmin=tuple(ONEADMIN.split(":")),
            serveradmin_password="service-secret",
            zone_endpoint=ENDPOINT,
            server=seed,
            now=1_700_000_000,
        )
    )
    with closing(database):
        return database.connection.serialize(), database.versions


@pytest.fixture
def database():
    made = make_database(member(0))
    yield made
    made.close()


@pytest.fixture
def config():
    return replace(Config(), port=0, listen_address="127.0.0.1")


@pytest.fixture
def sources():
    return SYSTEM


@pytest.fixture
async def server(sources, database, config):
    calls = []
    metrics = Metrics()
    metrics.call = lambda *facts: calls.append(facts)
    api = ApiServer(database, config, sources=sources, metrics=metrics)
    # A free port instead of 2633.
    await api.start()
    api.calls = calls
    yield api
    await api.stop()


class Client:
    """``pyone`` as it is, run in a thread: it blocks."""

    def __init__(self, port: int, session: str) -> None:
        self._one = pyone.OneServer(f"http://127.0.0.1:{port}/RPC2", session=session)

    async def __call__(self, method: str, *parameters):
        function = self._one
        for name in method.split("."):
            function = getattr(function, name)
        return await asyncio.to_thread(function, *parameters)


@pytest.fixture
def one(server):
    """The client of oneadmin."""
    return Client(server.port, ONEADMIN)


@pytest.fixture
def typed(server, capsys, monkeypatch, tmp_path):
    """Type a command as oneadmin: exit code, output and errors."""
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("ONE_XMLRPC", f"http://127.0.0.1:{server.port}/RPC2")
    monkeypatch.delenv("ONE_AUTH", raising=False)
    (tmp_path / ".one").mkdir()
    (tmp_path / ".one/one_auth").write_text("oneadmin:opennebula\n")

    async def run(program, *arguments):
        words = [str(each) for each in arguments]
        code = await asyncio.to_thread(exit_code, programs.load(program), program, words)
        captured = capsys.readouterr()
        return code, captured.out, captured.err

    return run


@pytest.fixture
def as_user(server):
    def connect(session: str) -> Client:
        return Client(server.port, session)

    return connect
