"""The operations and queries on a world that faults, scenarios and runs use."""

import random
import re
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from oned.raft.machine import Raft
from oned.raft.progress import Flow
from oned.raft.types import Role
from proof.chaos import judgement
from proof.linearizability import Operation, Outcome
from proof.sim import audit
from proof.sim.clients import Crowd
from proof.sim.machine import HEARTBEAT, Machine
from proof.sim.network import Weather
from proof.sim.world import SESSION, World

HOSTILE_SECONDS = 14.0
CONVERGE_SECONDS = 30.0
"""A healed zone converges within this time: elections, snapshots and promotions in turn."""

WRITE_TRIES = 40
RETRY_SECONDS = 0.2
ANSWERED_SECONDS = 8.0
"""Longer than a client's timeout."""

_REGISTER_WRITE = re.compile(r"<VALUE><!\[CDATA\[(\d+x\d+)\]")

type Stop = Callable[[], object]
type Begin = Callable[["Trial", random.Random], Stop | None]


@dataclass(frozen=True, slots=True)
class Fault:
    """One fault of a plan: what, when, and for how long in seconds."""

    number: int
    kind: str
    at: float
    seconds: float

    def __str__(self) -> str:
        return f"{self.number}: {self.kind} at {self.at:.2f} for {self.seconds:.2f} s"


def _position(core: Raft) -> tuple[int, ...]:
    return core.term, core.commit, core.applied, core.log.last_index


