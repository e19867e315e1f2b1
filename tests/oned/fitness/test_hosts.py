"""Three servers compare which hosts they reach. The test is their network and their clock."""

import math
from collections import Counter

import msgspec
import pytest

from oned.controller.host_probe import CONNECT_SECONDS, SHARE_SECONDS
from oned.fitness.hosts import logins, reach
from oned.fitness.hosts.logins import Outcome
from oned.fitness.hosts.questions import HostFacts, Question
from oned.fitness.hosts.reach import Reach

REACHED, DENIED, BROKEN_OFF, SILENT, UNTRIED = Outcome
HOST = "node0"


class Zone:
    """Servers a, b and c. ``route`` gives the outcome of an attempt that begins now."""

    def __init__(self, hosts=3, silent_seconds=CONNECT_SECONDS):
        self.now, self.route = 0.0, lambda _server, _host: REACHED
        self.servers = {name: Reach(name) for name in "abc"}
        self.mute, self.attempts, self.ever_found, self.largest = set(), [], set(), 0
        self._running, self._silent_seconds = [], silent_seconds
        for each in self.servers.values():
            each.logins.follow(f"node{it}" for it in range(hosts))
        self.run(12)
        self.attempts.clear()

    def fail(self, servers, outcome=SILENT, hosts=(HOST,)):
        self.route = lambda server, host: (
            outcome if server in servers and (hosts is None or host in hosts) else REACHED
        )

    def run(self, seconds, until=lambda: False):
        """Return the seconds until ``until`` was true, or infinity."""
        start = self.now
        while self.now < start + seconds:
            self._step()
            if until():
                return self.now - start
        return math.inf

    def _step(self):
        self.now += SHARE_SECONDS
        for attempt in [it for it in self._running if it[0] <= self.now]:
            self._running.remove(attempt)
            _, server, host, outcome, began = attempt
            server.logins.release(host)
            server.record(host, outcome, began, self.now)
            if outcome is REACHED and server.logins.wants_session(host):
                server.logins.note_session(host, is_open=True)
        for name, server in self.servers.items():
            data = msgspec.msgpack.encode(server.facts(self.now))
            self.largest = max(self.largest, len(data))
            for peer in self.servers.keys() - {name} if name not in self.mute else ():
                facts = msgspec.msgpack.decode(data, type=HostFacts)
                self.servers[peer].hear(name, facts, self.now)
        for name, server in self.servers.items():
            for _ in range(4):
                if host := server.logins.take(self.now, server.asked):
                    outcome = self.route(name, host)
                    seconds = self._silent_seconds if outcome is SILENT else 0.05
                    self._running.append((self.now + seconds, server, host, outcome, self.now))
                    self.attempts.append((name, host, outcome))
        self.ever_found |= self.found().keys()

    def notice(self, servers="abc", hosts=(HOST,)):
        for name in servers:
            for host in hosts:
                self.servers[name].logins.suspect(host, self.now)

    def found(self):
        found = {name: list(it.findings(self.now)) for name, it in self.servers.items()}
        return {name: its[0].name for name, its in found.items() if its}

    def objection(self, peers="bc", since=0.0, host=HOST):
        return self.servers["a"].objection(host, since, list(peers), self.now)

    def until_fenced(self, seconds=100, **arguments):
        self.objection(**arguments)
        return self.run(seconds, lambda: self.objection(**arguments) is None)


@pytest.mark.parametrize("outcome", [SILENT, DENIED, BROKEN_OFF, UNTRIED])
def test_a_server_that_alone_loses_a_host_is_impaired_until_it_is_back(outcome):
    zone = Zone()
    zone.fail("a", outcome)
    zone.notice("a")
    assert zone.run(10, zone.found) < 3.3
    assert zone.run(100, lambda: zone.found() != {"a": "hosts"}) == math.inf
    zone.fail("")
    assert zone.run(100, lambda: not zone.found()) < (7 if outcome >= SILENT else 61)


def test_a_follower_with_the_same_fault_knows_it_before_the_leader_could_hand_over():
    zone = Zone()
    zone.fail("ab")
    zone.notice("a")
    zone.run(10, zone.found)
    assert zone.run(10, lambda: len(zone.found()) == 2) < 1.9
    assert zone.found() == {"a": "hosts", "b": "hosts"}


@pytest.mark.parametrize("silent_seconds", [0.05, CONNECT_SECONDS])
@pytest.mark.parametrize("down_seconds", [0.1, 0.7, 1.3, 2, 3, 8])
def test_a_host_that_goes_down_and_comes_back_impairs_nobody(down_seconds, silent_seconds):
    zone = Zone(silent_seconds=silent_seconds)
    for up_seconds in (0.1, 0.3, 2, 10):
        zone.fail("abc")
        zone.notice()
        zone.run(down_seconds)
        zone.fail("")
        zone.run(up_seconds)
    assert not zone.ever_found
    assert not any(it.logins.failing for it in zone.servers.values())


