"""Decides whether a VM agrees with a restored database, each time that new evidence arrives.

Hosts answer in any order, and again after a failover. So each verdict is made from all the evidence
that is stored for the VM, and replaces the former one.
"""

from collections.abc import Mapping
from functools import cached_property
from itertools import islice

from msgspec.structs import replace

from oned.agent.protocol.records import Stamp
from oned.model import comparison
from oned.model.calls.draft import Draft
from oned.model.calls.json_rows import JsonRows
from oned.model.comparison import Standing
from oned.model.pools import xml
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables import counters, zone_history
from oned.resources.datastores import Datastore
from oned.resources.hosts import fences
from oned.resources.vms.ha import policy
from oned.resources.vms.lifecycle import restore_guard, store
from oned.resources.vms.model import Vm
from oned.resources.vms.records import building
from oned.resources.vms.records.model import subject_of
from oned.resources.vms.schedules.model import SCHEDULES
from oned.resources.vms.storage import volumes
from oned.resources.zone.restores import baseline, billing, differences, former_ids, holds, sources
from oned.resources.zone.restores.contrast import Version
from oned.resources.zone.restores.differences import Difference, Kind
from oned.resources.zone.restores.sightings import Sighting, is_detached
from oned.resources.zone.restores.verdicts import Verdicts

IDS_AHEAD_MAX = 1_000_000
"""A guest without a record whose ID is higher by this much is a stranger, and uses up no IDs."""

REASONS_MAX = 16
REASON_LENGTH = 300

AGREED = JsonRows(f"{comparison.PREFIX}AGREED_", Stamp)
"""The stamp of a later record that agrees, while an older one on a silent host might not."""


