"""Followers tell a leader's dead machine from its frozen process, and from their own trouble."""

import dataclasses
import os
import signal
import statistics
import time
from contextlib import closing

import pytest

from benchmarks import outages
from benchmarks.stability import newest_term
from benchmarks.steady_client import SteadyClient
from benchmarks.systems.on_machines import OnedOnMachines, running
from lab.processes import wait_until
from lab.zonelab.machines import FLOATING

pytestmark = [
    pytest.mark.integration,
    pytest.mark.alone,
    pytest.mark.skipif(os.geteuid() != 0, reason="a network namespace needs root"),
]

VERDICT = "the leader's machine is silent"


@pytest.fixture(scope="module")
def zone():
    created = OnedOnMachines(clients=2)
    with running(created):
        yield created


def verdicts(zone) -> int:
    return sum(zone.log(name).count(VERDICT) for name in zone.listed())


def test_writes_resume_before_any_election_timeout_and_the_old_leader_follows(zone):
    before = verdicts(zone)
    trials = [outages.trial(zone, outages.FAULTS["machine"]) for _ in range(3)]
    for client in (outages.AT_FLOATING_IP, outages.AT_FOLLOWER):
        assert statistics.median(each.pauses[client] for each in trials) < 0.9, trials
    assert verdicts(zone) >= before + len(trials)


def test_a_frozen_leader_is_not_taken_for_dead(zone):
    before = verdicts(zone)
    assert outages.trial(zone, outages.FAULTS["freeze"]).replaced > 0.7
    assert verdicts(zone) == before


def test_followers_that_wake_late_or_are_cut_off_cause_no_election(zone):
    leader, term, before = zone.leader(), newest_term(zone), verdicts(zone)
    followers = [name for name in zone.listed() if name != leader]
    for number, seconds in ((signal.SIGSTOP, 0.4), (signal.SIGCONT, 0.5)):
        for name in followers:
            zone.kill(name, number)
        time.sleep(seconds)
    assert verdicts(zone) == before

    zone.site.drop_packets(followers[0])
    wait_until(lambda: verdicts(zone) > before, "suspected")
    zone.site.repair(followers[0])
    zone.restart()
    load = dataclasses.replace(zone.writes(leader, 1), host=FLOATING)
    with closing(SteadyClient(load)) as client:
        wait_until(lambda: client.has_written(0), "written")
    assert (zone.leader(), newest_term(zone)) == (leader, term)