def test_a_server_that_loses_1250_hosts_knows_that_soon_and_its_facts_stay_small():
    zone = Zone(1250)
    zone.fail("a", hosts=None)
    zone.notice("a", zone.servers["a"].logins.trails)
    assert zone.run(10, lambda: zone.found() == {"a": "no_hosts"}) < 3.5
    zone.run(20)
    assert (
        len({host for name, host, _ in zone.attempts if name == "b"}) < reach.FAILING_HOSTS_MAX + 30
    )
    assert zone.largest < 1000


def test_a_follower_that_loses_its_sessions_tries_other_hosts_before_it_says_none():
    zone = Zone(12)
    trails = zone.servers["b"].logins.trails
    held = [host for host, it in trails.items() if it.has_session]
    assert len(held) == logins.SESSIONS_MAX
    zone.fail("b", hosts=held)
    zone.notice("b", held)
    zone.run(10, zone.found)
    assert zone.found() == {"b": "hosts"}


def test_many_dead_hosts_do_not_hide_a_lost_one():
    zone, dead = Zone(41), {f"node{it}" for it in range(1, 41)}
    zone.fail("abc", hosts=dead)
    zone.notice(hosts=sorted(dead))
    zone.run(40)
    zone.route = lambda name, host: SILENT if host in dead or name == "a" else REACHED
    zone.notice("a")
    assert zone.run(30, zone.found) < reach.FAILING_TURN_SECONDS + 4


def test_hosts_see_few_logins():
    zone = Zone()
    zone.run(logins.SWEEP_SECONDS)
    assert set(Counter(zone.attempts).values()) == {1}
    zone.fail("a", DENIED)
    zone.notice("a")
    zone.run(300)
    counts = Counter(it[0] for it in zone.attempts[9:])
    assert counts["a"] <= 2 + 5
    assert counts["b"] <= 8 + 5


def test_a_host_whose_agent_is_always_slow_is_not_flooded():
    zone = Zone()
    for _ in range(40):
        zone.notice("a")
        zone.run(3)
    assert len(zone.attempts) <= logins.FALSE_ALARMS_MAX + 120 / logins.FALSE_ALARM_SECONDS


def test_a_peer_cannot_have_a_server_log_in_elsewhere():
    zone = Zone()
    zone.mute = {"b"}
    zone.servers["a"].hear("b", HostFacts((Question("elsewhere", 1.0),)), zone.now)
    zone.run(5)
    assert not zone.attempts


@pytest.mark.parametrize(
    ("outcome", "is_fenced"),
    [(REACHED, False), (DENIED, False), (BROKEN_OFF, False), (SILENT, True), (UNTRIED, True)],
)
def test_one_sign_of_life_prevents_fencing(outcome, is_fenced):
    zone = Zone()
    zone.route = lambda name, _host: outcome if name == "c" else SILENT
    seconds = zone.until_fenced()
    assert seconds < 4 if is_fenced else seconds == math.inf
    assert zone.objection() == (None if is_fenced else ("it still answers c", True))


def test_one_lost_connection_attempt_of_a_peer_is_not_enough():
    zone = Zone()
    zone.fail("abc")
    assert zone.until_fenced(1) == math.inf
    zone.fail("ab")
    assert zone.until_fenced(40) == math.inf


def test_a_server_with_nobody_to_ask_does_not_wait():
    assert Zone().objection(peers="") is None


def test_a_slow_peer_gets_its_time():
    zone = Zone()
    zone.fail("abc")
    zone.mute = {"c"}
    assert zone.until_fenced(10) == math.inf
    assert zone.objection() == ("c must try it first", False)
    assert zone.until_fenced() == pytest.approx(reach.ANSWER_SECONDS - 10, abs=0.3)


def test_a_peer_that_goes_down_is_awaited_only_if_it_had_reached_the_host():
    for lost_by, seconds in (("abc", 0.1), ("ab", reach.ANSWER_SECONDS)):
        zone = Zone()
        zone.fail(lost_by)
        zone.until_fenced(5)
        zone.mute = {"c"}
        assert zone.until_fenced(peers="b") == pytest.approx(seconds, abs=0.3)


def test_a_retry_needs_new_attempts():
    zone = Zone()
    zone.fail("abc")
    zone.until_fenced()
    zone.run(1)
    assert 1 < zone.until_fenced(since=zone.now) < 2
    zone.fail("ab")
    zone.run(0.1)
    assert zone.until_fenced(40, since=zone.now) == math.inf


def test_more_dead_hosts_than_questions_are_all_fenced():
    zone = Zone(100)
    zone.fail("abc", hosts=None)
    left = set(zone.servers["a"].logins.trails)

    def fence():
        for host in sorted(left):
            if zone.objection(host=host) is None:
                assert {name for name, it, _ in zone.attempts if it == host} == set("abc")
                left.remove(host)
                zone.servers["a"].withdraw(host)
        return not left

    assert zone.run(60, fence) < 20
