"""Commands in a guest."""

from proof.sim.cloud.declarations import LOCAL, Case, Verb

VERBS = {
    "exec": Verb(("RUNNING",), method="one.vm.exec", arguments=lambda _tables, _vm: ("date", "")),
    "exec-endless": Verb(method="one.vm.exec", arguments=lambda _tables, _vm: ("sleep", "")),
    "exec-retry": Verb(method="one.vm.retryexec"),
    "exec-cancel": Verb(
        method="one.vm.cancelexec",
        effect=lambda _old, new: new.xml.findtext("TEMPLATE/QEMU_GA_EXEC/STATUS") == "CANCELLED",
        needs_healthy_hosts=True,
    ),
}
CASES = {
    "exec": Case("create", "exec", ("guest-crashes",)),
    "exec-retry": Case("create exec", "exec-retry", storages=(LOCAL,)),
    "exec-cancel": Case("create exec-endless", "exec-cancel", ("guest-crashes",)),
}
