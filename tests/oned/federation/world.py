"""Zones in one process and on simulated time, joined by links in memory.

Each zone has a real database, API and ``Federation``. In the place of Raft, entries are applied in
order after a short delay, and a failover keeps any prefix of those in flight.
"""

import asyncio
import itertools
import random
import selectors
import sqlite3
import xmlrpc.client
from collections import deque
from contextlib import closing, suppress
from dataclasses import replace
from functools import cache

import msgspec
from lxml import etree

from oned.api.dispatcher import Dispatcher
from oned.api.forwarding import Forwarder
from oned.api.services import Services
from oned.api.steps.request import Envelope
from oned.base.clock_and_rng import Sources
from oned.base.errors import NotLeader, OutcomeUnknown, ProposalError, Rejected
from oned.config import Config
from oned.controller.data_migrations import DataMigrator
from oned.controller.tasks import Tasks
from oned.federation import Federation, joins
from oned.model.calls.data_migrations import PROGRESS
from oned.model.calls.failures import Failure, action_error
from oned.model.federation import membership
from oned.model.federation.joining import Inquiry, Overview, Referral
from oned.model.federation.messages import Applicant, LinkError, Reply, Request, Untrusted
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables.entry import Change, decode, encode
from oned.raft.types import ServerId
from oned.resources.catalogue import all_methods
from oned.resources.federation import (
    certificates,
    joining,
    promotion,
    roles,
    secrets,
    shared,
    status,
    welcoming,
)
from oned.resources.zone.restores.future import Future
from oned.storage.bootstrap import bootstrap_change
from oned.transactions.fair_scheduling import Work
from tests.oned.api.conftest import Database, member

ONEADMIN = "oneadmin:password-0"
"""The first zone's session, which is valid in every zone that has joined it."""

_methods = cache(all_methods)


class Refused(Exception):
    """A call failed with this text."""


class _Selector(selectors.SelectSelector):
    now = 0.0

    def select(self, timeout=None):
        assert timeout is not None, "nothing is left to happen"
        self.now += timeout or 1e-6
        return []


class _Loop(asyncio.SelectorEventLoop):
    def __init__(self):
        super().__init__(_Selector())

    def time(self):
        return self._selector.now

    def run_in_executor(self, _executor, work, *arguments):
        """Run the work in the loop, since simulated time would not wait for a thread."""

        async def run():
            return work(*arguments)

        return self.create_task(run())


class Server(Database):
    """The leader of one term."""

    def __init__(self, zone, former=None):
        if former:
            vars(self).update(vars(former))
        else:
            super().__init__()
        self.zone, self.in_flight, self.writer = zone, deque(), None

    def propose(self, change, *, term, configuration=None):
        if not self.leads():
            raise NotLeader("another term")
        done = asyncio.get_running_loop().create_future()
        self.in_flight.append((decode(encode(change)), done))
        if self.writer is None or self.writer.done():
            self.writer = self.zone.world.spawn(self._write())
        return done

    async def _write(self):
        while self.in_flight:
            await self.zone.world.step()
            if self.in_flight:
                change, done = self.in_flight.popleft()
                try:
                    self.apply(change)
                    done.set_result(None)
                    if any(PROGRESS.name in statement.sql for statement in change.statements):
                        self.zone.resume_migrations()
                except Rejected as error:
                    self.zone.world.rejected.append(error)
                    done.set_exception(error)

    def apply(self, change):
        super().apply(change)
        self.zone.world.applied(self.zone, change)

    def depose(self):
        self.follow(ServerId(1))
        for _ in range(self.zone.world.random.randint(0, len(self.in_flight))):
            change, done = self.in_flight.popleft()
            self.apply(change)
            done.set_exception(OutcomeUnknown("leadership was lost"))
        while self.in_flight:
            self.in_flight.popleft()[1].set_exception(OutcomeUnknown("leadership was lost"))


