"""Which hosts a server logs in to for the probe. Its tables are ``Known``."""

import asyncio
from contextlib import closing
from types import SimpleNamespace

import pytest

from oned.controller.host_probe import HostProbe
from oned.model.activation import Phase
from oned.model.calls.template_argument import TemplateArgument
from proof.sim.clock import Clock
from proof.sim.loop import Agenda, Loop
from tests.oned.resources.support.decisions import ONEADMIN, Known

OFFLINE = 2


class Follower:
    """It is also its own driver. ``sessions`` are the hosts to which it is logged in."""

    def __init__(self, known):
        self.known, self.agenda, self.errors = known, Agenda(), []
        self.loop = Loop(self.agenda, Clock(), failed=self.errors.append)
        self.version = self.files = 0
        self.is_prepared, self.logins, self.sessions, self.peers = False, [], [], ["other"]
        self.services = SimpleNamespace(
            config=known.config,
            database=SimpleNamespace(reader=known, table_version=lambda _: self.version),
            sources=SimpleNamespace(now=self.loop.time),
            turns=None,
            phase=Phase.ACTIVE,
        )
        self.loop.create_task(HostProbe(self.services, self, "own", lambda: self.peers).run())

    async def prepare(self):
        self.is_prepared = True

    async def settings_version(self):
        return self.files

    async def log_in(self, host, _seconds):
        self.logins.append(host)
        self.sessions.append(host)
        return SimpleNamespace(
            wait_closed=asyncio.Event().wait, close=lambda: self.sessions.remove(host)
        )

    def call(self, method, *arguments):
        self.version += 1
        return self.known(ONEADMIN, f"one.{method}", *arguments)

    def add_host(self, name, driver="kvm"):
        return self.call("host.allocate", name, driver, driver, -1)

    def add_datastore(self, bridge, drivers):
        text = f"NAME={bridge} BRIDGE_LIST={bridge} {drivers}"
        self.call("datastore.allocate", TemplateArgument.parse(text), -1)

    def wait(self, seconds=5):
        end = self.agenda.now + seconds
        while self.agenda.run_one(end):
            assert not self.errors


@pytest.fixture
def follower():
    with closing(Known()) as known:
        yield (made := Follower(known))
        made.loop.bury()


def test_the_ssh_library_is_loaded_only_for_real_hosts(follower):
    follower.add_host("pretended", "dummy")
    follower.add_datastore("nowhere", "DS_MAD=dummy TM_MAD=dummy")
    follower.wait()
    assert (follower.is_prepared, follower.logins) == (False, [])
    follower.add_datastore("storage", "DS_MAD=fs TM_MAD=ssh")
    follower.wait()
    assert (follower.is_prepared, follower.logins) == (True, ["storage"])


def test_an_offline_host_is_left_alone(follower):
    oid = follower.add_host("node")
    follower.add_datastore("node", "DS_MAD=fs TM_MAD=ssh")
    follower.wait()
    assert follower.sessions == ["node"]
    follower.call("host.status", oid, OFFLINE)
    follower.wait(700)
    assert (follower.sessions, follower.logins) == ([], ["node"])


@pytest.mark.parametrize("phase", sorted(set(Phase) - {Phase.ACTIVE}))
def test_a_zone_that_is_not_active_contacts_no_host(follower, phase):
    follower.services.phase = phase
    follower.add_host("node")
    follower.wait()
    assert (follower.is_prepared, follower.logins) == (True, [])
    follower.services.phase = Phase.ACTIVE
    follower.wait()
    assert follower.sessions == ["node"]
    follower.services.phase = phase
    follower.wait()
    assert follower.sessions == []


def test_a_server_without_a_peer_has_nothing_to_compare(follower):
    follower.peers = []
    follower.add_host("node")
    follower.wait()
    assert follower.logins == []


def test_all_hosts_are_tried_again_when_the_ssh_files_change(follower):
    names = [f"node{it:02}" for it in range(20)]
    for name in names:
        follower.add_host(name)
    follower.wait(10)
    assert len(follower.logins) <= 10
    follower.wait(60)
    assert (follower.logins, follower.sessions) == (names, names[:8])
    follower.files += 1
    follower.wait(20)
    assert (sorted(follower.logins[20:]), sorted(follower.sessions)) == (names, names[:8])