class Judge:
    """Adds evidence about VMs to a draft, at most once for each VM.

    ``ends`` says when VMs were terminated, according to later copies of the database.
    """

    def __init__(self, draft: Draft, ends: Mapping[int, billing.End] | None = None) -> None:
        self._ends = ends or {}
        self._draft = draft
        self._call = draft.call
        restored = baseline.ROW.drafted(draft)
        assert restored is not None, "only a restored zone compares"
        self._baseline = restored
        self._history = zone_history.read(draft.call.reader)
        self._verdicts = Verdicts(draft, restored)

    @cached_property
    def _cipher(self) -> AttributeCipher | None:
        return sources.find_cipher(self._call)

    def add_lost_changes(self, later: Difference) -> None:
        """Merge a later database's evidence into a VM's case, and store the new verdict.

        Evidence about another VM with the same ID is ignored.
        """
        known = self._version(later.vm)
        if known and later.record and later.record.subject != subject_of(known.vm):
            return
        case = self._case(later.vm)
        if later.newest and (case.newest is None or later.newest > case.newest):
            case = replace(case, record=later.record, newest=later.newest)
            case = replace(case, is_terminated=later.is_terminated)
        sightings = later.sightings or case.sightings
        strangers = later.strangers or case.strangers
        self._decide(replace(case, sightings=sightings, strangers=strangers), known)

    def add_sighting(self, oid: int, sighting: Sighting) -> None:
        """Merge a sighting, which may be empty, into a VM's case, and store the new verdict.

        A VM that differs is locked. If a record confirms that the VM's running operation has not
        progressed, the actions for hosts that the restore held back are released.
        """
        known = self._version(oid)
        case = self._case(oid)
        foreign = Sighting(sighting.source)
        if known:
            sighting, foreign = sighting.split(known.vm)
            if not foreign.domain and oid <= self._baseline.last_vm:
                foreign.directories.clear()  # They are older than the restored point.
            is_listed = bool(case.reasons) and case.is_managed
            is_settled = case.standing is Standing.CONFIRMED and not is_listed
            if known.vm.read_only or (
                is_settled and not self._verdicts.runs_astray(known, sighting)
            ):
                sighting = Sighting(sighting.source)  # The zone may have changed the VM since.
        case = replace(case, strangers=foreign.opened(oid, None)[0].replacing(case.strangers))
        sighting, record = sighting.opened(oid, self._cipher)
        # A guest at its home, or a record on shared storage, is newer than any record elsewhere.
        is_live = known and case.standing is Standing.CONFIRMED and _runs_at_home(known, case)
        is_leftover = case.standing is Standing.RECORDED and not (case.reasons or sighting.domain)
        is_newest = record and (case.newest is None or record.stamp > case.newest)
        if record and is_newest and not (is_live or is_leftover):
            is_news = not self._baseline.knows(record.stamp, self._history)
            case = replace(case, record=record if is_news else None, newest=record.stamp)
            case = replace(case, is_terminated=False)
        if known:
            case = replace(case, standing=self._standing(known, case.standing, sighting))
        agrees = self._decide(replace(case, sightings=sighting.replacing(case.sightings)), known)
        if agrees and known and known.activity and sighting.has_record and sighting.is_explained:
            holds.release_orders(self._draft, known.vm)  # A further step would have left a record.

    def conclude(self, oid: int, *, is_complete: bool) -> None:
        """Store a VM's verdict once no host is awaited, taking into account where it was not found.

        A VM that has vanished is listed as ended or missing. ``is_complete`` says that all hosts
        have answered: none was fenced or given up.

        In that case, the difference of a vanished VM that the database lacks is deleted.
        """
        known = self._version(oid)
        case = self._case(oid)
        expected = Version.of(case.record) if case.record else known
        is_gone = expected is not None and self._is_gone(case, expected, is_known=bool(known))
        if is_gone and known:
            kind, reason = self._explain_absence(known, is_complete=is_complete)
            self._save(replace(case, kind=kind, reasons=(reason,), conflicts=()), known)
        elif is_gone and is_complete:
            differences.withdraw(self._draft, oid)
        else:
            agrees = not case.reasons or self._decide(case, known)
            if known is None or (agrees and is_complete):
                comparison.set_standing(self._draft, oid, Standing.CONFIRMED)
        if is_complete:
            AGREED.put(self._draft, oid, None)

    def _explain_absence(self, known: Version, *, is_complete: bool) -> tuple[Kind, str]:
        """Return ENDED or MISSING, and the reason, for a VM that no host has reported."""
        if not is_complete:
            return Kind.MISSING, "no host that has answered has it"
        if not (self._baseline.has_records or known.keeps_files_when_undeployed):
            return Kind.MISSING, "no host has it, but it may have been undeployed with its volumes"
        return Kind.ENDED, "no host has it: it was terminated, unless the zone lacks its host"

    def _is_gone(self, case: Difference, expected: Version, *, is_known: bool) -> bool:
        """Return True if a VM should have been found where its hosts have answered, but was not.

        ``is_known`` says that the database has the VM. One that is known to be terminated gives
        False.
        """
        is_unseen = case.standing is Standing.UNSEEN or not is_known
        if case.is_terminated or not is_unseen:
            return False
        if not (expected.must_have_files or (is_known and self._was_succeeded(case, expected))):
            return False
        for sighting in case.sightings:
            if sighting.domain or not all(map(is_detached, sighting.directories)):
                return False
        return all(
            sources.has_compared(self._call, place)
            for place in expected.placements
            # No host answers for an undeployed VM that consists only of volumes.
            if place.directory or not place.is_stored or expected.keeps_files_when_undeployed
        )

    def _was_succeeded(self, case: Difference, expected: Version) -> bool:
        """Return True if a VM has no record or sighting, and has evidently ended.

        Either it is listed as ended, or another VM has its address or persistent image, or it was
        being undeployed, which would have left a record before it deleted the VM's directory.
        """
        if case.record or case.sightings:
            return False
        if expected.activity == "undeploy":
            return True
        return case.kind is Kind.ENDED or bool(restore_guard.passed_on(self._call, expected.vm))

    def _version(self, oid: int) -> Version | None:
        """Return the database's version of a VM; None if it has none, or the VM has ended."""
        vm = self._call.peek(Vm, oid)
        if vm is None or not vm.lifecycle_state.exists:
            return None
        run = store.load(self._draft, vm)
        schedules = SCHEDULES.find(self._call.reader, vm=oid) if vm.sched_actions else []
        return Version(vm, run.placements, run.open, schedules)

    def _case(self, oid: int) -> Difference:
        """Return the stored evidence about a VM. It has no reasons unless the VM differs."""
        serial = self._baseline.serial
        standing = comparison.drafted_standing(self._draft, oid)
        if stored := differences.ROWS.drafted(self._draft, oid):
            if stored.is_managed:
                standing = stored.standing if stored.serial == serial else Standing.UNSEEN
            return replace(stored, standing=standing, serial=serial)
        newest = AGREED.drafted(self._draft, oid)
        return Difference(
            vm=oid, kind=Kind.CHANGED, newest=newest, standing=standing, serial=serial
        )

    def _standing(self, known: Version, before: Standing, sighting: Sighting) -> Standing:
        """Return a VM's standing after a sighting, assuming that the sighting agrees with the
        database.

        It is CONFIRMED once no unanswered host can be running the VM.
        """
        home = known.home
        reader = self._call.reader
        if home is None or before is Standing.CONFIRMED:
            return before
        runs = sighting.domain is not None and sighting.is_on(home)
        has_files = any(map(sighting.directory_of, known.placements))
        if known.storing_to:  # Only its host can show that the copy is not the last one.
            has_files = sighting.directory_of(home) is not None
        if len(known.placements) > 1:
            return Standing.DOUBTED if runs or has_files else before
        if sighting.source.is_shared and has_files and sighting.has_record and not home.directory:
            is_home_silent = not home.is_stored and comparison.source(reader, home.hostname)
            return Standing.RECORDED if is_home_silent else Standing.CONFIRMED
        if sighting.is_on(home):
            if runs:
                directory = self._call.view(Datastore, home.ds_id).base_path
                is_proven = comparison.source(reader, directory) is None
            else:
                is_proven = has_files and sighting.has_record and self._is_bound(known.vm)
            is_proven &= fences.load(reader, home.host_id) is None  # or it may have been replaced
            if is_proven or before is Standing.RECORDED:
                return Standing.CONFIRMED
        return Standing.DOUBTED if (runs or has_files) and before is Standing.UNSEEN else before

    def _is_bound(self, vm: Vm) -> bool:
        """Return True if the VM could not have moved to another host and left its directory behind.

        That is so if all its disks are files in that directory, its datastore has no shared
        volumes, and its HA policy does not recreate it.
        """
        backend = self._call.view(Datastore, vm.current_history.ds_id).backend
        is_local = all(map(volumes.is_in_directory, vm.spec.vectors("DISK")))
        is_recreated = policy.of(self._call, vm) == policy.RECREATE
        return is_local and not (backend.shares_volumes or is_recreated)

    def _decide(self, case: Difference, known: Version | None) -> bool:
        """Evaluate ``case``, and return True if the VM agrees with the database.

        A VM that differs gets its difference stored, and one that agrees gets it deleted. Its
        standing is updated. If a host has a different VM with the same ID, that is stored as a
        difference in either case. Storing a difference locks a VM that has not ended, reserves its
        addresses and images, and advances the ID counters.
        """
        was_managed = case.is_managed
        case = self._verdicts.of_known(case, known) if known else self._verdicts.of_unknown(case)
        others = tuple(f"{seen.source.name} has another VM with its ID" for seen in case.strangers)
        if case.reasons:
            self._save(replace(case, reasons=case.reasons + others), known)
            return False
        if was_managed or not others:
            differences.withdraw(self._draft, case.vm)
        if others:
            self._save(
                replace(case, kind=Kind.UNKNOWN, reasons=others, record=None, sightings=()), known
            )
        if known:
            comparison.set_standing(self._draft, case.vm, case.standing)
            floor = self._baseline.floor
            is_recent = case.newest is not None and (floor is None or case.newest > floor)
            is_needed = is_recent and case.standing is Standing.DOUBTED
            AGREED.put(self._draft, case.vm, case.newest if is_needed else None)
        return True

    def _save(self, case: Difference, known: Version | None) -> None:
        """Store ``case`` as a difference, which locks the VM and reserves its addresses and images.

        The ID counters are raised past the VM and the unshared objects in its record, unless it has
        no record and an implausibly high ID. Hosts that only the record names are added to those
        that the comparison waits for. A VM that has ended is neither locked nor billed any
        longer, and its held-back termination may continue.
        """
        name = f"one-{case.vm}"
        if known and case.is_managed:
            name = known.vm.name
        elif case.record:
            name = case.record.vm().name
        reasons = _shortened(case.reasons)
        conflicts = _shortened(case.conflicts)
        differences.save(
            self._draft, replace(case, name=name, reasons=reasons, conflicts=conflicts)
        )
        AGREED.put(self._draft, case.vm, None)
        if known and case.kind is Kind.ENDED:
            end = self._ends.get(case.vm, billing.UNKNOWN)
            billing.stop(self._draft, known.vm, case.record, end)
            if known.activity in restore_guard.ENDINGS:
                holds.release_orders(self._draft, known.vm)
        if case.record or case.vm <= self._baseline.last_vm + IDS_AHEAD_MAX:
            self._draft.skip_ids(Vm.KIND.table, min(case.vm, counters.OID_MAX - 1))
        if case.record:
            sources.await_hosts_of(self._draft, case.record)
            for reference in case.record.references:
                kind = building.kind_of(reference.kind)
                if kind is Datastore.KIND:
                    former_ids.keep_for_datastore(self._draft, reference)
                if not kind.shared:
                    self._draft.skip_ids(kind.table, reference.oid)


def _shortened(clauses: tuple[str, ...]) -> tuple[str, ...]:
    """Return at most ``REASONS_MAX`` clauses, each truncated and made printable."""
    return tuple(xml.printable(clause[:REASON_LENGTH]) for clause in islice(clauses, REASONS_MAX))


def _runs_at_home(known: Version, case: Difference) -> bool:
    """Return True if the database has the VM as active on its home host.

    For a VM that differs, a sighting must also show a running guest there.
    """
    if not (case.reasons and case.is_managed and (home := known.home)):
        return known.vm.lcm_state != 0
    domains = (sighting.domain for sighting in case.sightings if sighting.is_on(home))
    return known.vm.lcm_state != 0 and any(domain and not domain["halted"] for domain in domains)
