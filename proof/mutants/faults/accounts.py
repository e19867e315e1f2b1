"""What changes together with a VM: quotas, capacity, leases and references; and its placement."""

from proof.mutants.faults import CONTROLLER, HOLDINGS, SCHEDULING
from proof.mutants.mutant import CLOUD, Edit, Mutant

MUTANTS = (
    Mutant(
        "powered-off-vm-counts-as-running",
        "A VM that is off does not count in the running quotas.",
        (Edit(HOLDINGS, "if standing.is_running:", "if True:"),),
        runs=CLOUD,
    ),
    Mutant(
        "quota-not-refunded",
        "A VM that is done counts in no quota.",
        (Edit(HOLDINGS, "for key in {**before, **after}", "for key in after"),),
        runs=CLOUD,
    ),
    Mutant(
        "quota-not-checked",
        "A new VM must fit in the quotas of its owner.",
        (Edit(HOLDINGS, "now), check=check)", "now), check=False)"),),
        runs=CLOUD,
    ),
    Mutant(
        "capacity-not-returned",
        "A VM that leaves its host returns the capacity.",
        (Edit("oned.resources.vms.lifecycle.placements", "if host_id in old:", "if False:"),),
        runs="terminate-hard",
    ),
    Mutant(
        "lease-not-released",
        "A VM that is done has no leases.",
        (Edit("oned.resources.vms.definition.spec", "    nics.release(draft, vm)\n", ""),),
        runs=CLOUD,
    ),
    Mutant(
        "lease-given-twice",
        "An address that is in use is not leased again.",
        (
            Edit(
                "oned.resources.networks.leases",
                "if run := self._editor(other).skip_run(at) - at:",
                "if run := 0:",
            ),
        ),
        runs=CLOUD,
    ),
    Mutant(
        "image-not-released",
        "A VM that is done uses no image.",
        (Edit("oned.resources.images.disks", "    image.vms.discard(vm_id)\n", ""),),
        runs=CLOUD,
    ),
    Mutant(
        "persistent-image-shared",
        "A persistent image has one VM at a time.",
        (
            Edit(
                "oned.resources.images.model",
                "State.USED_PERS if self.vms",
                "State.USED if self.vms",
            ),
        ),
        runs=CLOUD,
    ),
    Mutant(
        "image-in-use-deleted",
        "An image that a VM uses cannot be deleted.",
        (Edit("oned.resources.images.files", "dependents.obstacle(call, image))", "None)"),),
        runs=CLOUD,
    ),
    Mutant(
        "samples-in-the-log",
        "Monitoring samples stay on the server.",
        (
            Edit(
                "oned.resources.hosts.reports",
                "    findings.show(host",
                '    _put(host, "USED_MEMORY", str(report["used_memory_kb"]))\n'
                "    findings.show(host",
            ),
        ),
        runs=CLOUD,
    ),
    Mutant(
        "placement-ignores-usage",
        "A VM is placed on a host that has the capacity left.",
        (Edit("oned.resources.hosts.model", ' - self.share[f"{it}_USAGE"]', ""),),
        runs=CLOUD,
    ),
    Mutant(
        "pending-without-a-reason",
        "A VM that fits nowhere says why.",
        (Edit(SCHEDULING, "if vm.lifecycle_state is State.PENDING and not", "if False and not"),),
        runs="hold",
    ),
    Mutant(
        "waiting-vms-not-retried",
        "A VM that waits is placed when that becomes possible.",
        (
            Edit(
                CONTROLLER,
                'self._tasks.start("waiting VMs", self._scheduler.retry_waiting)',
                "pass",
            ),
        ),
        runs="capacity-freed",
    ),
)
