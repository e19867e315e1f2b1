"""Stopped and undeployed VMs: the last good copy is deleted last, and no other one stays."""

from proof.mutants.faults import OPERATIONS
from proof.mutants.mutant import Edit, Mutant

_FAILS = "            return FAIL\n        storage."
_GOES_ON = "            pass\n        storage."

MUTANTS = (
    Mutant(
        "host-copy-deleted-before-it-is-stored",
        "The host keeps a VM's files until the storage host has them.",
        (Edit(f"{OPERATIONS}.undeploy", _FAILS, _GOES_ON),),
        runs="undeploy-failed-copy",
    ),
    Mutant(
        "stored-copy-deleted-before-it-is-fetched",
        "The storage host keeps a VM's files until its new host has them.",
        (
            Edit(
                f"{OPERATIONS}.redeploy",
                "return FAIL\n        return self.arrive",
                "pass\n        return self.arrive",
            ),
        ),
        runs="undeployed-failed-copy",
    ),
    Mutant(
        "incomplete-copy-saved",
        "After a failed resume, persistent disks are saved from the stored copy.",
        (Edit(f"{OPERATIONS}.terminate", "Role.SOURCE if is_arriving else ", ""),),
        runs="undeployed-failed-copy",
    ),
    Mutant(
        "stored-copy-left-behind",
        "A stored placement ends only after its files are deleted.",
        (Edit("oned.resources.vms.steps.storage", "retire(role, *works)", "retire(role)"),),
        runs="undeployed-resume",
    ),
    Mutant(
        "resumed-vm-gets-new-disks",
        "A resumed VM is not deployed from its images again.",
        (
            Edit(
                f"{OPERATIONS}.redeploy",
                'storage.transfer(run, "fetch", self.migration)',
                "work.prepare(run.call, run.vm)",
            ),
        ),
        runs="undeployed-resume",
    ),
)
