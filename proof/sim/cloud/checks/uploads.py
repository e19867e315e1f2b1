"""Staging files end with their upload, and a guest's kernel is on its host."""

from proof.sim.cloud.evidence import Evidence, Findings
from proof.sim.cloud.hypervisor import DATASTORES
from proof.sim.cloud.storage import STORAGE_HOST
from proof.sim.cloud.tables import IMAGE_DATASTORE

_IMAGES = f"{DATASTORES}/{IMAGE_DATASTORE}"


def after_entry(evidence: Evidence) -> Findings:
    tables = evidence.tables
    staged = {order["work"].get("staged") for _, order in tables.orders.values()}
    for name in evidence.hosts[STORAGE_HOST].files.names(_IMAGES):
        if name.startswith("upload-") and f"{_IMAGES}/{name}" not in staged:
            yield "no staging file is without its upload", name
    for vm in tables.vms.values():
        if vm.state == "RUNNING" and vm.xml.findtext("TEMPLATE/OS/KERNEL_DS"):
            for it in tables.placements[vm.oid]:
                path = f"{DATASTORES}/{it.datastore}/{vm.oid}/kernel"
                if it.role == "home" and not evidence.hosts[it.host].files.find(path):
                    yield "no VM is without its kernel", str(vm)
