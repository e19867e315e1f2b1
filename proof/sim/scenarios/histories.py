"""Scenarios: servers that come back with data which is not, or no longer, the zone's."""

from typing import TYPE_CHECKING

from oned.model.tables.entry import Change, Statement, encode
from oned.node.lineage import GREETING_SECONDS
from oned.raft.types import Entry, Index
from oned.raft.writes import Write
from proof.sim.liveness import ELECTED, TIMEOUT
from proof.sim.machine import HEARTBEAT, Machine
from proof.sim.situations import another_leads, cut_between, others

if TYPE_CHECKING:
    from oned.storage.store import Store
    from proof.sim.trial import Trial

REPLACED = 20.0
"""Within that a server has been refused, sent a copy, and given its vote back."""

THREE = 3
_GHOST = "INSERT INTO system_attributes VALUES ('ghost', '')"


def _come_back(trial: Trial, victim: Machine, *, told_by_logs: bool = False) -> None:
    """Start the victim. In some worlds the zone needs its vote then, but must not use it.

    With ``told_by_logs``, the others recognize it by an entry that their logs lack. Once that index
    is compacted, nobody can compare it. Its vote is then valid and counts, and its data is replaced
    like that of any server that is so far behind.
    """
    leader, disk = trial.leader(), victim.disk.durable.disk
    last = victim.disk.durable.last
    if trial.world.seed % 2 or len(trial.world.machines) > THREE:
        victim.start()
        if told_by_logs and leader.disk.newest.base >= last:
            disk = ""
    else:
        leader.crash(power_lost=True)
        victim.start()
        # A leader that the victim has elected would not last: it takes the victim's data away.
        trial.world.run(4 * TIMEOUT, lambda: trial.world.leader() is not None)
        is_compacted = any(each.disk.newest.base >= last for each in others(trial, victim))
        if told_by_logs and is_compacted:
            disk = ""
        else:
            _has_no_vote(trial, victim)
        leader.start()
    _is_replaced(trial, victim, disk)


def _is_replaced(trial: Trial, victim: Machine, disk: str) -> None:
    trial.wait(ELECTED, trial.has_leader, "a leader is elected")
    trial.wait(
        REPLACED,
        lambda: victim.disk.durable.disk != disk and trial.is_one(),
        "a refused server is sent the zone's data",
    )
    victim.disk.foreign = False  # also when a snapshot has replaced it: all rules apply again


def _is_kept(trial: Trial, victim: Machine, disk: str) -> None:
    trial.wait(REPLACED, trial.is_one, "a healed zone becomes one")
    if victim.disk.durable.disk != disk:
        trial.world.rules.broken("nobody is refused for nothing", f"{victim.name} was rebuilt")


def _has_no_vote(trial: Trial, victim: Machine) -> None:
    if trial.world.leader() is not None:
        trial.world.rules.broken("who leads has the zone's data", f"{victim.name} has a vote")


def rolled_back(trial: Trial) -> None:
    """A machine's snapshot is restored: what it acknowledged since then counts no more.

    A server that lacks what the two others have acknowledged must not be elected by the one of them
    that has lost it.
    """
    leader = trial.leader()
    victim, behind, *rest = others(trial, leader)
    restore = victim.snapshot()
    trial.world.network.set_cut(cut_between([leader, *rest], [behind]))
    trial.burst(leader, 3)
    trial.world.run(2 * GREETING_SECONDS)
    victim.crash(power_lost=True)
    leader.crash(power_lost=True)
    trial.world.network.set_cut(set())
    restore()
    disk = victim.disk.durable.disk
    victim.start()
    if not rest:
        trial.world.run(4 * TIMEOUT)
        _has_no_vote(trial, victim)
    leader.start()
    _is_replaced(trial, victim, disk)


def rolled_back_leader(trial: Trial) -> None:
    """A leader loses its last commit to a restored snapshot, before its next greeting was due."""
    leader = trial.leader()
    restore = leader.snapshot()
    trial.write()
    trial.world.run(2 * HEARTBEAT)
    leader.crash(power_lost=True)
    restore()
    disk = leader.disk.durable.disk
    leader.start()
    _is_replaced(trial, leader, disk)


def late_greetings(trial: Trial) -> None:
    """A leader that nobody hears reopens its database; an earlier greeting arrives last."""
    victim, network = trial.leader(), trial.world.network
    disk = victim.disk.durable.disk
    trial.write()
    trial.write()  # its next greeting has news, and waits in the cut
    network.set_cut({(victim.name, each.name) for each in others(trial, victim)})
    victim.disk.broken = True
    another_leads(trial, victim)
    trial.world.run(GREETING_SECONDS)
    victim.disk.mend()
    trial.world.run(3 * GREETING_SECONDS)
    # Of its two connections, the new leader acts on the newer one.
    slow = network.newest(victim.name, trial.leader().name)
    slow.pause = HEARTBEAT / 10
    network.set_cut(set())
    slow.pause = 0.0
    trial.world.run(GREETING_SECONDS)
    _is_kept(trial, victim, disk)


def truncated_on_a_slow_disk(trial: Trial) -> None:
    """A follower truncates its log in a term that is not durable yet; the old leader saw more."""
    leader = trial.leader()
    victim, *rest = others(trial, leader)
    if len(rest) < THREE:
        return  # what the two hold would be committed
    disk, network = victim.disk.durable.disk, trial.world.network
    network.set_cut(cut_between([leader, victim], rest))
    trial.burst(leader, 3)
    another_leads(trial, leader)
    victim.disk.sync_seconds = 4 * GREETING_SECONDS
    network.set_cut(set())
    trial.world.run(2 * GREETING_SECONDS)
    victim.disk.mend()
    _is_kept(trial, victim, disk)


def wrote_alone(trial: Trial) -> None:
    """A server was started without its zone, and changed what it has in the zone's own term."""

    def write(store: Store) -> None:
        last, term = store.last()
        entry = Entry(Index(last + 1), term, encode(Change((Statement(_GHOST),))))
        store.write(Write(None, None, (entry,), entry.index, ()))

    victim = others(trial, trial.leader())[0]
    victim.crash(power_lost=False)
    victim.disk.foreign = True
    victim.offline(write)
    for _ in range(2):
        trial.write()
    trial.world.run(TIMEOUT)
    _come_back(trial, victim, told_by_logs=True)


def of_another_history(trial: Trial) -> None:
    """A server comes with the data of another zone, whose log looks like this one's."""
    victim = others(trial, trial.leader())[0]
    victim.crash(power_lost=False)
    victim.disk.foreign = True
    victim.disk.edit(_GHOST, "UPDATE db_versioning SET comment='another beginning' WHERE oid=0")
    _come_back(trial, victim)


SCENARIOS = {
    "rolled-back": rolled_back,
    "rolled-back-leader": rolled_back_leader,
    "late-greetings": late_greetings,
    "truncated-on-a-slow-disk": truncated_on_a_slow_disk,
    "wrote-alone": wrote_alone,
    "of-another-history": of_another_history,
}
