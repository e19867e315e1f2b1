"""The rule that tells a dead machine from a busy process, on what a kernel would report."""

import math
from collections.abc import Callable
from dataclasses import replace

import pytest

from oned.net.tcp import TcpState
from oned.node.transport.silence import KNOCKS, judge
from oned.raft.timing import Options

LAN = TcpState(received=7, silence=0.0, is_owed=False, round_trip=0.0002, deviation=0.0001)
FAR = replace(LAN, round_trip=0.12, deviation=0.03)
DEFAULTS = Options()

Kernel = Callable[[float, list[float]], list[TcpState]]
"""The connections at a time since the last heartbeat, given the times of the knocks so far."""


def gone_after(kernel: Kernel, options: Options = DEFAULTS, late: float = 0.0) -> float:
    """When the verdict falls, for a follower that always wakes ``late``. Infinite if never."""
    now, knocks, suspicion = 0.0, [], None
    while now < 30:
        verdict = judge(options, kernel(now, knocks), suspicion)
        if verdict.is_gone:
            return now
        if verdict.knock:
            knocks.append(now)
        now, suspicion = now + verdict.pause + late, verdict.suspicion
    return math.inf


def dead(state: TcpState = LAN) -> Kernel:
    return lambda now, knocks: [replace(state, silence=now, is_owed=bool(knocks))]


def frozen(seconds: float, state: TcpState = LAN, *, every: int = 1) -> Kernel:
    """Acknowledges one of ``every`` knocks, after ``seconds``."""

    def kernel(now: float, knocks: list[float]) -> list[TcpState]:
        answers = [at + seconds for at in knocks[every - 1 :: every] if at + seconds <= now]
        return [
            replace(
                state,
                received=len(answers),
                silence=now - max(answers, default=0.0),
                is_owed=len(answers) < len(knocks),
            )
        ]

    return kernel


def both(*kernels: Kernel) -> Kernel:
    return lambda now, knocks: [state for kernel in kernels for state in kernel(now, knocks)]


def test_a_dead_machine_is_gone_a_third_of_a_second_after_its_last_packet():
    assert gone_after(both(dead(), dead())) == pytest.approx(0.35, abs=0.011)


def test_a_slow_network_and_longer_timers_delay_the_verdict():
    assert gone_after(both(dead(), dead(FAR))) == pytest.approx(0.56, abs=0.011)
    assert gone_after(dead(), Options(election_timeout=10)) == pytest.approx(2.15, abs=0.011)


def test_the_shortest_timers_still_wait_for_a_delayed_acknowledgement():
    assert gone_after(frozen(0.045), Options(election_timeout=0.1, heartbeat=0.01)) == math.inf


def test_nobody_knocks_while_heartbeats_arrive():
    verdict = judge(DEFAULTS, [replace(LAN, silence=0.16), replace(LAN, silence=9)], None)
    assert (verdict.knock, verdict.is_gone) == (False, False)
    assert verdict.pause == pytest.approx(0.04)


@pytest.mark.parametrize("late", [0.0, 0.03, 0.5, 3.0])
@pytest.mark.parametrize(
    "kernel",
    [
        pytest.param(frozen(0.045), id="delays its acknowledgements"),
        pytest.param(frozen(0.32, FAR), id="is far away, and delays them"),
        pytest.param(frozen(0.001, every=KNOCKS), id="gets only the last knock"),
        pytest.param(both(dead(), frozen(0.045)), id="has lost one connection"),
        pytest.param(lambda now, _: [replace(LAN, silence=now)], id="has a full window"),
        pytest.param(lambda *_: [], id="is not connected"),
    ],
)
def test_a_living_machine_is_never_gone_however_late_the_follower_wakes(kernel, late):
    assert gone_after(kernel, late=late) == math.inf


def test_a_full_window_on_one_connection_does_not_hide_a_dead_machine():
    assert gone_after(both(dead(), lambda now, _: [replace(LAN, silence=now)])) < 0.4


def test_timers_that_run_ahead_of_the_kernel_do_not_shorten_the_max_wait():
    suspicion, state = None, replace(LAN, silence=0.25, is_owed=True)
    for _ in range(10 * KNOCKS):
        verdict = judge(DEFAULTS, [state], suspicion)
        assert not verdict.is_gone
        suspicion = verdict.suspicion
    assert suspicion.knocks == KNOCKS
