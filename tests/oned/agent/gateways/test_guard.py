"""When a host stops answering for a gateway's addresses, and when it must go on."""

import pytest

from oned.agent.gateways import guard
from oned.agent.gateways.guard import Guard, Question, Surroundings

TICK = 0.25
SIDES = {"inside", "outside"}


class World:
    """Answers one guard's questions, a tick later. It begins with everyone present."""

    def __init__(self, *, next_hop=True):
        self.now = 100.0
        self.guard = Guard(Surroundings(leader_at=self.now))
        self.present = {"leader": True, "peer": SIDES, "next_hop": next_hop, "rival": False}
        self.asked = []
        self._open = []
        assert self.run(10) == {""}

    def run(self, seconds, *, is_active=True, **changes):
        """Let time pass, and return the verdicts that were given."""
        self.present.update(changes)
        verdicts = set()
        for _ in range(round(seconds / TICK)):
            self.now += TICK
            self._answer()
            self._open = self.guard.questions(self.now)
            self.asked += self._open
            verdicts.add(self.guard.verdict(self.now, is_active=is_active))
        return verdicts

    def _answer(self):
        if self.present["leader"]:
            self.guard.host.leader_at = self.now
        sides = {
            Question.PEER: self.present["peer"],
            Question.NEXT_HOP: ["outside"] * self.present["next_hop"],
            Question.OWN_ADDRESSES: ["outside"] * self.present["rival"],
        }
        for question in self._open:
            for side in sides[question]:
                self.guard.hear(question, side, self.now)


@pytest.mark.parametrize(
    "trouble",
    [
        {"leader": False},
        {"leader": False, "peer": ()},
        {"leader": False, "next_hop": False},
        {"leader": False, "rival": True},
        {"peer": (), "next_hop": False, "rival": True},
    ],
)
def test_a_gateway_goes_on(trouble):
    assert World().run(600, **trouble) == {""}


def test_a_next_hop_that_never_answered_is_no_sign():
    assert World(next_hop=False).run(600, leader=False, peer=()) == {""}


def test_an_earlier_outage_of_the_next_hop_is_no_sign():
    world = World()
    world.run(100, next_hop=False)
    assert world.run(100, leader=False, peer=(), next_hop=True) == {""}


@pytest.mark.parametrize("ending", [{"leader": True}, {"peer": SIDES}])
def test_a_host_that_was_cut_off_waits_for_its_leader_or_its_peer(ending):
    world = World()
    world.run(9, leader=False, peer=(), next_hop=False)
    assert world.run(100) == {guard.CUT_OFF}
    assert world.run(guard.HOLD_SECONDS - 1, next_hop=True) == {guard.CUT_OFF}
    world.run(0.75, **ending)
    assert world.run(1) == {""}


@pytest.mark.parametrize(("rival", "verdict"), [(False, ""), (True, guard.RIVAL)])
def test_without_a_zone_a_returned_host_resumes_unless_its_address_is_taken(rival, verdict):
    world = World()
    world.run(60, leader=False, peer=(), next_hop=False)
    assert "" not in world.run(guard.HOLD_SECONDS, next_hop=True, rival=rival)
    world.run(4)
    assert world.run(100) == {verdict}


@pytest.mark.parametrize("phase", range(4))
def test_a_replaced_standby_finds_its_rival_before_it_would_take_over(phase):
    world = World()
    world.run(10 + phase * TICK, leader=False, is_active=False)
    assert guard.RIVAL in world.run(1.25, peer=(), rival=True, is_active=False)


def test_a_host_without_the_outside_gives_way_once():
    world = World()
    assert guard.NO_WAY_OUT in world.run(12, peer={"inside"}, next_hop=False)
    assert world.run(600) == {""}


def test_a_healthy_gateway_hardly_broadcasts():
    world = World()
    world.run(590)
    assert world.asked.count(Question.NEXT_HOP) == 10
    assert Question.OWN_ADDRESSES not in world.asked
