"""Each RBD image has its VM or image. ``storage`` checks the other direction, and the content."""

from proof.sim.cloud import ceph
from proof.sim.cloud.evidence import Evidence, Findings
from proof.sim.cloud.storage import STORAGE_HOST


def after_entry(evidence: Evidence) -> Findings:
    for name in _strays(evidence):
        if "." not in name:
            yield "no disk is without its VM", f"Ceph has {name}"


def at_rest(evidence: Evidence) -> Findings:
    for name in _strays(evidence):
        if ".part-" in name:
            yield "no disk is without its VM", f"Ceph has the unfinished {name}"


def _strays(evidence: Evidence) -> list[str]:
    names = [name for name, _ in ceph.images(evidence.hosts[STORAGE_HOST].files)]
    if not names or any(it.is_overruled for it in evidence.requests.values()):
        return []
    tables = evidence.tables
    known = {image.findtext("SOURCE") for image in tables.images.values()}
    known |= {disk.get("RBD_NAME") for vm in tables.live_vms for disk in vm.disks}
    return [name for name in names if name.partition(".")[0] not in known]
