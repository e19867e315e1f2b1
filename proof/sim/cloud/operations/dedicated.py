"""The operations that book, move or free pinned CPUs and PCI devices."""

from proof.sim.cloud.declarations import LOCAL, SHARED, Case, Verb
from proof.sim.cloud.tables import Vm


def _count(vm: Vm) -> int:
    return len(vm.xml.findall("TEMPLATE/PCI"))


VERBS = {
    "pci-attach": Verb(
        method="one.vm.attachpci",
        arguments=lambda _tables, _vm: ("PCI = [ VENDOR = 10de ]",),
        effect=lambda old, new: _count(new) == _count(old) + 1,
        needs_admin=True,
    ),
    "pci-detach": Verb(
        method="one.vm.detachpci",
        arguments=lambda _tables, _vm: (0,),
        effect=lambda old, new: _count(new) == _count(old) - 1,
    ),
}
CASES = {
    "pci-attach": Case("create-pinned poweroff-hard", "pci-attach resume", storages=(LOCAL,)),
    "pci-detach": Case("create-with-pci poweroff-hard", "pci-detach resume", storages=(LOCAL,)),
    "pci-migrate": Case("create-with-pci", "migrate-poweroff", storages=(SHARED,)),
    "pci-undeploy": Case("create-with-pci", "undeploy-hard", storages=(SHARED,)),
    "pinned-live-migrate": Case("create-pinned", "live-migrate", storages=(SHARED,)),
}
