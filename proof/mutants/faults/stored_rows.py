"""Drafts, data migrations, and the rows of operations and placements."""

from proof.mutants.mutant import CLOUD, Edit, Mutant

_DRAFT, _OPERATIONS, _LEASES, _INTERRUPTIONS = (
    f"tests/oned/resources/{file}.py::test"
    for file in (
        "all_methods/test_draft",
        "vms/lifecycle/test_operations",
        "networks/test_leases",
        "vms/lifecycle/test_interruptions",
    )
)
_MIGRATIONS = "tests/oned/conversion/test_data_migrations.py::test"
_LIFECYCLE = "oned.resources.vms.lifecycle"

MUTANTS = (
    Mutant(
        "recent-row-outlives-its-change",
        "A row that is kept in memory follows every applied entry.",
        (Edit("oned.storage.recent_rows", "for statement in statements:", "for statement in ():"),),
    ),
    Mutant(
        "decoded-objects-share-their-sets",
        "No handler can change what another reads from the cache of decoded objects.",
        (Edit("oned.model.pools.elements", "copy=set,", "copy=lambda ids: ids,"),),
        runs=CLOUD,
        rule="a cached object equals its stored body",
    ),
    Mutant(
        "unchanged-row-needs-no-commit",
        "A deposed leader does not acknowledge a write of the value that it has.",
        (Edit("oned.model.calls.draft", "return changed or [", "return changed or [] and ["),),
        runs=f"{_DRAFT}_a_call_that_sets_the_stored_value_still_needs_a_commit",
    ),
    Mutant(
        "index-read-misses-a-deletion",
        "A decision waits for pending changes of the rows that it found by an index.",
        (Edit("oned.model.tables.table", "if set(by) <= set(self.key) else", "if True else"),),
        runs=f"{_DRAFT}_every_write_that_changes_a_result_conflicts_with_its_read",
    ),
    Mutant(
        "data-migration-ends-early",
        "A data migration is complete only when it has visited every row.",
        (
            Edit(
                "oned.model.calls.data_migrations",
                "if self._next_keys(call.reader, progress, 1):",
                "if False:",
            ),
        ),
        runs=f"{_MIGRATIONS}_progress_is_stored_with_each_batch",
    ),
    Mutant(
        "placed-beside-a-retired-placement",
        "A VM returns to a host only after its earlier copy there is removed.",
        (Edit(f"{_LIFECYCLE}.run", "if existing and existing.role == Role.RETIRED:", "if False:"),),
        runs=f"{_OPERATIONS}_a_retired_placement_outlives_its_vm_until_it_is_recovered",
    ),
    Mutant(
        "hotplug-cancels-a-reboot",
        "An accepted reboot is carried out before the next operation's first order.",
        (Edit(f"{_LIFECYCLE}.engine", "must_wait=must_wait", "must_wait=False"),),
        runs=f"{_OPERATIONS}_hotplug_does_not_cancel_an_accepted_reboot",
    ),
    Mutant(
        "last-reference-not-tracked",
        "An image counts as used only by a VM that is not releasing it.",
        (
            Edit(
                "oned.model.pools.reference_sets",
                "any(member in self for",
                "any(member not in self.removed for",
            ),
        ),
        runs=f"{_DRAFT}_a_nonempty_set_depends_on_one_of_its_members",
    ),
    Mutant(
        "lease-of-another-freed",
        "A VM frees only its own leases.",
        (
            Edit(
                "oned.resources.networks.leases",
                "editor.holder(index) == holder",
                "editor.holder(index) is not None",
            ),
        ),
        runs=f"{_LEASES}_overlapping_ranges_give_every_free_address_in_turn",
    ),
    Mutant(
        "running-guest-treated-as-off",
        "An operation for a stopped guest does not touch a running guest's disks.",
        (Edit(f"{_LIFECYCLE}.engine", 'if result.get("running") and', "if False and"),),
        runs=f"{_INTERRUPTIONS}_an_operation_for_a_stopped_guest_is_aborted_if_an_inspection"
        "_finds_it_running",
    ),
)