class Trial:
    """What faults and scenarios can do with a world."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.crowd = Crowd(world, SESSION)
        self.faults: Counter[str] = Counter()
        self._spared_until = self._hostile_until = 0.0

    # --- what can be asked -----------------------------------------------------------------

    def leader(self) -> Machine:
        leader = self.world.leader()
        if leader is None:
            self.world.rules.broken("a leader is there", "nobody leads")
        assert leader is not None
        return leader

    @staticmethod
    def leads(machine: Machine) -> bool:
        return machine.node is not None and machine.node.core.role is Role.LEADER

    def has_leader(self) -> bool:
        """Whether there is a serving leader, and no server has a higher term."""
        leader = self.world.leader()
        return leader is not None and leader.node is not None and leader.node.core.serving

    def is_one(self) -> bool:
        """Whether all machines are voters with equal, fully applied logs, and the leader knows it.

        If the end of a snapshot's stream was lost, the leader only knows after its retry.
        """
        leader = self.world.leader()
        if leader is None or leader.node is None or not leader.node.core.serving:
            return False
        core = leader.node.core
        if core.change_pending or len(core.voters) < len(self.world.machines):
            return False
        lately = leader.clock.monotonic(self.world.agenda.now) - 3 * HEARTBEAT
        assert core.leadership is not None
        if any(
            (p.last_reply or 0.0) < lately or p.flow is not Flow.REPLICATE
            for p in core.leadership.progress.values()
        ):
            return False
        where = (core.term, *[core.log.last_index] * 3)
        return all(
            machine.node is not None
            and not machine.stopping
            and not machine.node.is_removed
            and _position(machine.node.core) == where
            for machine in self.world.machines.values()
        )

    @property
    def is_hostile(self) -> bool:
        """Whether the faults of a plan are still coming."""
        return self.world.agenda.now < self._hostile_until

    def is_calm(self) -> bool:
        """Whether all servers run and hear each other."""
        world = self.world
        return (
            not (world.network.cut or world.network.refused or world.network.local_weather)
            and world.network.weather == Weather()
            and all(
                machine.node is not None
                and not machine.stopping
                and not machine.loop.paused
                and machine.node.database == "ok"
                for machine in world.machines.values()
            )
        )

    # --- what can be done ------------------------------------------------------------------

    def ask(self, method: str, *arguments: object) -> None:
        """Send an administrator's call to the leader, and ignore the response."""
        leader = self.world.leader()
        if leader is None:
            return
        endpoint = leader.endpoint
        self.crowd.beside(lambda: self.crowd.caller.call(endpoint, method, *arguments))

    def add_server(self, name: str) -> None:
        """Add a server to the zone, unless it is a member."""
        leader = self.world.leader()
        if leader is None or leader.node is None:
            return
        if leader.node.core.configuration.named(name) is None:
            machine = self.world.machines[name]
            self.ask(
                "one.zone.addserver",
                0,
                f'SERVER = [ NAME = "{name}", ENDPOINT = "{machine.endpoint}",'
                f' ENDPOINT_PEER = "{machine.peer_endpoint}" ]',
            )

    def burst(self, machine: Machine, count: int) -> None:
        """Many allocations at once at one server."""
        for _ in range(count):
            client = self.crowd.client()
            client.stay_at(machine.endpoint)
            self.crowd.begin(client.allocate())

    def isolate(self, machine: Machine) -> None:
        """Cut all that goes from or to a machine's peers."""
        others = [name for name in sorted(self.world.machines) if name != machine.name]
        pairs = [(machine.name, other) for other in others]
        self.world.network.set_cut({*pairs, *((b, a) for a, b in pairs)})

    def write(self) -> None:
        """Write once, and retry until it is acknowledged."""
        for _ in range(WRITE_TRIES):
            client = self.crowd.client()
            client.stay_at(self.leader().endpoint)
            self.crowd.begin(client.allocate())
            told: list[Operation] = []

            def answered(number: int = client.number, told: list[Operation] = told) -> bool:
                last = self.crowd.records.allocations[-1:]
                told.extend(o for o in last if o.client == number)
                return bool(told)

            self.wait(ANSWERED_SECONDS, answered, "a call is answered")
            if told[0].outcome is Outcome.OK:
                return
            self.world.run(RETRY_SECONDS)
        self.world.rules.broken("a healed zone takes writes", "it refused one again and again")

    def wait(self, seconds: float, condition: Callable[[], bool], rule: str) -> None:
        """Let time pass until it is so; a violation when that takes longer."""
        if not self.world.run(seconds, condition):
            self.world.rules.broken(rule, f"not within {seconds:.2f} s; {self.describe()}")

    def count(self, wanted: Callable[[bytes], bool]) -> Callable[[], int]:
        """Count the frames that are sent from now on."""
        found = [0]
        before = self.world.network.on_frame

        def on_frame(sender: str, receiver: str, data: bytes) -> None:
            found[0] += wanted(data)
            before(sender, receiver, data)

        self.world.network.on_frame = on_frame
        return lambda: found[0]

    def describe(self) -> str:
        """Where each server stands."""
        return "; ".join(
            f"{m.name} "
            + (
                "down"
                if m.node is None
                else f"{m.node.core.role.name.lower()} term {m.node.core.term} commit"
                f" {m.node.core.commit} applied {m.node.core.applied} last"
                f" {m.node.core.log.last_index} base {m.node.core.log.base_index} voters"
                f" {sorted(m.node.core.voters)}"
            )
            for _, m in sorted(self.world.machines.items())
        )

    # --- phases ----------------------------------------------------------------------------

    def suffer(self, plan: Sequence[Fault], kinds: Mapping[str, Begin], seconds: float) -> None:
        """Run the fault plan."""
        self._hostile_until = self.world.agenda.now + seconds
        for fault in plan:
            self.world.later(fault.at, partial(self._begin, fault, kinds[fault.kind]))
        self.world.run(seconds)

    def spare(self, seconds: float) -> None:
        """Let no fault begin for some time."""
        self._spared_until = self.world.agenda.now + seconds

    def _begin(self, fault: Fault, begin: Begin) -> None:
        if self.world.agenda.now < self._spared_until:
            return
        chance = random.Random(f"{self.world.seed} fault {fault.number}")
        self.world.note(f"fault {fault}")
        self.faults[fault.kind] += 1
        stop = begin(self, chance)
        if stop is not None:
            self.world.later(fault.seconds, lambda: self._end(fault, stop))

    def _end(self, fault: Fault, stop: Callable[[], object]) -> None:
        if self.is_hostile:
            self.world.note(f"fault {fault.number} ends")
            stop()

    def heal(self) -> None:
        """End all faults."""
        world = self.world
        world.note("everything heals")
        world.network.set_cut(set())
        world.network.refuse(set())
        world.network.weather = Weather()
        world.network.local_weather.clear()
        for machine in world.machines.values():
            machine.disk.mend()
            machine.clock.wall_step = 0.0
            machine.set_limp(0.0)
            machine.resume()
            machine.start()

    def converge(self) -> None:
        """Add all machines as members again, and wait until the zone has converged."""
        end = self.world.agenda.now + CONVERGE_SECONDS
        while self.world.agenda.now < end:
            if self.world.run(1.0, self.is_one):
                break
            for name, machine in sorted(self.world.machines.items()):
                machine.start_upgraded()
                self.add_server(name)
        else:
            self.world.rules.broken("a healed zone becomes one", self.describe())
        for machine in self.world.machines.values():
            assert machine.node is not None
            self.world.rules.compare(machine, machine.node.core.applied)

    def settle(self) -> None:
        """Wait for the clients and for stuck disk writes, and then until the zone has converged."""
        self.crowd.stop()
        self.wait(CONVERGE_SECONDS, lambda: self.crowd.done, "a call is answered")
        busy_until = max(machine.loop.works_until for machine in self.world.machines.values())
        self.world.run(max(busy_until - self.world.agenda.now, 0.0))
        self.converge()
        self.until_all_are_fit()

    def until_all_are_fit(self) -> None:
        """Wait until the probes have forgotten the faults, so that no transfer is still to come."""
        end = self.world.agenda.now + CONVERGE_SECONDS
        while found := self._impairments():
            if self.world.agenda.now > end:
                self.world.rules.broken("a healed server is fit", f"{found}")
            self.world.run(HEARTBEAT)
        self.converge()

    def _impairments(self) -> list[str]:
        return [
            f"{machine.name} {it.detail}"
            for machine, node in self.world.nodes()
            for it in node.fitness._assessment.findings
        ]

    def judge(self) -> None:
        """Read everything once more, and check the clients' histories."""
        reader = self.crowd.client()
        reader.stay_at(self.leader().endpoint)
        records = self.crowd.records
        for history, read in ((records.registers, reader.read), (records.sets, reader.read_set)):
            for document in sorted({int(str(operation.key)) for operation in history}):
                self.crowd.begin(read(document))
        self.wait(ANSWERED_SECONDS, lambda: self.crowd.done, "a call is answered")
        rows = self.world.rules.ledger.reference.rows("SELECT name, oid FROM document_pool")
        documents = {str(name): int(oid or 0) for name, oid in rows}
        for wrong in judgement.allocated(records.allocations, documents):
            self.world.rules.broken("outcomes are honest", wrong)
        committed = b"".join(self.world.rules.ledger.data)
        effects = Counter(str(name) for name, _ in rows if str(name).startswith("allocated-"))
        effects.update(_REGISTER_WRITE.findall(committed.decode()))
        for effect, count in effects.items():
            if count > 1:
                self.world.rules.broken("a write takes effect once", f"{effect}: {count} times")
        for operation in (*records.registers, *records.sets):
            if operation.outcome is Outcome.FAILED and operation.argument:
                if f"[{operation.argument}]".encode() in committed:
                    self.world.rules.broken("outcomes are honest", f"failed, but done: {operation}")
        for wrong in judgement.judge(records):
            self.world.rules.broken("histories are linearizable", wrong)
        for wrong in audit.unequal(self.world.rules.ledger, records):
            self.world.rules.broken("a change has one audit record", wrong)
