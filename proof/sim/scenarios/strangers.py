"""Scenarios: which unknown senders a server accepts, and which it ignores."""

from typing import TYPE_CHECKING

from oned.model.tables.entry import Change, Statement, encode
from oned.node.transport import codec
from oned.raft.messages import AppendRequest
from oned.raft.types import Entry, Index, Term
from proof.sim.liveness import TIMEOUT
from proof.sim.machine import HEARTBEAT, Machine
from proof.sim.network import Socket
from proof.sim.scenarios.members import FIVE, is_member, remove
from proof.sim.situations import cut_between, others, transfer
from proof.sim.transport import SimLink

if TYPE_CHECKING:
    from proof.sim.trial import Trial


def removed_server_speaks(trial: Trial) -> None:
    """A removed server has its certificate and a copy of the data, and can still write nothing."""
    leader = trial.leader()
    removed, victim, *_ = others(trial, leader)
    remove(trial, removed)
    trial.world.run(TIMEOUT, lambda: not is_member(trial, removed))
    trial.write()
    trial.world.run(4 * HEARTBEAT)  # the others have applied the removal
    assert removed.node is not None
    assert victim.node is not None
    greeting, core = removed.node.peer_events.hello(victim.name), victim.node.core
    removed.crash(power_lost=False)
    term, last = Term(core.term + 3), core.log.last_index
    data = Change((Statement("DELETE FROM acl"),))
    entry = Entry(Index(last + 1), term, encode(data))
    request = AppendRequest(
        term, greeting.server_id, core.server_id, last, core.log.last_term, (entry,), entry.index, 0
    )

    async def speak() -> None:
        """As the removed server, from another machine."""

        async def accept(far: Machine, socket: Socket) -> None:
            assert far.peers is not None
            await far.peers._serve_link(SimLink(removed.name, socket))

        socket = await trial.world.clients.open(victim.peer_endpoint, accept, 1.0)
        for frame in (greeting, request):
            await socket.send_bytes(codec.encode(frame))
        await socket.receive()

    trial.world.clients.do(lambda: trial.world.clients.loop.create_task(speak()))
    trial.world.run(1.0)
    if core.term >= term:
        trial.world.rules.broken("a removed server is not heard", f"term {core.term}")


def stranger_leads(trial: Trial) -> None:
    """A server that was away hears of a member from that member itself, and follows it."""
    if len(trial.world.machines) < FIVE:
        return
    newcomer, away, *_ = others(trial, trial.leader())
    remove(trial, newcomer)
    trial.world.run(TIMEOUT, lambda: not is_member(trial, newcomer))
    trial.write()
    trial.world.run(4 * HEARTBEAT)  # ``away`` has applied the removal
    trial.isolate(away)
    former = trial.leader()

    def votes() -> bool:
        leader = trial.world.leader()
        if leader is None or leader.node is None or leader.node.core.change_pending:
            return False
        member = leader.node.core.configuration.named(newcomer.name)
        return member is not None and member.voter

    newcomer.start_upgraded()  # its removal may have let the zone raise its level
    trial.add_server(newcomer.name)
    trial.wait(4 * TIMEOUT, votes, "a server that was added votes")
    if former is not trial.leader():
        return
    transfer(former, newcomer)
    trial.world.run(TIMEOUT, lambda: trial.leads(newcomer))
    if not trial.leads(newcomer):
        return
    # Only these two meet: nobody else can tell ``away`` who the newcomer is.
    rest = [m for m in others(trial, away) if m is not newcomer]
    trial.world.network.set_cut(cut_between([away], rest))
    trial.write()

    def follows() -> bool:
        assert newcomer.node is not None
        assert away.node is not None
        return away.node.core.applied == newcomer.node.core.applied

    trial.wait(4 * TIMEOUT, follows, "a server that was away follows a member that it never met")
    trial.world.network.set_cut(set())


SCENARIOS = {
    "removed-server-speaks": removed_server_speaks,
    "stranger-leads": stranger_leads,
}
