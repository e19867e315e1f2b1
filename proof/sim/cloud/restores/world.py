"""A cloud whose servers can be replaced by a restored zone."""

from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import override

from oned.model.tables.entry import Change
from oned.raft.types import Member
from oned.storage.store import BOOTSTRAP_INDEX
from proof.sim.cloud.restores.judge import RestoreJudge
from proof.sim.cloud.world import CloudWorld
from proof.sim.federation.copies import Origin
from proof.sim.ledger import Ledger, Reference


@dataclass(frozen=True, slots=True)
class Point:
    """The moment after an entry of some history, which began with ``first_content``."""

    history: int
    first_content: bytes
    ledger: Ledger
    index: int

    def __str__(self) -> str:
        return f"entry {self.index} of {self.ledger.last_committed} in history {self.history}"

    def tables(self) -> Reference:
        tables = Reference(self.first_content, BOOTSTRAP_INDEX)
        for entry in self.ledger.data[: self.index - BOOTSTRAP_INDEX]:
            tables.apply(entry)
        return tables


class RestoreWorld(CloudWorld):
    """``restores`` counts those so far. Hosts, agents and their orders outlive each of them."""

    judge: RestoreJudge
    judge_type = RestoreJudge

    def __init__(
        self, seed: int, directory: Path, storage: str, *, tells: bool, servers: int
    ) -> None:
        self.restores = 0
        self._origin: Origin | None = None
        super().__init__(seed, directory, storage, tells=tells, servers=servers)

    def present(self) -> Point:
        return self._point_at(self.rules.ledger.last_committed)

    def restore(self, point: Point, *, has_former: bool) -> None:
        """Destroy all servers, and start new ones from an earlier point.

        With ``has_former``, the restore can read the database that it replaces.
        """
        self.note(f"RESTORE to {point}, with{'' if has_former else 'out'} the former database")
        for _, host, domain in self.judge.guests.running():
            host.run_guest(domain)
        self._origin = Origin(point.tables(), self.present().tables() if has_former else None)
        for machine in self.machines.values():
            machine.wipe()
            machine.disk.mend()
            machine.disk.on_commit = lambda *_: None
        self.restores += 1
        self._begin_history()
        self.rules.ledger.on_commit = self.judge.committed
        self.judge.restored()
        for vm in self.judge.tables.live_vms:
            self.note(f"{vm.name} is restored as {vm}")

    @override
    def _begin_history(self) -> None:
        super()._begin_history()
        content = next(iter(self.machines.values())).disk.durable.content
        self._point_at = partial(Point, self.restores, content, self.rules.ledger)

    @override
    def _first_change(self, members: tuple[Member, ...]) -> Change:
        if self._origin is None:
            return super()._first_change(members)
        now = int(self.clients.clock.wall(self.agenda.now))
        return self._origin.first_change(members, now, self.token)
