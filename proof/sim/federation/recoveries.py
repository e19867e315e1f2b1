"""Zones are restored, leave, are expelled, replace their keys, and give way to their standbys."""

import asyncio
import random
from collections.abc import Callable
from functools import partial
from typing import Any

from proof.linearizability import Outcome
from proof.sim import faults
from proof.sim.federation import judge
from proof.sim.federation.archive import Archive
from proof.sim.federation.trial import FederationTrial
from proof.sim.federation.world import ZoneWorld
from proof.sim.trial import RETRY_SECONDS, Stop

_TRIES = 25


def _backup(
    trial: FederationTrial, zone: ZoneWorld, chance: random.Random
) -> tuple[ZoneWorld, int]:
    """Choose a point since the zone's first join: often a recent one, or one that was used."""
    used = [it for it in trial.backups if it[0].place == zone.place]
    if used and chance.random() < 0.4:
        return chance.choice(used)
    first, last = trial.rules.joined_at[zone], zone.rules.ledger.last_committed
    return zone, last - int((last - first) * chance.random() ** 2)


def _restore(
    trial: FederationTrial, chance: random.Random, zone: ZoneWorld, index: int = 0
) -> None:
    if trial.may_copy and zone in trial.zones:
        trial.restore(
            *((zone, index) if index else _backup(trial, zone, chance)),
            has_former=chance.random() < 0.5,
            rolls_back=chance.random() < 0.2,
        )


def _restore_master(trial: FederationTrial, chance: random.Random) -> None:
    _restore(trial, chance, trial.a_master(chance))


def _restore_slave(trial: FederationTrial, chance: random.Random) -> None:
    _restore(trial, chance, trial.a_slave(chance))


def _restore_in_a_partition(trial: FederationTrial, chance: random.Random) -> None:
    """One slave lags behind, and the other one is down when the master has been restored."""
    master, world = trial.a_master(chance), trial.world
    lagging, newest = chance.sample([it for it in trial.zones if it is not master], 2)
    reconnect = faults.cut_off(trial, chance, trial.cut_off(lagging))

    def restore() -> None:
        reconnect()
        for server in newest.machines.values() if trial.may_copy else ():
            server.crash(power_lost=True)
            world.later(3.0 * chance.random(), server.start)
        _restore(trial, chance, master)

    world.later(chance.random(), restore)


def _restore_twice(trial: FederationTrial, chance: random.Random) -> None:
    if trial.may_copy:
        trial.spare(4.0)
        trial.crowd.begin(_give_out_an_id_twice(trial, chance))


async def _give_out_an_id_twice(trial: FederationTrial, chance: random.Random) -> None:
    """The master is restored twice from one backup, the second time without any later copy."""
    master, network = trial.a_master(chance), trial.world.network
    index, person = master.rules.ledger.last_committed, trial.person("restored twice")
    for is_alone in (False, True):
        if not trial.may_copy:
            return
        trial.restore(master, index, has_former=False, rolls_back=False)
        if is_alone:
            network.refuse(trial.cut_off(trial.zones[master.place]))
        for _ in range(_TRIES):
            await asyncio.sleep(RETRY_SECONDS)
            zone = trial.zones[master.place] if is_alone else trial.a_slave(chance)
            if (
                await person.create(zone, "user_pool")
            ).outcome is Outcome.OK or not trial.is_hostile:
                break
    network.refuse(set())


def _leave(trial: FederationTrial, chance: random.Random) -> None:
    if (zone := trial.a_slave(chance)).membership.is_slave:
        trial.administer(zone, "federation.leave")


def _expel(trial: FederationTrial, chance: random.Random) -> None:
    trial.administer(trial.a_master(chance), "federation.expel", trial.a_slave(chance).zone_id)


def _expel_and_forget(trial: FederationTrial, chance: random.Random) -> None:
    """Often the master then loses its disk, so that only the other slave knows of it."""
    master = trial.a_master(chance)
    index = master.rules.ledger.last_committed

    def restore() -> None:
        if trial.may_copy and master in trial.zones:
            trial.restore(master, index, has_former=False, rolls_back=False)

    if trial.is_formed and chance.random() < 0.8:
        trial.world.later(0.2, restore)
    _expel(trial, chance)


def _replace_key(trial: FederationTrial, chance: random.Random) -> None:
    trial.administer(chance.choice(trial.zones), "federation.replacekey")


def _undone_by_restore(trial: FederationTrial, chance: random.Random) -> None:
    """A zone is restored from a backup that lacks a change of the federation."""
    zone = trial.a_master(chance) if chance.random() < 0.6 else trial.a_slave(chance)
    index = zone.rules.ledger.last_committed
    if trial.is_formed:
        _any_change(trial, chance)
        trial.world.later(chance.random(), partial(_restore, trial, chance, zone, index))


def _any_change(trial: FederationTrial, chance: random.Random) -> None:
    def hand_over(trial: FederationTrial, chance: random.Random) -> None:
        trial.promote(trial.a_slave(chance), force=False)

    chance.choice((_expel, _expel, _leave, _replace_key, hand_over))(trial, chance)


def _missed_by_the_next_master(trial: FederationTrial, chance: random.Random) -> Stop:
    """A slave misses a change of the federation, and is then promoted by force."""
    slave = trial.a_slave(chance)
    stop = faults.cut_off(trial, chance, trial.cut_off(slave))
    _any_change(trial, chance)
    trial.world.later(chance.random(), partial(trial.promote, slave, force=True))
    return stop


def _standby(mode: str, trial: FederationTrial, chance: random.Random) -> None:
    primary = trial.a_master(chance) if chance.random() < 0.6 else trial.a_slave(chance)
    if trial.may_copy and sum(it.place == primary.place for it in trial.sites.alive) == 1:
        archive = Archive(primary.rules.ledger)
        standby = trial.add_standby(primary, archive, chance.choice((1, 1, 1, 3)))
        trial.crowd.begin(_take_over(trial, chance, mode, primary, standby))


async def _take_over(
    trial: FederationTrial, chance: random.Random, mode: str, primary: ZoneWorld, standby: ZoneWorld
) -> None:
    """After a disaster the primary may come back. A forced promotion leaves it running."""
    archive = standby.followed
    assert archive is not None
    await asyncio.sleep(1.0 + 2.0 * chance.random())
    if mode != "planned":
        archive.stuck_at = archive.end
        await asyncio.sleep(chance.choice((0.0, 0.5, 2.0)))
    if mode == "disaster":
        primary.shut_down()
    if mode == "planned":
        await trial.administrator.insist(primary, "zone.handover", primary.zone_id)
    if standby.is_gone:
        return
    trial.rules.history.replace(primary)
    trial.put_in_place(standby)
    await trial.administrator.insist(standby, "zone.promote", standby.zone_id, mode)
    if standby.is_active:
        trial.rules.note(standby, judge.SUCCEEDED)
    if mode == "disaster" and chance.random() < 0.7:
        await asyncio.sleep(3.0 * chance.random())
        if standby in trial.zones:
            primary.come_back()


KINDS: dict[str, Callable[[Any, random.Random], Stop | None]] = {
    "restore-master": _restore_master,
    "restore-slave": _restore_slave,
    "restore-in-a-partition": _restore_in_a_partition,
    "restore-twice": _restore_twice,
    "leave": _leave,
    "expel": _expel_and_forget,
    "replace-key": _replace_key,
    "undone-by-restore": _undone_by_restore,
    "missed-by-the-next-master": _missed_by_the_next_master,
    **{f"standby-{mode}": partial(_standby, mode) for mode in ("planned", "disaster", "force")},
}
