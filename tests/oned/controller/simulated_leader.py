"""A leader's loops on a simulated clock. Their decisions run on ``Known``."""

import asyncio
from collections import Counter
from types import SimpleNamespace

from oned.controller import host_fencing, links, monitor
from oned.controller.drivers import dummy
from oned.controller.drivers.interface import Silent
from oned.controller.tasks import Tasks
from oned.model.tables.orders import DUMMY, SSH, Target
from oned.resources.hosts.model import Host
from oned.resources.vms.scheduler.offers import Offers
from proof.sim.clock import Clock
from proof.sim.loop import Agenda, Loop
from tests.oned.resources.support.decisions import ONEADMIN, new_call

HOSTS = 40
COMMIT_SECONDS = 0.002


class Leader:
    """It is also its own ``Changes`` and driver. The names of hosts are ``node`` and their ID."""

    def __init__(self, known):
        self.known, self.agenda, self.errors = known, Agenda(), []
        self.loop = Loop(self.agenda, Clock(), failed=self.errors.append)
        self.versions = Counter()
        self.services = SimpleNamespace(
            config=known.config,
            observed=known.observed,
            database=SimpleNamespace(reader=known, table_version=self.table_version),
            sources=SimpleNamespace(now=self.loop.time),
            now=lambda: known.now,
            zone_disabled=False,
        )
        self.logins, self.decisions, self.down = [], [], set()
        self.tasks = Tasks(lambda: 0)
        self.links = links.Links({SSH: self, DUMMY: self}, {"history": "h", "term": 1}, self.tasks)

    def table_version(self, *tables):
        return sum(self.versions[it] for it in tables)

    async def connect(self, host, _token):
        self.logins.append((oid := int(host.removeprefix("node")), self.agenda.now))
        if oid in self.down:
            raise Silent("no route")
        return dummy.DummyConnection(host)

    def read(self, look, *arguments):
        return look(new_call(self.known, ONEADMIN), *arguments)

    async def decide(self, decision, *arguments):
        self.decisions.append((decision, arguments, self.agenda.now))
        self.known.decide(decision, *arguments)
        await asyncio.sleep(COMMIT_SECONDS)

    def add_hosts(self, driver="kvm"):
        for oid in range(HOSTS):
            self.known(ONEADMIN, "one.host.allocate", f"node{oid}", driver, driver, -1)

    def monitor(self):
        fencer = host_fencing.HostFencer(self, Offers(), self.tasks)
        watcher = monitor.Monitor(self, self.links, self.tasks, fencer)
        for oid in range(HOSTS):
            for each in (watcher, fencer):
                self.loop.call_soon(each.follow_host, oid, Host.load(self.known, oid))
        fencer.is_loaded = True
        return watcher

    def use(self, oid):
        async def connect():
            async with self.links.to(target(oid)):
                pass

        self.loop.create_task(connect())

    def wait(self, seconds):
        end = self.agenda.now + seconds
        self.loop.call_later(seconds, lambda: None)
        while self.agenda.run_one(end):
            assert not self.errors


def target(oid):
    return Target(SSH, f"node{oid}")
