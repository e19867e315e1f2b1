"""Changing a VM's size, context, aliases and bandwidth limits."""

from functools import partial

from proof.sim.cloud.declarations import LOCAL, Case, Verb
from proof.sim.cloud.tables import Vm

_STATES = ("RUNNING", "POWEROFF")
_GUEST = ("guest-crashes",)
_local = partial(Case, storages=(LOCAL,))


def _set(method: str, path: str, value: str, *arguments: object, as_admin: bool = False) -> Verb:
    return Verb(
        _STATES,
        method=f"one.vm.{method}",
        arguments=lambda _tables, _vm: arguments,
        effect=lambda _old, new: new.xml.findtext(f"TEMPLATE/{path}") == value,
        needs_admin=as_admin,
    )


def _last_alias(vm: Vm) -> int:
    return int(vm.aliases[-1]["NIC_ID"]) if vm.aliases else -1


VERBS = {
    "grow": _set("resize", "MEMORY", "1536", "CPU = 1.5 VCPU = 2 MEMORY = 1536", True),
    "shrink": _set("resize", "MEMORY", "1024", "CPU = 1 VCPU = 1 MEMORY = 1024", True),
    "updateconf": _set("updateconf", "CONTEXT/ROLE", "db", "CONTEXT = [ ROLE = db ]", 1),
    "nic-update": _set(
        "updatenic", "NIC/INBOUND_AVG_BW", "8", 0, "NIC = [ INBOUND_AVG_BW = 8 ]", 1, as_admin=True
    ),
    "alias-attach": Verb(
        _STATES,
        method="one.vm.attachnic",
        arguments=lambda _tables, _vm: ("NIC_ALIAS = [ NETWORK_ID = 0, PARENT = NIC0 ]",),
        effect=lambda old, new: len(new.aliases) == len(old.aliases) + 1,
    ),
    "alias-detach": Verb(
        _STATES,
        method="one.vm.detachnic",
        arguments=lambda _tables, vm: (_last_alias(vm),),
        effect=lambda old, new: new.aliases == old.aliases[:-1],
    ),
}
CASES = {
    "resize-up": Case("create", "grow", _GUEST),
    "resize-down": _local("create grow", "shrink", _GUEST),
    "resize-fails": _local("create failing-plugs", "grow @revert"),
    "resize-modules-up": _local("create-with-modules", "grow"),
    "resize-modules-down": _local("create-with-modules grow", "shrink"),
    "updateconf": Case("create", "updateconf", _GUEST),
    "nic-update": _local("create", "nic-update", _GUEST),
    "nic-update-interrupted": _local("create", "nic-update @limit 0.1s recover-failure @revert"),
    "alias-attach": _local("create", "alias-attach"),
    "alias-detach": _local("create alias-attach", "alias-detach"),
}
