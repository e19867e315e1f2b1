"""Cluster plans and VM groups."""

from proof.sim.cloud.declarations import SHARED, Case, Verb

VERBS = {
    "vmgroup-add": Verb(
        method="one.vm.vmgroupadd",
        arguments=lambda _tables, _vm: (0, "web"),
        effect=lambda _old, new: new.xml.find("TEMPLATE/VMGROUP") is not None,
        needs_admin=True,
    ),
    "vmgroup-del": Verb(
        method="one.vm.vmgroupdel",
        effect=lambda _old, new: new.xml.find("TEMPLATE/VMGROUP") is None,
    ),
}
CASES = {
    "plan": Case("add-group create vmgroup-add fill-host", "pack", storages=(SHARED,)),
    "vmgroup": Case("add-group create", "vmgroup-add vmgroup-del", storages=(SHARED,)),
}