class Zone:
    def __init__(self, world, number, config):
        self.world, self.number = world, number
        self.addresses = (f"zone-{number}:2638",)
        self.config = replace(
            config, federation=replace(config.federation, addresses=self.addresses)
        )
        self.key_file = world.directory / f"one_key-{number}"
        self.key_file.write_text(f"{number:x}" * 32)
        cipher = AttributeCipher(self.key_file.read_text())
        self.credentials = certificates.create(f"seed {number}", cipher)
        self.session = f"oneadmin:password-{number}"
        self.database = Server(self)
        self.database.apply(
            bootstrap_change(
                oneadmin=("oneadmin", f"password-{number}"),
                serveradmin_password=f"service-{number}",
                zone_endpoint=f"http://zone-{number}:2633/RPC2",
                server=member(0),
                now=1_700_000_000,
                token=world.sources.token,
            )
        )
        self._start()

    def _start(self):
        self.services = Services(
            self.database, self.config, sources=self.world.sources, keys=[self.key_file]
        )
        self.dispatcher = Dispatcher(self.services, _methods(), Forwarder())
        self.changes = self.dispatcher.changes
        self.federation = Federation(
            self.changes, lambda zone: _Link(self, zone), lambda _call: self.addresses
        )
        self.services.observed.federation = self.federation.report
        self.changes.effects.join = self._join
        self.federation.leading(self.database.term)
        self._tasks = Tasks(self.world.sources.now)
        self._migrator = DataMigrator(self.changes, self._tasks)
        self.resume_migrations()

    def resume_migrations(self):
        if not self.services.is_read_only:
            self._migrator.resume()

    async def _join(self, effect):
        try:
            return await joins.join(self.changes, effect, self._ask)
        except LinkError as error:
            raise action_error(str(error)) from None

    async def _ask(self, token, question):
        await self.world.step()
        (other,) = [it for it in self.world.zones if set(it.addresses) & set(token.addresses)]
        if {self, other} in self.world.cut:
            raise LinkError("no route", may_have_run=False)
        assert certificates.fingerprint(other.certificate) == token.fingerprint
        is_inquiry = isinstance(question, Inquiry)
        answer = await joins.answer(other.changes, _over_the_wire(question, type(question)))
        if self.world.loses(question):
            raise LinkError("the connection was lost", may_have_run=True)
        return _over_the_wire(answer, Overview | Referral if is_inquiry else type(answer))

    def fail_over(self, meanwhile=lambda: None):
        """Continue with a leader that knows only the database."""
        former, self.database = self.database, Server(self, self.database)
        former.depose()
        self._tasks.cancel_all()
        self.federation.following(former.term)
        meanwhile()
        self._start()

    def backup(self):
        return self.database.connection.serialize()

    def restore(self, backup, *, on_empty_disk=False, hold=False):
        def load():
            future = Future()
            if not on_empty_disk:
                future.add(self.database)
            with closing(sqlite3.connect(":memory:")) as source:
                source.deserialize(backup)
                source.backup(self.database.connection)
            fresh = self.world.sources.token(32)
            statements = promotion.after_restore(
                self.database,
                fresh,
                future.counters,
                future.block,
                later=future.federation,
                hold=hold,
            )
            self.database.apply(Change(tuple(statements)))

        self.fail_over(load)

    async def answer(self, method, *arguments, session=None, key=None):
        """Return the response to a call."""
        body = xmlrpc.client.dumps((session or self.session, *arguments), f"one.{method}").encode()
        work = Work(self.services.turns.account(None))
        envelope = Envelope(body, work, key=key)
        return await self.services.turns.run(work, self.dispatcher.answer(envelope))

    async def __call__(self, method, *arguments, session=None, key=None):
        response = await self.answer(method, *arguments, session=session, key=key)
        succeeded, value, *_ = xmlrpc.client.loads(response)[0][0]
        if not succeeded:
            raise Refused(value)
        return value

    async def read(self, xpath, method, *arguments):
        return etree.fromstring(await self(method, *arguments)).xpath(f"string({xpath})")

    async def decide(self, decision, *arguments, **options):
        answers = []

        def decide(call):
            answers.append(decision(call, *arguments, **options))

        await self.changes.decide(decide)
        return answers[-1]

    def applicant(self, secret):
        return Applicant(
            secret=secret,
            certificate=self.credentials.certificate,
            addresses=self.addresses,
            level=membership.supported(self.database),
            endpoint=f"http://zone-{self.number}:2633/RPC2",
        )

    async def invite(self, name, secret="secret", seconds=60):
        expires, first = self.services.now() + seconds, (self.credentials, self.addresses)
        await self.decide(roles.invite, name, secret, expires, first=first)

    async def join(self, master):
        await master.invite(f"zone-{self.number}")
        admission = await master.decide(welcoming.admit, self.applicant("secret"))
        await self.decide(joining.join, admission, self.credentials)
        self.session = ONEADMIN

    def rows(self, sql, *parameters):
        return self.database.rows(sql, parameters)

    def names(self, table="user_pool"):
        return [name for (name,) in self.rows(f"SELECT name FROM {table} ORDER BY oid")]

    @property
    def certificate(self):
        """The one that it shows. ``credentials`` are those with which it joins."""
        return (self.services.membership.credentials or self.credentials).certificate

    @property
    def status(self):
        return status.read(self.database, self.services.now())

    def shared_rows(self):
        """All shared rows, with their secrets in clear text."""
        rows = [
            (part, shared.without_local(part, row))
            for part in shared.PARTS
            for row in part.select(self.database, ", ".join(part.table.columns), (), -1)
        ]
        texts = [f"{part.table.name} {row}" for part, row in rows]
        for sealed, clear in self.changes.read(secrets.in_rows, rows).items():
            texts = [text.replace(sealed, clear) for text in texts]
        return texts


def _over_the_wire(message, kind):
    return msgspec.msgpack.decode(msgspec.msgpack.encode(message), type=kind)


