"""Servers ask for a floating IP on a modelled network, and the leader acts on their verdicts."""

import random

import pytest

from oned.fitness.choice import Choice, Rival, Situation, choose
from oned.fitness.floating_ip import (
    NEIGHBOUR_SECONDS,
    REMEMBER_SECONDS,
    ROUND_SECONDS,
    Attempt,
    FloatingIpProbe,
    Roles,
    Round,
)
from oned.fitness.impairments import Severity

IP = "192.0.2.100"
TICKS = 5
"""In a second."""


class Zone:
    """Servers are letters, and ``segments`` says which share a network, as in "ab cde"."""

    def __init__(self, segments, *, seed=0, **circumstances):
        self.segments = segments
        self.names = sorted(segments.replace(" ", ""))
        self.leaders = "a"
        self.lying = self.mute = self.unable = self.old = self.in_subnet = self.dead = ""
        self.left_over = self.bonded = ""
        self.deaf = self.proxied = self.walled = self.walled_inside = ""
        self.strangers = set()
        vars(self).update(circumstances)
        self.tick = 0
        chance = random.Random(seed)
        self.phases = {name: chance.randrange(100) for name in self.names}
        self.probes, self.facts, self.findings = {}, {}, {}
        self.problems = {}
        self.ever_impaired = set()
        self.choice = Choice()
        self.restart(self.names)
        self.run(7)

    def restart(self, names):
        for name in names:
            self.probes[name] = FloatingIpProbe(
                name,
                {} if name in self.old else {IP: "eth0"},
                lambda: Roles(self.leaders[-1], self.names),
                lambda: self.tick / TICKS,
            )
            for watch in self.probes[name].watches.values():
                watch.listens = name not in self.deaf

    def run(self, seconds):
        for _ in range(int(seconds * TICKS)):
            self.tick += 1
            for name in sorted(set(self.names) - set(self.dead)):
                tick = self.tick + self.phases[name]
                if tick % round(ROUND_SECONDS * TICKS) == 0 and name not in self.old:
                    self.probes[name].record(IP, self.observe(name))
                    self.call(name)
                if tick % TICKS == 0:
                    self.assess(name)

    def observe(self, name):
        holders = {self.leaders[-1], *self.left_over} - set(self.lying)
        (segment,) = (part for part in self.segments.split() if name in part)
        near = set() if name in self.unable else set(segment) - {name, *self.dead}
        answering = near & holders - set(self.mute)
        answers = {peer.upper() if peer in self.bonded else peer for peer in answering}
        return Round(
            mac=name,
            other_macs=(name.upper(),),
            holds=name in holders,
            is_in_subnet=name in self.in_subnet,
            has_asked=name not in self.unable,
            answers=frozenset(answers | self.strangers),
            askers=frozenset(near - set(self.unable + self.old)),
        )

    def call(self, name):
        watch, now = self.probes[name].watches[IP], self.tick / TICKS
        if holder := watch.due_call(now):
            closed = set(self.deaf) - set(self.proxied)
            closed |= set(self.walled_inside if holder == name else self.walled)
            error = "connection refused" if holder in closed else ""
            watch.record_call(now, holder, Attempt(2633, error, has_connected=not error))

    def assess(self, name):
        self.facts[name] = self.probes[name].facts()
        peers = {peer: facts for peer, facts in self.facts.items() if facts and peer != name}
        reported = list(self.probes[name].judge(peers))
        findings = self.findings[name] = [found for found in reported if found.name == "address"]
        self.problems[name] = [found.detail for found in reported if found.name == "floating_ip"]
        self.ever_impaired |= set(self.impaired)
        if name == self.leaders[-1]:
            rivals = [Rival(peer, self.findings.get(peer)) for peer in self.names if peer != name]
            since = self.choice.fitter_since
            self.choice = choose(Situation(self.tick / TICKS, findings, rivals, fitter_since=since))
            self.leaders += self.choice.to or ""

    @property
    def impaired(self):
        return "".join(name for name in self.names if self.findings.get(name))


@pytest.mark.parametrize(
    ("before", "after", "leaders", "impaired"),
    [
        ("abc", "a bc", "ab", "a"),
        ("abc", "ab c", "a", "c"),
        ("abc", "a b c", "a", "abc"),
        ("ab", "a b", "a", "b"),
        ("abcd", "ab cd", "a", "bcd"),
        ("abcde", "ab cde", "ac", "ab"),
        ("abcde", "abc de", "a", "de"),
        ("abcde", "a b cde", "ac", "ab"),
        ("abcde", "a bc de", "a", "abcde"),
        ("acde b", "a b cde", "ac", "a"),
    ],
)
def test_only_a_server_that_a_majority_reaches_takes_over(before, after, leaders, impaired):
    for seed in range(4):
        zone = Zone(before, seed=seed)
        zone.segments = after
        zone.run(8)
        assert zone.leaders == leaders
        zone.run(10)
        assert zone.impaired == impaired
        zone.segments = before
        zone.run(5)
        assert (zone.leaders, zone.impaired) == (leaders, "")


@pytest.mark.parametrize(
    ("segments", "circumstances"),
    [
        ("a", {}),
        ("a bc", {}),
        ("a bc", {"in_subnet": "a"}),
        ("ab c", {"in_subnet": "ab"}),
        ("ab cde", {}),
        ("a b c", {"in_subnet": "abc"}),
        ("a b c", {"in_subnet": "abc", "strangers": {"proxy"}}),
        ("abc", {"in_subnet": "abc", "mute": "abc"}),
        ("abc", {"in_subnet": "abc", "unable": "a"}),
        ("abc", {"in_subnet": "abc", "unable": "bc"}),
        ("abc", {"in_subnet": "abc", "old": "a"}),
        ("abc", {"in_subnet": "abc", "old": "bc"}),
    ],
)
def test_silence_where_no_answer_is_due_impairs_nobody(segments, circumstances):
    zone = Zone(segments, **circumstances)
    zone.run(30)
    assert (zone.leaders, zone.ever_impaired) == ("a", set())


