"""Ceph: owners, epochs, second writers and the blocklist."""

from proof.mutants.mutant import Edit, Mutant

_IMAGE, _VOLUME = "oned.agent.storage.ceph.rbd", "oned.agent.storage.ceph.volume"
_CONTRACT = "tests/cloud/test_storage_contract.py::test_{}[simulated-ceph]"
_AGENT = "tests/cloud/test_rbd.py::test_{}"

MUTANTS = (
    Mutant(
        "rbd-earlier-epoch-accepted",
        "A VM's former host neither boots from its RBD disks nor deletes them.",
        (Edit(_VOLUME, '> self._machine["epoch"]:', "< 0:"),),
        runs=_CONTRACT.format("a_former_host_can_change_nothing"),
    ),
    Mutant(
        "rbd-lock-trusted",
        "No guest starts on an RBD image that another client has open.",
        (Edit(_VOLUME, "await self._image.require_unused()", "pass"),),
        runs=_CONTRACT.format("an_open_volume_gets_no_second_writer"),
    ),
    Mutant(
        "rbd-owner-ignored",
        "The RBD image of another VM with the same ID is neither used nor deleted.",
        (Edit(_IMAGE, " and metadata.get(OWNER) == self._owner", ""),),
        runs=_CONTRACT.format("the_volume_of_another_vm_stays"),
    ),
    Mutant(
        "rbd-base-outdated",
        "A clone has what was written to its image while that was persistent.",
        (Edit(_VOLUME, "await self._image.remove_snapshots(BASE)", "pass"),),
        runs=_CONTRACT.format("a_clone_has_the_changes_of_a_persistent_use"),
    ),
    Mutant(
        "rbd-rollback-unfinished",
        "An interrupted rollback is finished before a guest uses the disk.",
        (Edit(_VOLUME, "await self._image.finish_revert(metadata)", "pass"),),
        runs=_AGENT.format("another_host_finishes_a_rollback_before_the_boot"),
    ),
    Mutant(
        "rbd-blocklist-expires",
        "A host stays on the blocklist for years.",
        (Edit("oned.agent.storage.ceph.blocklist", "(entry, LIFETIME_SECONDS)", "(entry, 3600)"),),
        runs=_AGENT.format("a_whole_host_is_blocklisted_for_years"),
    ),
    Mutant(
        "rbd-blocklist-covers-files",
        "The blocklist counts only for VMs whose writable disks are all on Ceph.",
        (
            Edit(
                "oned.resources.vms.storage.blocklist", " and all(map(disks.is_cdrom, others))", ""
            ),
        ),
        runs="tests/oned/resources/datastores/test_ceph.py::test_the_blocklist_needs_all_writable_disks",
    ),
)
