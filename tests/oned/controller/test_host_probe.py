"""The probe of hosts and fencing, with three whole servers in the simulator."""

import asyncio

import pytest

from oned.controller import host_probe
from oned.controller.host_probe import HostProbe
from proof.sim.cloud import faults, fencing
from proof.sim.cloud.declarations import SHARED
from proof.sim.cloud.driver import SimDriver
from proof.sim.cloud.trial import run_cloud
from proof.sim.cloud.world import HYPERVISORS, STORAGE_HOST


class Scene:
    """A guest on ``home``, which the other host would power off."""

    def __init__(self, trial):
        self.trial, self.world = trial, trial.world
        trial.complete(trial.users.create())
        trial.come_to_rest()
        trial.complete(fencing.WORDS["protect"](trial))
        self.home = self.world.hosts[self.world.judge.tables.vms[0].host]
        (self.executor,) = (it for it in HYPERVISORS if it != self.home.name)
        self.leader = trial.leader()
        self.followers = [it for it in self.world.machines.values() if it is not self.leader]
        self.switched_at, switch = [], self.home.power_switch
        self.home.power_switch = lambda: (self.switched_at.append(self.world.agenda.now), switch())
        self.world.run(5)

    def keep(self, machine):
        call = "one.zone.transferleader", 0, int(machine.node.core.server_id), "all"
        self.trial.complete(self.trial.users.administer(*call))

    def cut(self, machine, host=None):
        return self.world.driver.cut_off(machine.name, host or self.home.name)

    def shown(self, name):
        hosts = self.world.judge.tables.hosts.values()
        (host,) = (it for it in hosts if it.findtext("NAME") == self.home.name)
        return host.findtext(f"TEMPLATE/{name}", "")


def play(script):
    result = run_cloud(0, lambda trial: script(Scene(trial)), SHARED)
    assert result.violation is None


@pytest.mark.parametrize("host", [None, STORAGE_HOST])
def test_a_leader_that_alone_loses_a_host_hands_over_to_a_server_that_has_not(host):
    def script(scene):
        also_cut, fit = scene.followers
        scene.cut(scene.leader, host)
        scene.cut(also_cut, host)
        assert scene.world.run(10, until=lambda: scene.world.leader() is fit)
        assert fit.node.fitness.overview().recent_transfers == 1

    play(script)


def test_a_leader_whose_logins_hang_hands_over_before_they_time_out(monkeypatch):
    """As behind a jump host, which accepts the connection."""
    monkeypatch.setattr(host_probe, "CONNECT_SECONDS", 9)

    def script(scene):
        scene.cut(scene.leader)
        assert scene.world.run(10, until=lambda: scene.world.leader() in scene.followers)

    play(script)


def test_slow_logins_on_all_servers_move_no_leader_and_do_not_multiply(monkeypatch):
    logins, log_in = [], SimDriver.log_in

    async def slowly(driver, host, seconds):
        logins.append(host)
        await asyncio.sleep(6)
        return await log_in(driver, host, seconds)

    def script(scene):
        monkeypatch.setattr(SimDriver, "log_in", slowly)
        for connection in scene.world.driver.to(scene.home):
            connection.fall_silent(4)
        scene.world.run(25)
        count = len(logins)
        scene.world.run(15)
        assert 0 < count == len(logins) <= 12
        assert scene.leader.node.fitness.overview().recent_transfers == 0

    play(script)


def test_a_kept_leader_fences_nothing_on_its_own_word():
    def script(scene):
        scene.keep(scene.leader)
        scene.cut(scene.leader)
        scene.world.run(25)
        assert (scene.world.leader(), scene.shown("FENCE_STATE")) == (scene.leader, "")

    play(script)


def test_asking_does_not_delay_the_fencing_of_a_dead_host(monkeypatch):
    seconds = []

    def script(scene):
        start = scene.world.agenda.now
        faults.OF_HOSTS["host-cut-off"](scene.world, scene.home)
        assert scene.world.run(30, until=lambda: scene.switched_at)
        seconds.append(scene.switched_at[0] - start)
        assert scene.world.leader() is scene.leader

    play(script)
    monkeypatch.setattr(HostProbe, "objection", lambda *_: None)
    play(script)
    assert seconds[0] < seconds[1] + 0.75  # by then, the leader looks about that often


@pytest.mark.parametrize("is_reached", [False, True])
def test_a_new_leader_asks_before_it_sends_the_order_of_the_former_one(is_reached):
    def script(scene):
        successor, witness = scene.followers
        scene.keep(scene.leader)
        *_, heal = (scene.cut(it) for it in (scene.leader, successor, witness))
        scene.world.run(15)
        scene.cut(scene.leader, scene.executor)  # so that its order stays open
        assert scene.world.run(10, until=lambda: scene.shown("FENCE_STATE") == "FENCING")
        if is_reached:
            heal()
        scene.keep(successor)
        if is_reached:
            scene.world.run(20)
            assert not scene.switched_at
            assert scene.shown("FENCE_ERROR").endswith(f"it still answers {witness.name}")
            scene.cut(witness)
        assert scene.world.run(15 if is_reached else 3, until=lambda: scene.switched_at)

    play(script)
