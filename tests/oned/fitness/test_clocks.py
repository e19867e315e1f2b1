"""One server's view of the zone's time. Its peers tell only their clocks, as release 0.5 does."""

import pytest

from oned.base.clock_and_rng import Sources
from oned.fitness.clocks import ZoneClock
from oned.fitness.impairments import impairing

HOUR, DAY = 3600, 86400
START = 1_800_000_000
VOTERS = ("a", "b", "c")


class Server:
    """Server a. ``wrong`` is its clock's error, and ``peers`` has those of the others."""

    def __init__(self, wrong=0, voters=("a",), **peers):
        self.true, self.wrong, self.voters, self.peers = START, wrong, voters, peers
        self.memory = None
        self.start()

    def start(self, after=0):
        self.true += after
        self.uptime = self.asleep = 0.0
        machine = Sources(
            now=lambda: self.uptime, wall=lambda: self.true + self.wrong, asleep=lambda: self.asleep
        )
        self.clock = ZoneClock("a", machine, self.memory, lambda it: setattr(self, "memory", it))
        self.run(0)

    def run(self, seconds=5):
        self.true += seconds
        self.uptime += seconds
        for name, wrong in self.peers.items():
            self.clock.hear(name, self.true + wrong, 0.001)
        self.clock.tick(self.voters)

    def jump(self, wrong):
        self.wrong = wrong
        self.run()
        return self.state

    @property
    def state(self):
        """The error of the zone's time, whether it is sure, and whether there is a finding."""
        error = round(self.clock.wall() - self.true)
        return error, self.clock.is_sure(), any(impairing(self.clock.findings()))


def settled(**options):
    server = Server(**options)
    server.run(DAY)
    return server


WELL = (0, True, False)


@pytest.mark.parametrize("wrong", [6, -6, HOUR, 400 * DAY, -400 * DAY])
def test_the_majority_s_time_holds_from_the_instant_of_a_jump(wrong):
    server = Server(voters=VOTERS, b=0, c=0)
    server.wrong = wrong
    assert server.state == (0, True, True)
    assert round(server.clock.offset("a")) == wrong
    assert not server.clock.accept()
    assert server.jump(0) == WELL


def test_a_peer_s_wrong_clock_changes_nothing():
    server = Server(voters=VOTERS, b=400 * DAY, c=0)
    assert server.state == WELL
    del server.peers["c"]
    server.run()
    assert (server.state, server.clock.offset("b")) == (WELL, None)
    assert [it.detail for it in server.clock.findings()] == [
        "has a clock that is 400 days behind b's"
    ]


@pytest.mark.parametrize("zone", [{}, {"voters": VOTERS, "b": 0}], ids=["solo", "two"])
@pytest.mark.parametrize("wrong", [2 * HOUR, 7 * DAY, 400 * DAY, -HOUR, -400 * DAY])
def test_without_a_majority_a_jump_is_not_followed_even_after_a_restart(zone, wrong):
    server = settled(**zone)
    assert server.jump(wrong) == (0, bool(zone), True)
    assert "onezone clock-accept" in next(server.clock.findings()).remedy
    for _ in range(2):
        server.start(after=60)
        assert server.state[::2] == (0, True)
    assert server.jump(0) == WELL


def test_a_clock_that_is_corrected_during_a_stop_is_followed():
    server = settled()
    server.jump(400 * DAY)
    server.wrong = 0
    server.start(after=7 * DAY)
    assert server.state == WELL


@pytest.mark.parametrize("step", [0.4, 300, -300])
def test_a_small_step_is_followed(step):
    assert settled().jump(step) == (round(step), True, False)


def test_a_suspended_machine_has_not_jumped():
    server = settled()
    server.true += 30 * DAY
    server.asleep += 30 * DAY
    assert server.state == WELL


def test_a_week_s_stop_needs_no_step_and_a_longer_one_does():
    server = settled()
    server.start(after=7 * DAY)
    assert server.state == WELL
    server.start(after=60 * DAY)
    assert server.state == (pytest.approx(-60 * DAY, abs=15), False, True)
    assert server.clock.accept()
    server.start()
    assert server.state == WELL


def test_a_jump_during_a_stop_ends_with_its_correction():
    server = settled()
    server.wrong = 400 * DAY
    server.start(after=DAY)
    assert server.state == (pytest.approx(-DAY, abs=15), False, True)
    assert server.jump(0) == WELL


def test_an_unproven_time_may_be_corrected_backwards():
    restarted = settled()
    restarted.wrong = 7 * DAY
    restarted.start()
    assert restarted.jump(0) == WELL

    mistaken = settled()
    mistaken.jump(400 * DAY)
    assert mistaken.clock.accept()
    assert mistaken.state == (400 * DAY, True, False)
    assert mistaken.jump(0) == WELL


def test_a_new_zone_follows_no_leap_back():
    assert Server().jump(-DAY) == (0, False, True)


def test_a_new_process_waits_for_its_peers_and_doubts_itself_if_they_disagree():
    server = Server(wrong=7 * DAY, voters=VOTERS)
    assert server.state == (7 * DAY, False, False)
    server.peers = {"b": 0}
    server.run()
    assert server.state == (7 * DAY, False, True)
    server.peers["c"] = 0
    server.run()
    assert server.state == (0, True, True)


@pytest.mark.parametrize(
    ("voters", "peers", "expected"),
    [
        (("a",), {}, ["clock_held"]),
        (VOTERS, {"b": 21, "c": 21}, ["clock_held"]),
        (VOTERS, {"b": 21, "c": 0}, ["clock_held"]),
        (VOTERS, {"b": 21}, ["clock_held"]),
        (VOTERS, {"b": 40, "c": 40}, ["clock", "clock_held"]),
        (VOTERS, {"b": 0, "c": 0}, ["clock"]),
    ],
)
def test_a_leap_with_the_majority_impairs_nobody(voters, peers, expected):
    server = settled(voters=voters, **dict.fromkeys(peers, 0))
    server.peers = {name: days * DAY for name, days in peers.items()}
    server.jump(21 * DAY)
    assert [finding.name for finding in server.clock.findings()] == expected
