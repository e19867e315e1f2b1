"""Attaching and detaching disks and NICs."""

from proof.sim.cloud.declarations import LOCAL, OS_IMAGE, PERSISTENT_IMAGE, SHARED, Case, Verb

_STATES = ("RUNNING", "POWEROFF")
_GUEST = ("guest-crashes",)


def _attach(method: str, template: str) -> Verb:
    return Verb(
        _STATES,
        method=method,
        arguments=lambda _tables, _vm: (template,),
        effect=lambda old, new: len(new.disks + new.nics) == len(old.disks + old.nics) + 1,
    )


VERBS = {
    "disk-attach": _attach("one.vm.attach", f"DISK = [ IMAGE_ID = {OS_IMAGE}, DEV_PREFIX = vd ]"),
    "disk-attach-persistent": _attach(
        "one.vm.attach", f"DISK = [ IMAGE_ID = {PERSISTENT_IMAGE}, DEV_PREFIX = vd ]"
    ),
    "nic-attach": _attach("one.vm.attachnic", "NIC = [ NETWORK_ID = 0 ]"),
    "disk-detach": Verb(
        _STATES,
        method="one.vm.detach",
        arguments=lambda _tables, vm: (int(vm.disks[-1]["DISK_ID"]) if vm.disks else 0,),
        effect=lambda old, new: new.disks == old.disks[:-1],
    ),
    "nic-detach": Verb(
        _STATES,
        method="one.vm.detachnic",
        arguments=lambda _tables, vm: (int(vm.nics[-1]["NIC_ID"]) if vm.nics else 0,),
        effect=lambda old, new: new.nics == old.nics[:-1],
    ),
}

_ATTACHED = "create disk-attach-persistent"
CASES = {
    "disk-attach": Case("create", "disk-attach", _GUEST),
    "disk-attach-off": Case("create poweroff-hard", "disk-attach-persistent"),
    "disk-attach-fails": Case("create failing-plugs", "disk-attach @find"),
    "disk-attach-interrupted": Case("create", "disk-attach @plug 0.1s recover-failure"),
    "disk-detach": Case(_ATTACHED, "disk-detach", _GUEST),
    "disk-detach-off": Case(f"{_ATTACHED} poweroff-hard", "disk-detach"),
    "disk-detach-unsaved": Case(f"{_ATTACHED} failing-copies", "disk-detach @replug", (), (LOCAL,)),
    "disk-detach-interrupted": Case(
        _ATTACHED, "disk-detach @unplug recover-failure", (), (SHARED,)
    ),
    "disk-detach-ignored": Case(
        f"{_ATTACHED} ignored-unplugs", "disk-detach recover-success @find"
    ),
    "nic-attach": Case("create", "nic-attach", _GUEST),
    "nic-attach-fails": Case("create failing-plugs", "nic-attach @find"),
    "nic-detach": Case("create", "nic-detach", _GUEST),
    # The pause lets the request reach the guest before the order is cancelled.
    "nic-detach-ignored": Case(
        "create ignored-unplugs", "nic-detach @unplug 0.5s recover-success @find"
    ),
}