class _Link:
    def __init__(self, source, target):
        self._source, self._world, self._wanted = source, source.world, target
        self._target = None

    def _require_connection(self, *, may_have_run):
        if frozenset((self._source, self._target)) in self._world.cut:
            raise LinkError("no route", may_have_run=may_have_run)

    def _listeners(self):
        addresses = set(self._wanted.addresses.split())
        there = [it for it in self._world.zones if addresses & set(it.addresses)]
        if not (there := [it for it in there if not it.services.membership.is_replaced]):
            raise LinkError("nobody listens there", may_have_run=False)
        if not (there := [it for it in there if {self._source, it} not in self._world.cut]):
            raise LinkError("no route", may_have_run=False)
        return there

    async def introduce(self, known):
        await self._world.step()
        answers = []
        with suppress(LinkError):
            for zone in self._listeners():
                with suppress(Failure, ProposalError):
                    asked = self._world.spawn(zone.federation.introduce(known))
                    answers.append(await asyncio.shield(asked))
        return answers

    async def call(self, request):
        await self._world.step()
        wanted = self._wanted.certificate
        self._target = next((it for it in self._listeners() if it.certificate == wanted), None)
        if self._target is None:
            raise Untrusted("it has a foreign certificate")
        trusted = {it.certificate: it.zone_id for it in membership.members(self._target.database)}
        if (zone_id := trusted.get(self._source.certificate)) is None:
            raise Untrusted("unknown certificate")
        server = self._target.database
        handling = self._world.spawn(self._handle(zone_id, _over_the_wire(request, Request)))
        await asyncio.wait([handling])
        if isinstance(reply := handling.result(), LinkError):
            raise reply
        if self._target.database is not server or self._world.loses(request):
            raise LinkError("the connection was lost", may_have_run=True)
        await self._world.step()
        self._require_connection(may_have_run=True)
        return _over_the_wire(reply, Reply)

    async def _handle(self, zone_id, request):
        try:
            return await self._target.federation.handle(zone_id, request)
        except LinkError as error:
            return error


class World:
    """The zones, and the network between them.

    Attributes:
        cut: the pairs of zones that cannot reach each other.
        loses: whether the reply to a request is lost.
        applied: is told of each entry that a zone applies.
        at_step: is told the number of each message and entry, before it is delivered or applied.
        rejected: entries that broke a constraint.
    """

    def __init__(self, directory, seed):
        self.directory, self.random, self.zones = directory, random.Random(seed), []
        self.created = []  # also those that a test takes out of ``zones``
        loop = asyncio.get_running_loop()
        self.sources = Sources(
            now=loop.time,
            wall=lambda: 1_700_000_000 + loop.time(),
            random=self.random.random,
            token=lambda size: self.random.randbytes(size).hex(),
        )
        self.cut, self.rejected, self._tasks = set(), [], set()
        self.loses = lambda _request: False
        self.applied = lambda _zone, _change: None
        self.at_step, self.steps = lambda _number: None, itertools.count()

    def spawn(self, work):
        self._tasks.add(task := asyncio.ensure_future(work))
        task.add_done_callback(self._tasks.discard)
        return task

    async def step(self):
        await asyncio.sleep(self.random.uniform(0.001, 0.01))
        self.at_step(next(self.steps))

    def add(self, **settings):
        self.zones.append(Zone(self, len(self.zones), replace(Config(), **settings)))
        self.created.append(self.zones[-1])
        return self.zones[-1]

    async def federate(self, count):
        """Return a master and its slaves."""
        master, *slaves = zones = [self.add() for _ in range(count)]
        for slave in slaves:
            await slave.join(master)
        await self.settle()
        return zones

    def isolate(self, zone):
        self.cut |= {frozenset((zone, other)) for other in self.zones}

    async def settle(self, *zones):
        """Heal the network, wait until the zones agree, and compare their shared rows."""
        self.cut.clear()
        zones = zones or self.zones

        def is_settled():
            states = {
                (it.epoch, it.master_id, it.sequence, it.is_copying, it.is_promoting, it.cleanups)
                for it in (zone.status for zone in zones)
            }
            in_step = [zone.federation.report().get("is_in_step", True) for zone in zones]
            is_delivered = not any(zone.status.denials for zone in zones)
            return is_delivered and all(in_step) and len(states) == 1 and not any(states.pop()[3:])

        with suppress(TimeoutError):
            async with asyncio.timeout(120):
                await asyncio.sleep(0.1)
                while not is_settled():
                    await asyncio.sleep(0.25)
        assert is_settled(), [zone.federation.report() for zone in zones]
        assert self.rejected == []
        first, *others = [zone.shared_rows() for zone in zones]
        for rows in others:
            assert rows == first


def simulated(scenario, directory, *arguments, seed=0):
    """Run ``scenario(world, *arguments)``."""
    worlds = []

    async def run():
        worlds.append(World(directory, seed))
        return await scenario(worlds[0], *arguments)

    try:
        with asyncio.Runner(loop_factory=_Loop) as runner:
            return runner.run(run())
    finally:
        for zone in worlds[0].created:
            zone.database.close()
