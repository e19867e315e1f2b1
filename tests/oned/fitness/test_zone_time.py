"""Servers whose clocks are wrong together, and that tell each other what they believe."""

import random
from functools import partial

import msgspec
import pytest

from oned.api.logins.cipher_tokens import seconds_left
from oned.base.clock_and_rng import Sources
from oned.fitness.clocks import Memory, ZoneClock
from oned.fitness.impairments import impairing
from oned.fitness.zone_time import Belief
from oned.model.accounts import second_factors

HOUR, DAY = 3600, 86400


class Zone:
    """Servers named by a letter each. ``wrong`` has the errors of their clocks."""

    def __init__(self, names="abc"):
        self.true, self.names = 1_800_000_000, list(names)
        self.wrong, self.memories, self.clocks = dict.fromkeys(names, 0), {}, {}
        self.start()

    def start(self, names=""):
        for name in names or self.names:
            machine = Sources(
                now=lambda booted=self.true: self.true - booted,
                wall=lambda name=name: self.true + self.wrong[name],
                asleep=lambda: 0.0,
            )
            save = partial(self.memories.__setitem__, name)
            self.clocks[name] = ZoneClock(name, machine, self.memories.get(name), save)
        self.run()

    def crash(self, names="", *, seconds=0):
        for name in names or self.names:
            del self.clocks[name]
        self.true += seconds

    def run(self, seconds=6):
        for _ in range(seconds // 2):
            self.true += 2
            for clock in self.clocks.values():
                clock.tick(self.names)
                for name, peer in self.clocks.items():
                    if peer is not clock:
                        clock.hear(name, self.true + self.wrong[name], 0.001, peer.memory())

    def set(self, wrong, names=""):
        self.wrong |= dict.fromkeys(names or self.names, wrong)
        self.run()

    def expect(self, error=0, *, is_held):
        for clock in self.clocks.values():
            assert clock.wall() - self.true == pytest.approx(error, abs=30)
            assert clock.is_sure() != is_held
            assert ("clock_held" in [finding.name for finding in clock.findings()]) == is_held


@pytest.fixture(params=["a", "abc"])
def zone(request):
    return Zone(request.param)


@pytest.mark.parametrize("names", ["", "ab"], ids=["all", "majority"])
@pytest.mark.parametrize("wrong", [8 * HOUR, 7 * DAY, 400 * DAY, -HOUR, -20 * DAY])
def test_a_leap_is_held_across_restarts_until_it_is_corrected(zone, wrong, names):
    zone.set(wrong, names)
    for restarted in ("a", "", ""):
        zone.expect(is_held=True)
        zone.crash(restarted, seconds=20)
        zone.start(restarted)
    zone.set(0)
    zone.expect(is_held=False)


@pytest.mark.parametrize("names", ["", "ab"], ids=["all", "majority"])
@pytest.mark.parametrize("wrong", [400 * DAY, -20 * DAY])
def test_a_wrong_date_at_a_cold_start_ends_with_its_correction(zone, wrong, names):
    zone.crash(seconds=DAY)
    zone.set(wrong, names)
    zone.start()
    assert not any(clock.is_sure() for clock in zone.clocks.values())
    recorded, actual = zone.clocks["a"].wall(), zone.true
    zone.set(0)
    zone.expect(is_held=False)
    leap = zone.clocks["a"].offsets().leap
    assert leap.since < recorded <= leap.until
    assert recorded + leap.seconds == pytest.approx(actual, abs=1)


@pytest.mark.parametrize("name", "abc")
@pytest.mark.parametrize("wrong", [0, 2 * DAY, -2 * DAY, 400 * DAY, -400 * DAY])
def test_a_week_s_stop_needs_no_step_even_with_one_wrong_clock(wrong, name):
    zone = Zone()
    zone.crash(seconds=7 * DAY)
    zone.set(wrong, name)
    zone.start(name)
    zone.start("abc".replace(name, ""))
    zone.expect(is_held=False)


def test_an_accepted_month_reaches_a_server_that_was_down():
    zone = Zone()
    zone.crash(seconds=30 * DAY)
    zone.start()
    zone.expect(-30 * DAY, is_held=True)
    zone.crash("c")
    assert zone.clocks["b"].accept()
    zone.start("c")
    zone.expect(is_held=False)


@pytest.mark.parametrize("is_new", [False, True])
@pytest.mark.parametrize("wrong", [7 * DAY, -7 * DAY])
def test_a_server_that_missed_the_leap_learns_of_it(wrong, is_new):
    zone = Zone()
    zone.crash("a")
    if is_new:
        del zone.memories["a"]
    zone.set(wrong)
    zone.start("a")
    zone.expect(is_held=True)


@pytest.mark.parametrize("step", [500, -500, HOUR])
def test_steps_add_up_to_a_leap(zone, step):
    for count in range(1, 30):
        zone.set(count * step)
    assert abs(zone.clocks["a"].wall() - zone.true) < 2 * HOUR
    assert not zone.clocks["a"].is_sure()
    zone.set(0)
    zone.expect(is_held=False)


def test_stops_in_quick_succession_add_up(zone):
    for days in (10, 20):
        zone.crash()
        zone.set(days * DAY)
        zone.start()
    zone.expect(10 * DAY, is_held=True)
    zone.set(0)
    zone.expect(is_held=False)


def suffer_random_faults(seed):
    chance = random.Random(seed)
    zone = Zone(chance.choice(("a", "abc", "abc")))
    for _ in range(6):
        names = "".join(chance.sample(zone.names, chance.randint(1, len(zone.names))))
        restarted = "".join(chance.sample(zone.names, chance.randint(0, len(zone.names))))
        if restarted:
            zone.crash(restarted)
        zone.set(chance.choice((-1, 1)) * chance.choice((0, HOUR, 2 * HOUR, 40 * DAY)), names)
        if restarted:
            zone.start(restarted)
        assert all(abs(clock.wall() - zone.true) < 3 * HOUR for clock in zone.clocks.values())
    zone.set(0)
    zone.expect(is_held=False)


def test_any_series_of_leaps_and_restarts_ends_with_the_correction():
    for seed in range(20):
        suffer_random_faults(seed)


def test_an_hour_s_pause_is_followed_and_its_hold_ends_by_itself():
    zone = Zone("a")
    zone.set(HOUR)
    zone.expect(HOUR, is_held=True)
    assert [finding.name for finding in impairing(zone.clocks["a"].findings())] == ["clock_held"]
    zone.true += 2 * HOUR
    zone.expect(HOUR, is_held=False)


@pytest.mark.parametrize("wrong", [-3, -300, -HOUR, -20 * DAY])
@pytest.mark.parametrize("is_stopped", [False, True])
def test_the_time_of_expiry_never_goes_back(zone, wrong, is_stopped):
    latest = zone.true
    if is_stopped:
        zone.crash()
    zone.set(wrong)
    for _ in range(3):
        zone.start()
        times = [clock.wall() + clock.offsets().expiry for clock in zone.clocks.values()]
        assert min(times) >= latest
        latest = min(times)


@pytest.mark.parametrize("wrong", [HOUR, 400 * DAY, -20 * DAY])
def test_a_code_is_right_by_either_time_and_only_once(zone, wrong):
    zone.set(wrong)
    clock, secret = zone.clocks["a"], "A" * 32
    times, last = clock.offsets().candidates(int(clock.wall())), 0
    for phone in (zone.true + wrong, zone.true):
        code = second_factors.generator(secret).generate(phone).decode()
        step = second_factors.step_of(secret, code, *times)
        assert step == phone // 30
        assert not second_factors.is_used(step, last)
        assert second_factors.is_used(step, step)
        last = step


@pytest.mark.parametrize("wrong", [400 * DAY, -20 * DAY])
def test_a_service_may_date_its_token_by_either_time(zone, wrong):
    zone.set(wrong)
    left = partial(seconds_left, now=zone.true, offsets=zone.clocks["a"].offsets())
    for life in (HOUR, -1):
        assert left(zone.true + life) == left(zone.true + wrong + life) == life
    assert left(zone.true - 19 * DAY) < 0


def test_the_longest_memory_fits_its_file():
    time = 99_999_999_999.99
    memory = Memory(time, time, time, time, 99_999, time, int(time), 14 * DAY, 14 * DAY, 9999.99)
    assert len(msgspec.json.encode(memory)) <= 256


def test_a_leap_that_was_accepted_twice_can_still_be_corrected():
    belief = Belief(Memory(own=0, time=0, earliest=0, latest=0, age=1), now=0)
    belief.accept(30 * DAY, now=1)
    belief.accept(30 * DAY, now=2)
    belief.follow(0, now=3, is_backed=True)
    assert (belief.base, belief.is_held) == (0, False)
