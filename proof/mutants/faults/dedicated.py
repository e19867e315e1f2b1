"""Pinned CPUs and PCI devices are never given twice, and never leak."""

from proof.mutants.mutant import Edit, Mutant

_PLACEMENTS = "oned.resources.vms.lifecycle.placements"
_TEST = "tests/oned/resources/vms/machine/test_dedicated.py::test"

MUTANTS = (
    Mutant(
        "migration-target-not-booked",
        "A migrating VM has its CPUs booked on both hosts.",
        (
            Edit(
                _PLACEMENTS,
                "if placement.booking and",
                "if placement.booking and placement.role == 'home' and",
            ),
        ),
        runs="pinned-live-migrate:shared",
    ),
    Mutant(
        "booking-outlives-placement",
        "A VM that leaves a host frees its devices there.",
        (Edit(_PLACEMENTS, "draft.delete(BOOKINGS, host_id, vm)", "pass"),),
        runs="pci-undeploy:shared",
    ),
    Mutant(
        "checkpoint-on-unbooked-cpus",
        "A guest that keeps its memory is booked on the CPUs that its XML names.",
        (Edit("oned.resources.vms.capacity.dedicated.booking", "if fixed:", "if False:"),),
        runs=f"{_TEST}_saved_memory_needs_the_same_cpus",
    ),
    Mutant(
        "iommu-group-shared",
        "The devices of an IOMMU group go to a single VM.",
        (
            Edit(
                "oned.resources.hosts.inventory",
                'device["group"] not in taken',
                'device["group"] and device["address"] not in self.holders',
            ),
        ),
        runs=f"{_TEST}_an_iommu_group_goes_to_one_vm",
    ),
)