def test_an_address_in_the_subnet_shows_a_wrong_vlan_from_the_start():
    zone = Zone("a bc", in_subnet="abc")
    zone.run(10)
    assert (zone.leaders, zone.impaired) == ("ab", "a")


@pytest.mark.parametrize("restarted", ["a", "bc"])
def test_a_restart_does_not_hide_a_cut(restarted):
    zone = Zone("abc")
    zone.segments = "a bc"
    zone.restart(restarted)
    zone.run(15)
    assert (zone.leaders, zone.impaired) == ("ab", "a")


@pytest.mark.parametrize("seed", range(5))
def test_switchovers_restarts_bonds_and_a_dead_leader_impair_nobody(seed):
    zone = Zone("abc", seed=seed, in_subnet="abc", bonded="b")
    for name in "bca":
        zone.restart(zone.leaders[-1])
        zone.leaders += name
        zone.run(8)
    zone.dead = "a"
    zone.run(4)
    assert (zone.leaders, zone.ever_impaired) == ("abca", set())


@pytest.mark.parametrize(
    ("strangers", "holder"), [(set(), "Nobody holds"), ({"02:01"}, "by 02:01")]
)
def test_a_lone_server_says_who_has_its_address(strangers, holder):
    zone = Zone("a", lying="a", strangers=strangers)
    zone.run(3)
    assert holder in zone.problems["a"][0]


def test_the_problem_stands_while_one_leader_after_another_fails():
    zone = Zone("abc", lying="abc")
    zone.run(2)
    for _ in range(40):
        zone.run(1)
        assert any(zone.problems.values())
    zone.lying = ""
    zone.run(3)
    assert not any(zone.problems.values())


def test_a_follower_that_keeps_the_address_is_impaired():
    zone = Zone("abc", left_over="c")
    zone.run(5)
    assert (zone.leaders, zone.impaired) == ("a", "c")


@pytest.mark.parametrize("fault", ["lying", "mute"])
@pytest.mark.parametrize(("failing", "leaders", "at_last"), [("a", "ab", ""), ("abc",) * 3])
def test_each_server_is_tried_once_if_the_address_does_not_work(fault, failing, leaders, at_last):
    zone = Zone("abc")
    setattr(zone, fault, failing)
    zone.run(45)
    assert (zone.leaders, zone.impaired) == (leaders, failing)
    zone.run(REMEMBER_SECONDS + 30)
    assert (zone.leaders, zone.impaired) == (leaders, at_last)


@pytest.mark.parametrize(
    ("segments", "circumstances", "leaders", "impaired", "is_out"),
    [
        ("a", {"deaf": "a"}, "a", "a", True),
        ("abc", {"deaf": "abc"}, "a", "abc", True),
        ("abc", {"deaf": "ab"}, "ac", "ab", False),
        ("abc", {"deaf": "c"}, "a", "c", False),
        ("abc", {"deaf": "abc", "proxied": "abc"}, "a", "", False),
        ("abc", {"walled": "a", "walled_inside": "a"}, "ab", "a", False),
        ("abc", {"walled": "abc", "walled_inside": "abc"}, "abc", "abc", True),
        ("abc", {"walled": "a", "in_subnet": "abc"}, "ab", "a", False),
        ("abc", {"walled": "a", "in_subnet": "ab"}, "a", "", False),
        ("abc", {"walled_inside": "abc", "in_subnet": "abc"}, "a", "", False),
    ],
)
def test_the_api_must_answer_at_the_address(*, segments, circumstances, leaders, impaired, is_out):
    for seed in range(4):
        zone = Zone(segments, seed=seed, **circumstances)
        zone.run(NEIGHBOUR_SECONDS + 30)
        assert (zone.leaders, zone.impaired) == (leaders, impaired)
        assert zone.ever_impaired == set(impaired)
        assert any(zone.problems.values()) == is_out


def test_a_stale_neighbour_cache_moves_no_leader_but_a_new_firewall_does():
    zone = Zone("abc", in_subnet="abc", walled="a")
    zone.run(NEIGHBOUR_SECONDS - 10)
    zone.walled = ""
    zone.run(30)
    assert (zone.leaders, zone.ever_impaired) == ("a", set())
    zone.walled = "a"
    zone.run(16)
    assert (zone.leaders, zone.impaired) == ("ab", "a")


@pytest.mark.parametrize(
    ("errors", "expected"),
    [
        (("", "refused"), [("floating_ip", Severity.NOTICE)]),
        (("refused",) * 2, [("address", Severity.CRITICAL), ("floating_ip", Severity.CRITICAL)]),
    ],
)
def test_a_second_address_may_be_for_other_services(errors, expected):
    addresses = dict(zip((IP, "2001:db8::1"), errors, strict=True))
    now = 0
    interfaces = dict.fromkeys(addresses, "eth0")
    probe = FloatingIpProbe("a", interfaces, lambda: Roles("a", "a"), lambda: now)
    while (now := now + 1) < 10:
        for ip, error in addresses.items():
            probe.record(ip, Round(holds=True))
            probe.watches[ip].record_call(now, "a", Attempt(2633, error))
        findings = [(finding.name, finding.severity) for finding in probe.judge({})]
    assert findings == expected
