"""Faults that begin and end on one server after the other, and what tells one server's apart."""

import pytest

from oned.fitness.choice import is_fitter
from oned.fitness.impairments import HOOK_SCRIPT
from oned.server.probes.address import WITNESS_SECONDS, Address
from oned.server.probes.repeated import LINGER_SECONDS, Repeated


class Files(Repeated):
    impairment = HOOK_SCRIPT
    lacks = ""

    async def check(self):
        return {it: f"lacks {it}" for it in self.lacks}

    def facts(self):
        return self.failing

    def judge(self, peers):
        return self.findings(list(peers.values()))


class Route:
    """A kubernetes hook that notices the API server's state only when it is made to ask."""

    addresses, writes_route, is_suspended = (), True, False
    is_prolonged = False

    def __init__(self, leads):
        self.leads, self.is_down, self.seen = leads, False, False

    def prolong_failure(self):
        self.is_prolonged = True

    async def obstacle(self, *, afresh):
        if self.leads or afresh or self.seen:
            self.seen = self.is_down
        return "cannot write" if self.seen else ""


class Zone:
    """Three probes, of which the first leads."""

    def __init__(self, make):
        self.time = 0.0
        self.probes = [make(n == 0, lambda: self.time) for n in range(3)]

    async def run(self, seconds):
        """Return, for each second, the followers that are fitter than the leader."""
        fitter = []
        for _ in range(int(seconds)):
            self.time += 1
            for probe in self.probes:
                await probe.step()
            facts = {str(n): it.facts() for n, it in enumerate(self.probes)}
            self.found = [
                list(probe.judge({name: it for name, it in facts.items() if name != str(n)}))
                for n, probe in enumerate(self.probes)
            ]
            fitter.append([n for n in (1, 2) if is_fitter(self.found[n], self.found[0])])
        return fitter


@pytest.fixture
def files():
    return Zone(lambda leads, now: Files(lambda: leads, now))


async def test_a_script_that_reaches_the_leader_last_does_not_move_it(files):
    for probe in files.probes:
        probe.lacks = "a"
    assert not any(await files.run(5))
    assert [it[0].severity for it in files.found] == [1, 1, 1]
    for probe in reversed(files.probes):
        probe.lacks = ""
        assert not any(await files.run(1))
    assert files.found == [[], [], []]


async def test_a_server_that_alone_is_repaired_soon_counts_as_fitter(files):
    for probe in files.probes:
        probe.lacks = "a"
    await files.run(5)
    files.probes[2].lacks = ""
    assert (await files.run(LINGER_SECONDS))[-1] == [2]


async def test_a_fault_of_all_does_not_hide_the_leaders_own(files):
    for probe, lacks in zip(files.probes, ("abcdef", "a", "ab"), strict=True):
        probe.lacks = lacks
    assert (await files.run(3))[-1] == [1]
    assert files.found[0][0].detail == "lacks b; lacks c; lacks d; lacks e; and 2 more"


@pytest.fixture
def routes():
    hooks = [Route(n == 0) for n in range(3)]
    unused = iter(hooks)
    return hooks, Zone(lambda leads, now: Address(next(unused), lambda: leads, now))


async def test_an_api_server_that_is_down_for_all_does_not_move_the_leader(routes):
    hooks, zone = routes
    for hook in hooks:
        hook.is_down = True
    assert not any(await zone.run(2 * WITNESS_SECONDS))
    assert all(zone.found)
    for hook in reversed(hooks):
        hook.is_down = False
        assert not any(await zone.run(1))
    assert not any(zone.found)


async def test_former_leaders_remember_their_failures_only_while_the_leader_fails(routes):
    hooks, zone = routes
    hooks[1].is_down = hooks[1].seen = True
    await zone.run(3)
    assert not any(hook.is_prolonged for hook in hooks)
    hooks[0].is_down = True
    await zone.run(3)
    assert [hook.is_prolonged for hook in hooks] == [False, True, True]


async def test_a_leader_that_alone_fails_reports_it_when_its_peers_have_tried(routes):
    hooks, zone = routes
    hooks[0].is_down = hooks[1].is_down = True
    assert await zone.run(3) == [[], [], [2]]
