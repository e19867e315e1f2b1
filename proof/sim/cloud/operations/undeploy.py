"""Stopping and undeploying a VM, and what can follow."""

from functools import partial

from proof.sim.cloud.declarations import LOCAL, Case, Verb

_STATES = ("RUNNING", "POWEROFF")
_LINK = ("link-cut",)
_local = partial(Case, storages=(LOCAL,))

VERBS = {
    "stop": Verb(("RUNNING", "SUSPENDED"), "STOPPED"),
    # Any deployment that follows boots the guest again.
    "undeploy": Verb(_STATES, "UNDEPLOYED", boots=True),
    "undeploy-hard": Verb((*_STATES, "SHUTDOWN_UNDEPLOY"), "UNDEPLOYED", boots=True),
    "deploy-elsewhere": Verb(
        ("STOPPED", "UNDEPLOYED"),
        "RUNNING",
        "one.vm.deploy",
        lambda _tables, vm: (int(vm.xml.findtext("HISTORY_RECORDS/HISTORY/HID") == "0"), True),
        needs_admin=True,
    ),
}
FAILURE_STATES = {
    "reserve": ("RUNNING", "POWEROFF", "SUSPENDED"),
    "store": ("EPILOG_STOP_FAILURE", "EPILOG_UNDEPLOY_FAILURE"),
    "fetch": ("PROLOG_RESUME_FAILURE", "PROLOG_UNDEPLOY_FAILURE", "STOPPED", "UNDEPLOYED"),
}
CASES = {
    "stop": Case("create", "stop", ("guest-crashes",)),
    "stop-interrupted": _local("create suspend", "stop @store 0.1s recover-failure @inspect"),
    "stopped-deploy": Case("create stop", "deploy-elsewhere", _LINK),
    "stopped-deploy-interrupted": _local("create stop", "resume @start recover-failure @inspect"),
    "stopped-failed-load": Case("create stop failing-arrivals", "deploy-elsewhere @load"),
    "stopped-failed-start": _local(
        "create stop", "resume @start guest-stops failing-starts 1s heal recover-retry @adopt"
    ),
    "stopped-discard": Case("create stop", "undeploy-hard"),
    "stopped-recreate": _local("create stop", "recover-recreate"),
    "undeploy": Case("create", "undeploy", _LINK),
    "undeploy-then-hard": _local("create", "undeploy @shutdown undeploy-hard"),
    "undeploy-failed-copy": _local("create failing-copies undeploy-hard heal", "recover-failure"),
    "undeploy-deleted": _local("create", "undeploy-hard @store 0.1s recover-delete @release"),
    "undeployed-resume": Case("create undeploy-hard", "resume"),
    "undeployed-resume-interrupted": Case("create undeploy-hard", "resume @fetch recover-failure"),
    "undeployed-failed-boot": _local(
        "create undeploy-hard failing-starts resume heal", "recover-failure"
    ),
    "undeployed-terminate": Case("create-persistent undeploy-hard", "terminate"),
    "undeployed-failed-copy": _local(
        "create-persistent undeploy-hard failing-copies resume heal", "terminate"
    ),
}
