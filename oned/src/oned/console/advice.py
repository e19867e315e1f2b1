"""Chooses the advice for a problem that suits the console, and the rights of its reader.

A problem's own remedy is written for an administrator at the command line.
"""

from oned.fitness import problems
from oned.fitness.problems import Problem
from oned.manual import cite

_ASK = "Only an administrator can repair this."
_RETRY_JOB = "Open the job, repair the cause that it shows, and run it again."
_REPAIR_GATEWAY = (
    "Open the gateway's network, and repair the cause that it shows, or enable or add a host."
)

_FOR_ADMINISTRATORS = {
    problems.BACKUP_JOBS: _RETRY_JOB,
    problems.DATASTORE_ERROR: "Open the datastore, and repair the cause that it shows.",
    problems.FORMER_DEFAULTS: "Power off and start a VM. For a network or security group, check"
    f" what its guests depend on, and then end the defaults ({cite('networks#former-defaults')}).",
    problems.GATEWAY_DOWN: _REPAIR_GATEWAY,
    problems.GATEWAY_STANDBY: _REPAIR_GATEWAY,
    problems.HOST_DOWN: "Open the host, and repair the cause that it shows, or set it offline.",
    problems.HOST_FIREWALL: "Repair the cause, which the host's VMs show. Loading is retried.",
    problems.HOST_VMS_AWAY: "Open the host, repair the causes and bring its VMs back again.",
    problems.HOST_NOT_EMPTIED: "Open the host, repair the causes and flush it again, or enable it.",
    problems.VM_BLOCKED: "Repair the cause, or set the VM's restart policy to wait for its host.",
    problems.VM_OVER_QUOTA: "Raise this quota of the VM's owner or group, or free some of it.",
    problems.VM_UNPLACED: "Provide what is missing, or change what the VM asks for.",
}
"""Replacements for the remedies that name a command which a page makes unnecessary."""

_FOR_TENANTS = {
    problems.BACKUP_JOBS: f"{_RETRY_JOB} If you cannot, ask an administrator.",
    problems.DATASTORE_FULL: "Delete images or backups that you do not need, or ask an"
    " administrator for more space.",
    problems.FORMER_DEFAULTS: "Power off and start a VM. For anything else, ask an administrator.",
    problems.IMAGE_ERROR: problems.IMAGE_ERROR.remedy,
    problems.NETWORK_FULL: "Detach NICs that you do not need, or ask an administrator for more"
    " addresses.",
    problems.VM_BACKUPS: "Read the cause in the VM's Activity. Back it up again, change its"
    " schedule, or ask an administrator.",
    problems.VM_FAILED: "Read the cause in the VM's Activity. Retry if its page offers that, or"
    " ask an administrator.",
    problems.VM_OVER_QUOTA: "Free some of this quota, or ask an administrator to raise it.",
    problems.VM_SCHEDULES: "Read the cause in the VM's Activity, or delete the action.",
    problems.VM_UNPLACED: "Make the VM smaller, terminate another, or ask an administrator.",
}
"""What a tenant can do. Every other problem needs an administrator."""


def remedy(problem: Problem, *, is_admin: bool) -> str:
    """Return what the reader can do about a problem."""
    if is_admin:
        return _FOR_ADMINISTRATORS.get(problem, problem.remedy)
    return _FOR_TENANTS.get(problem, _ASK)
