"""Creating, stopping, starting and recovering a VM; images."""

from functools import partial

from proof.sim.cloud.declarations import LOCAL, Case, Verb

_UP = ("RUNNING", "UNKNOWN")
_STORED = ("STOPPED", "UNDEPLOYED")
_case = partial(Case, sweeps_journal=True)
_local = partial(_case, storages=(LOCAL,))


def _recover(number: int, goal: str = "", *, boots: bool = False) -> Verb:
    return Verb((), goal, "one.vm.recover", lambda _tables, _vm: (number,), boots, needs_admin=True)


VERBS = {
    "hold": Verb(("PENDING",), "HOLD"),
    "release": Verb(("HOLD",), "RUNNING"),
    "deploy": Verb(
        ("PENDING", "HOLD"),
        "RUNNING",
        "one.vm.deploy",
        lambda tables, vm: (vm.oid % len(tables.hosts), True),
        needs_admin=True,
    ),
    "poweroff": Verb(_UP, "POWEROFF"),
    "poweroff-hard": Verb((*_UP, "SHUTDOWN_POWEROFF"), "POWEROFF"),
    "resume": Verb(("UNKNOWN", "POWEROFF", "SUSPENDED", *_STORED), "RUNNING", boots=True),
    "reboot": Verb(("RUNNING",)),
    "reboot-hard": Verb(("RUNNING",)),
    "terminate": Verb((*_UP, "PENDING", "HOLD", "POWEROFF", "SUSPENDED", *_STORED), "DONE"),
    "terminate-hard": Verb((*_UP, "SHUTDOWN"), "DONE"),
    "recover-failure": _recover(0),
    "recover-success": _recover(1),
    "recover-retry": _recover(2, boots=True),
    "recover-delete": _recover(3, "DONE"),
    "recover-recreate": _recover(4, "RUNNING", boots=True),
    "recover-delete-db": _recover(5, "DONE"),
}
FAILURE_STATES = {
    "prepare": ("PROLOG_FAILURE",),
    "boot": ("BOOT_FAILURE", "BOOT_UNDEPLOY_FAILURE", "POWEROFF"),
    "shutdown": ("RUNNING",),
    "save": ("EPILOG_FAILURE",),
}
CASES = {
    "create": _case("", "create"),
    "create-over-foreign-directory": _case("foreign-directory", "create"),
    "hold": _local("create-too-large", "hold"),
    "release": _local("create-on-hold", "release"),
    "deploy": _local("create-on-hold", "deploy"),
    "poweroff": _case("create", "poweroff"),
    "poweroff-ignored": _local("create guest-ignores-shutdown", "poweroff"),
    "poweroff-hard": _case("create", "poweroff-hard"),
    "poweroff-then-hard": _local("create", "poweroff poweroff-hard"),
    "resume": _case("create poweroff-hard", "resume"),
    "reboot": _case("create", "reboot"),
    "reboot-hard": _local("create", "reboot-hard"),
    "terminate": _case("create", "terminate"),
    "terminate-hard": _case("create", "terminate-hard"),
    "terminate-persistent": _case("create-persistent poweroff-hard", "terminate"),
    "guest-stops": _case("create", "guest-stops"),
    "terminate-after-failed-save": _local(
        "create-persistent failing-copies terminate-hard heal", "terminate"
    ),
    "host-unreachable": _local("create", "host-cut-off 5s resume heal"),
    "libvirt-down": _local("create", "libvirt-down poweroff-hard heal"),
    # The agent must see the guest run and stop, or it has nothing to report.
    "late-report": _local("create 1s late-reports", "poweroff-hard 0.5s resume 2s"),
    "late-result": _local("create late-results", "reboot guest-stops"),
    "recover-retry": _case("failing-starts create heal", "recover-retry"),
    "recover-failure": _case("create poweroff-hard", "resume recover-failure"),
    "recover-unreachable": _local(
        "create poweroff-hard", "host-cut-off resume recover-failure heal"
    ),
    "recover-success": _local("create", "poweroff recover-success"),
    "recover-delete": _case("", "create recover-delete"),
    "recover-recreate": _case("create", "recover-recreate"),
    "recover-delete-db": _local("create poweroff-hard 2s", "recover-delete-db"),
    "capacity-freed": Case(
        "fill-host fill-host fill-host 2s", "terminate-hard @delete", storages=(LOCAL,)
    ),
    "wake": Case("create guest-pauses 2s 2s", "resume"),
    "image-import": _case("", "image-import"),
    "image-create": _case("", "image-create"),
    "image-clone": _case("", "image-clone"),
    "image-delete": _case("", "image-delete"),
}
