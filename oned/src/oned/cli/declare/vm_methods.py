"""The API methods that start operations on VMs. Their commands take ``--wait``."""

_VM_VERBS = (
    *("action", "deploy", "migrate", "recover", "resize", "updateconf", "backup", "restore"),
    *("attach", "detach", "attachnic", "detachnic", "updatenic", "attachpci", "detachpci"),
    *("diskresize", "disksaveas", "clone", "savetemplate", "backupcancel", "attachsg", "detachsg"),
    *("snapshotcreate", "snapshotrevert", "snapshotdelete"),
    *("disksnapshotcreate", "disksnapshotrevert", "disksnapshotdelete"),
)

ON_VM = {f"one.vm.{verb}" for verb in _VM_VERBS}
"""The methods that start an operation on the VM that they are given."""

ON_ROUTER = {f"one.vrouter.{verb}" for verb in ("attachnic", "detachnic", "delete")}
"""The methods that start an operation on each VM of a virtual router."""

ON_JOB = {f"one.backupjob.{verb}" for verb in ("backup", "retry", "cancel")}
"""The methods that start or cancel the backups of a backup job's VMs."""

CREATING = {"one.vm.allocate", "one.vm.clone", "one.template.instantiate"}
"""The methods that return the ID of a new VM."""

FILLING_ROUTER = "one.vrouter.instantiate"
"""The method that creates a router's VMs, but does not return their IDs."""

METHODS = {*ON_VM, *ON_ROUTER, *ON_JOB, *CREATING, FILLING_ROUTER}
