"""The steps by which the leader compares a restored database with its hosts.

It surveys each source, a host or shared datastore. To *judge* a VM is to store whether and how it
differs from the database. Any leader may repeat each step.
"""

from collections.abc import Iterable, Iterator, Mapping

from oned.model import comparison
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.comparison import Source, Status
from oned.resources.hosts import outlines
from oned.resources.vms.model import Vm
from oned.resources.vms.records import building
from oned.resources.zone.restores import differences, sources
from oned.resources.zone.restores.judging import AGREED, Judge
from oned.resources.zone.restores.sightings import Sighting

BATCH = 16
"""The most VMs in one decision."""

BATCH_CHARACTERS = 64 * 1024
"""A batch ends early once its sealed records are this long."""


def batches(by_vm: Mapping[int, Sighting]) -> Iterator[dict[int, Sighting]]:
    """Split the sightings, by VM ID, into batches that each fit one transaction.

    At least one batch is yielded, even if it is empty.
    """
    batch = dict[int, Sighting]()
    size = 0
    for oid in sorted(by_vm):
        if len(batch) == BATCH or size > BATCH_CHARACTERS:
            yield batch
            batch = {}
            size = 0
        batch[oid] = by_vm[oid]
        size += sum(len(piece) for entry in batch[oid].directories for piece in entry["record"])
    yield batch


def residents(call: Call, source: Source) -> list[int]:
    """Return the IDs of the VMs that the database has on ``source``, or [] if it is no known
    host.
    """
    host = outlines.load(call.reader, source.host_id)
    return host.vms if host else []


def take_in(call: Call, batch: Mapping[int, Sighting], completed: Source | None) -> None:
    """Judge a batch of VMs from a source's first survey, and mark ``completed`` as compared.

    Only the last batch names its source as ``completed``.
    """
    with Draft(call) as draft:
        judge = Judge(draft)
        for oid, sighting in batch.items():
            judge.add_sighting(oid, sighting)
        if completed:
            sources.note_compared(draft, completed)


def refresh(call: Call, batch: Mapping[int, Sighting]) -> None:
    """Judge the VMs in ``batch`` again with the sightings of a repeated survey.

    Only VMs that still differ are judged. The zone itself may have changed the others since.
    """
    with Draft(call) as draft:
        judge = Judge(draft)
        for oid, sighting in batch.items():
            difference = differences.load(call.reader, oid)
            if difference and (difference.traces or not sighting.is_empty):
                judge.add_sighting(oid, sighting)


def places_to_watch(call: Call, oid: int) -> set[str]:
    """Return the names of the sources where the differing VM ``oid`` was seen, and of its hosts.

    Its hosts are those of its placements, in the database or in its record. The set is empty if the
    VM does not differ.
    """
    difference = differences.load(call.reader, oid)
    vm = call.peek(Vm, oid)
    if difference is None:
        return set()
    places = building.placements_of(call, vm) if vm else []
    places += difference.record.placements if difference.record else ()
    names = {sighting.source.name for sighting in difference.traces}
    return names | {place.hostname for place in places}


def hold_again(call: Call, oids: Iterable[int]) -> None:
    """Recompute which addresses, ports and images are reserved for the differing VMs ``oids``.

    This reserves their addresses in networks and ranges that were created after they were judged.
    """
    with Draft(call) as draft:
        for oid in oids:
            difference = differences.load(call.reader, oid)
            if difference and (not difference.is_managed or call.peek(Vm, oid)):
                differences.save(draft, difference)


def unsettled(call: Call) -> list[int]:
    """Return the sorted IDs of the VMs that differ, or whose agreement is not final yet."""
    oids = {oid for oid, _ in comparison.unconfirmed(call.reader)}
    return sorted(oids.union(differences.ids(call.reader), map(int, AGREED.keys(call.reader))))


def conclude(call: Call, oids: Iterable[int]) -> None:
    """Judge the VMs ``oids`` by the answers of all sources, which also finds VMs that are gone.

    Nothing happens while the zone still waits for a source.
    """
    statuses = {source.status for source in comparison.sources(call.reader)}
    if Status.AWAITED not in statuses:
        with Draft(call) as draft:
            judge = Judge(draft)
            for oid in oids:
                judge.conclude(oid, is_complete=not statuses)


def close(call: Call) -> None:
    """Mark the comparison as finished, unless the zone still waits for a source.

    The caller must first have called ``conclude`` for all VMs that ``unsettled`` returns.
    """
    if not comparison.awaited(call.reader):
        with Draft(call) as draft:
            comparison.OPEN.put(draft, "", None)
