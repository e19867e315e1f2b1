"""LVM: the lock of a volume group, activation, earlier data and leftovers."""

from proof.mutants.mutant import Edit, Mutant

_HOST, _LEADER = "oned.agent.execution.group_locks", "oned.controller.group_locks"
_TABLE = "oned.resources.reactions.group_locks"
_ALLOCATION, _VOLUME = "oned.agent.storage.lvm.allocation", "oned.agent.storage.lvm.volume"
_ACTIVATION = "oned.agent.storage.lvm.activation"
_TEST = "tests/oned/controller/test_group_locks.py::test_"

MUTANTS = (
    Mutant(
        "group-lock-not-awaited",
        "A host changes a volume group only after the leader has granted it the lock.",
        (Edit(_HOST, 'while await system.read(f"{path}.granted") != ticket:', "while False:"),),
        runs="two-hosts:lvm-thick",
    ),
    Mutant(
        "group-lock-freed-by-silence",
        "A holder that is cut off from the zone keeps the lock.",
        (Edit(_LEADER, "if in_use[holder] is False]", "if not in_use[holder]]"),),
        runs="two-hosts:lvm-thick/source-cut-off",
    ),
    Mutant(
        "group-lock-ends-with-agent",
        "The lock lasts until the command of a killed agent has ended.",
        (Edit(_HOST, "yield lock\n", "yield attempt.lock\n"),),
        runs="two-hosts:lvm-thick",
    ),
    Mutant(
        "group-lock-forgotten-by-restore",
        "A restored zone asks every host before it grants a lock.",
        (Edit(_TABLE, "if written_in == history:", "if True:"),),
        runs="holder-before-restore:lvm-thick",
    ),
    Mutant(
        "group-lock-outlasts-fencing",
        "The lock of a fenced host is free, so that its VMs can restart.",
        (Edit(_TABLE, " and holder.host not in off", ""),),
        runs="create:lvm-thick/host-fenced",
    ),
    Mutant(
        "group-lock-freed-before-fencing",
        "A holder keeps the lock until it is known to be off.",
        (Edit(_TABLE, " if fence.phase is fences.Phase.FENCED", ""),),
        runs=f"{_TEST}only_a_host_that_is_off_counts_as_fenced",
    ),
    Mutant(
        "new-volume-not-zeroed",
        "A new thick volume shows no earlier data.",
        (Edit(_ALLOCATION, "await handle.group.zero(name, 0, volume.size_mb)", "pass"),),
        runs="create:lvm-thick",
    ),
    Mutant(
        "grown-volume-not-zeroed",
        "The new part of a thick volume shows no earlier data.",
        (
            Edit(
                "oned.agent.storage.lvm.activation", "int(clean), volume", "volume.size_mb, volume"
            ),
        ),
        runs="disk-resize:lvm-thick",
    ),
    Mutant(
        "volume-stays-active",
        "The source of a migration deactivates the VM's volumes.",
        (Edit("oned.agent.storage.lvm.holding", "await group.deactivate(names)", "pass"),),
        runs="migrate:lvm",
    ),
    Mutant(
        "pool-active-on-both-ends",
        "The target of a live migration activates a thin pool only after the source has closed it.",
        (Edit(_VOLUME, "        if volume.pool:\n", "        if False:\n"),),
        runs="live-migrate:lvm",
        rule="a thin pool is active on one host",
    ),
    Mutant(
        "unfinished-volume-stays",
        "The next attempt removes an unfinished copy.",
        (
            Edit(
                _ALLOCATION,
                "in handle.partials(listing) if not",
                "in handle.partials(listing)[:0] if not",
            ),
        ),
        runs="create:lvm-thick/agent-killed",
    ),
)
