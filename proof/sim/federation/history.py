"""The tree of all records that masters have written, and each zone's way through it."""

from collections import defaultdict
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field

from oned.model.federation import log
from oned.model.federation.log import Record
from proof.sim.federation.world import ZoneWorld


@dataclass(slots=True, eq=False)
class Step:
    """A record, and the one whose rows it has changed.

    Attributes:
        rewinds: it begins a branch, for which an administrator gave up these zones' later records.
        is_doomed: no other zone had it when a standby took its writer's place.
        holders: the zones that wrote or copied it while they were not behind.
    """

    record: Record
    parent: Step | None
    writer: ZoneWorld
    rewinds: Collection[int] = ()
    is_doomed: bool = False
    holders: list[ZoneWorld] = field(default_factory=list)

    def back_to(self, end: Step | None = None) -> Iterator[Step]:
        """Yield this step and those before it, until ``end``."""
        step: Step | None = self
        while step is not None and step is not end:
            yield step
            step = step.parent


@dataclass(slots=True)
class Way:
    """Where a zone is.

    Attributes:
        step: the newest one in its rows.
        is_behind: an administrator has restored it, joined it or rolled it back, and it has yet to
            catch up.
        was_out: it has left or joined again.
        may_rewind: what an administrator has accepted for its next branch: see ``Step.rewinds``.
    """

    step: Step | None = None
    branch: str = ""
    is_behind: bool = True
    was_out: bool = False
    may_rewind: list[int] = field(default_factory=list)


class History:
    """Checks that no zone loses a record unless an administrator has accepted that."""

    def __init__(self) -> None:
        self.steps: dict[str, Step] = {}
        self.ways: dict[ZoneWorld, Way] = defaultdict(Way)
        self.replaced: set[ZoneWorld] = set()

    def replace(self, zone: ZoneWorld) -> None:
        """A standby takes the place of this zone, which may still serve what only it has."""
        self.replaced.add(zone)
        for step in self.steps.values():
            if step.writer is zone:
                step.is_doomed = not any(it in step.holders for it in zone.sites.zones)

    def follow(self, zone: ZoneWorld, *, is_settled: bool) -> Step | None:
        """Look at a zone's last record, and return its step if it is new."""
        way, head, new = self.ways[zone], log.head(zone.tables), None
        if head is not None and zone.branch:
            if head.hash not in self.steps:
                new = self.steps[head.hash] = self._written(zone, head)
            self._move(zone, self.steps[head.hash], is_settled=is_settled)
        way.branch = zone.branch
        return new

    def _written(self, zone: ZoneWorld, head: log.Position) -> Step:
        way = self.ways[zone]
        *before, record = log.between(zone.tables, head.sequence - 1, head.sequence)
        if zone.membership.is_slave:
            zone.rules.broken("only a master writes", f"{zone}: {head}")
        parent = way.step
        if before and (logged := self.steps.get(before[0].hash)) and logged is not parent:
            if parent is None or logged not in parent.back_to():  # It has copied that meanwhile.
                parent = logged
        step = Step(record, parent, zone, is_doomed=zone in self.replaced)
        if zone.branch != way.branch:
            step.rewinds, way.may_rewind = tuple(way.may_rewind), []
        return step

    def _move(self, zone: ZoneWorld, step: Step, *, is_settled: bool) -> None:
        way = self.ways[zone]
        if step is way.step:
            return
        gained = list(step.back_to(way.step))
        if way.step is not None and gained[-1].parent is not way.step:
            had = list(way.step.back_to())
            if step in had and not is_settled:
                return  # Only its log has gone back so far.
            common = next((it for it in gained if it in had), None)
            gained, lost = list(step.back_to(common)), list(way.step.back_to(common))
            self._check(zone, gained, lost)
            way.is_behind = True
        way.step = step
        for each in () if way.is_behind and not is_settled else gained:
            each.holders.append(zone)

    def _check(self, zone: ZoneWorld, gained: list[Step], lost: list[Step]) -> None:
        if self.ways[zone].is_behind or zone in self.replaced:
            return
        # A branch that an administrator began may also lose against the one that it has left.
        if any(zone.place in it.rewinds for it in gained) or any(it.rewinds for it in lost):
            return
        for step in lost:
            if step.record.rows and not step.is_doomed:
                zone.rules.broken(
                    "a restore rewinds no other zone",
                    f"{zone} loses record {step.record.sequence} of {step.writer},"
                    f" {step.record.method}",
                )
