"""Derives how and why a VM differs from a restored database, without storing anything.

A *case* is the evidence about one VM: its sightings, and its newest record. A case without reasons
means that the VM agrees.
"""

from collections.abc import Iterator
from copy import copy

from msgspec.structs import replace

from oned.model import activation, comparison
from oned.model.calls.draft import Draft
from oned.model.comparison import Standing
from oned.resources.hosts.records import LEFTOVERS
from oned.resources.vms.lifecycle import store
from oned.resources.vms.model import Vm
from oned.resources.vms.records.model import subject_of
from oned.resources.zone.restores import baseline, contrast, holds
from oned.resources.zone.restores.contrast import Version
from oned.resources.zone.restores.differences import Difference, Kind
from oned.resources.zone.restores.sightings import Sighting, is_detached


class Verdicts:
    """Reads a draft, and changes nothing. A verdict without reasons means that the VM agrees."""

    def __init__(self, draft: Draft, restored: baseline.Baseline) -> None:
        self._draft = draft
        self._call = draft.call
        self._baseline = restored
        self._is_imported = activation.read(draft.call.reader) is not None

    def of_known(self, case: Difference, known: Version) -> Difference:
        """Return the case with its kind and reasons, for a VM that the database has as ``known``.

        The database is compared with the newest record, and the newer of them with the sightings.
        """
        if case.is_terminated:
            runs = tuple(f"a guest still runs on {name}" for name in case.running_on)
            reasons = ("it was terminated", *runs)
            return replace(case, kind=Kind.ENDED, reasons=reasons, conflicts=runs)
        moves = list[str]()
        changes = list[str]()
        steps = list[str]()
        expected = known
        if case.record:
            expected = Version.of(case.record)
            is_own = known.operation and known.operation.id > self._baseline.last_operation > -1
            restored = known._replace(operation=None) if is_own else known
            moves += contrast.of_place(known, expected)
            changes += contrast.of_definition(self._call, _unlocked(known, case), expected)
            steps += contrast.of_operation(restored, expected)
        elif (target := known.storing_to) and case.standing is Standing.UNSEEN:
            if any(sighting.directory_of(target) for sighting in case.sightings):
                moves.append("only the storage host is known to have its files")
        is_found = not moves and case.standing is not Standing.UNSEEN
        strays = list(self._strays(case, expected, is_found=is_found))
        surprises = list(self._surprises(case, expected))
        unreadable = [
            sighting.unreadable
            for sighting in case.sightings
            if sighting.unreadable and any(map(sighting.directory_of, expected.placements))
        ]
        kind = Kind.CHANGED if changes or steps or surprises else Kind.UNREADABLE
        conflicts = (*strays, *surprises, *unreadable)
        return replace(
            case,
            kind=Kind.MOVED if moves or strays else kind,
            reasons=(*moves, *changes, *steps, *conflicts),
            is_only_operation=bool(known.activity) and not (moves or changes or conflicts),
            conflicts=conflicts,
        )

    def of_unknown(self, case: Difference) -> Difference:
        """Return the case with its kind and reasons, for a VM that the database lacks or has as
        ended.

        A record brings an ended VM back only if that end was presumed.
        """
        ended = self._call.peek(Vm, case.vm)
        is_presumed = comparison.PRESUMED.get(self._call.reader, case.vm)
        if case.record and (
            ended is None or (is_presumed and case.record.subject == subject_of(ended))
        ):
            expected = Version.of(case.record)
            strays = self._strays(case, expected, is_found=False)
            conflicts = (*strays, *self._surprises(case, expected))
            cause = "a reclaim has ended it, but it exists" if ended else "it was created later"
            reasons = (cause, *conflicts)
            return replace(case, kind=Kind.LATER, reasons=reasons, conflicts=conflicts)
        has_ended = ended is not None or case.newest is not None
        places = store.load(self._draft, ended).placements if ended else []
        clauses = []
        for sighting in case.sightings:
            cause = "it has ended" if has_ended else sighting.unreadable or "it has no record"
            if self._is_leftover(case.vm, sighting) or any(map(sighting.is_on, places)):
                continue
            if sighting.domain:
                clauses.append(f"a guest runs on {sighting.source.name}, but {cause}")
            elif not has_ended and case.vm > self._baseline.last_vm:
                clauses.append(f"{sighting.source.name} has its files, but {cause}")
        return replace(case, kind=Kind.UNKNOWN, reasons=tuple(clauses), conflicts=(), record=None)

    def _strays(self, case: Difference, expected: Version, *, is_found: bool) -> Iterator[str]:
        """Yield a reason for each source that unexpectedly has a guest or files of the VM.

        Files count only if the VM was not found in its own place, now or before (``is_found``).

        Unfinished copies, files that their own record places there, and leftovers that are due to
        be removed do not count. Nor do directories that hold only a record.
        """
        places = expected.placements
        is_found |= any(seen.directory_of(place) for seen in case.sightings for place in places)
        for sighting in case.sightings:
            has_files = not all(
                entry["is_incoming"] or is_detached(entry) for entry in sighting.directories
            )
            if self.runs_astray(expected, sighting):
                yield f"a guest runs on {sighting.source.name}"
            elif has_files and not (
                is_found or sighting.is_explained or self._is_leftover(case.vm, sighting)
            ):
                yield f"{sighting.source.name} has its files"

    def _surprises(self, case: Difference, expected: Version) -> Iterator[str]:
        """Yield a reason for each way in which the guest or files at the VM's home differ.

        They are compared with ``expected``, the VM's newest known version.
        """
        if (home := expected.home) is None:
            return
        for sighting in case.sightings:
            if sighting.domain and sighting.is_on(home):
                yield from contrast.of_domain(expected, sighting.domain)
            if directory := sighting.directory_of(home):
                yield from contrast.of_directory(expected, directory, is_imported=self._is_imported)

    def _is_leftover(self, oid: int, sighting: Sighting) -> bool:
        """Return True if the zone already plans to remove VM ``oid`` from this host, which it
        fenced.
        """
        return LEFTOVERS.get(self._call.reader, sighting.source.host_id, oid) is not None

    def runs_astray(self, expected: Version, sighting: Sighting) -> bool:
        """Return True if a guest runs on a host where it is neither expected nor due to be
        removed.
        """
        is_expected = sighting.domain is None or any(map(sighting.is_on, expected.placements))
        return not (is_expected or self._is_leftover(expected.vm.oid, sighting))


def _unlocked(known: Version, case: Difference) -> Version:
    """Return the database's version with its user's own lock in place of the restore's."""
    if not holds.is_locked(known.vm):
        return known
    vm = copy(known.vm)
    vm.lock = case.former_lock
    return known._replace(vm=vm)
