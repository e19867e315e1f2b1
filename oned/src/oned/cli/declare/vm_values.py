"""Formats values from a VM's XML, for table cells and for the lines of ``show``."""

lazy from lxml.etree import _Element

from oned.cli.declare.values import Value, elapsed, number, numbered, size, text, word
from oned.model.vm_states import ACTIVE, State

OUTLOOKS = {
    "PROTECTED": "would restart",
    "RECREATED": "would restart without data",
    "BLOCKED": "cannot restart",
    "UNPROTECTED": "would wait for the host",
}
"""What would become of a running VM if its host failed, by the API's word for it."""
LAST_RECORD = "HISTORY_RECORDS/HISTORY[last()]"

_STATES = {str(each.value[0]): each.name for each in State} | {str(ACTIVE): "ACTIVE"}
_LCM_STATES = {str(each.value[1]): each.name for each in State} | {"0": "LCM_INIT"}

STATE = word("STATE", _STATES)
LCM_STATE = word("LCM_STATE", _LCM_STATES)
ACTION = numbered(
    "ACTION",
    """none migrate live-migrate shutdown shutdown-hard undeploy undeploy-hard hold release stop
    suspend resume boot delete delete-recreate reboot reboot-hard resched unresched poweroff
    poweroff-hard disk-attach disk-detach nic-attach nic-detach disk-snapshot-create
    disk-snapshot-delete terminate terminate-hard disk-resize deploy chown chmod updateconf rename
    resize update snapshot-create snapshot-delete snapshot-revert disk-saveas disk-snapshot-revert
    recover retry monitor disk-snapshot-rename alias-attach alias-detach poweroff-migrate
    poweroff-hard-migrate backup nic-update backup-cancel sched-add sched-update sched-delete
    sg-attach sg-detach pci-attach pci-detach restore exec exec-retry exec-cancel vmgroup-add
    vmgroup-del""",
)


def short_state(vm: _Element) -> str:
    """Return the VM's state in four letters, such as ``runn``."""
    state = LCM_STATE(vm) if STATE(vm) == "ACTIVE" else STATE(vm)
    if state.endswith("FAILURE"):
        return "fail"
    if state.startswith("PROLOG_MIGRATE"):
        return "migr"
    if "SNAPSHOT" in state:
        return "snap"
    if state.startswith("DISK_RESIZE"):
        return "drsz"
    return "poff" if state == "POWEROFF" else state[:4].lower()


def host(vm: _Element) -> str | None:
    """Return the name of the VM's host; None unless the VM is active, suspended or powered off."""
    is_placed = STATE(vm) in {"ACTIVE", "SUSPENDED", "POWEROFF"}
    return vm.findtext(f"{LAST_RECORD}/HOSTNAME") if is_placed else None


def cluster_id(vm: _Element) -> str | None:
    """Return the cluster ID of the VM's host, or None if the VM is on no host."""
    return vm.findtext(f"{LAST_RECORD}/CID") if host(vm) else None


def cluster(vm: _Element) -> str | None:
    """Return the name of the VM's cluster, or None if it has none that the user may see.

    The name comes from the CLUSTER_POOL that the command has added to the XML.
    """
    return vm.getroottree().findtext(f"CLUSTER_POOL/CLUSTER[ID='{cluster_id(vm)}']/NAME")


def metrics(vm: _Element) -> list[_Element]:
    """Return the scalar elements of the VM's last monitoring report, except ID and TIMESTAMP."""
    elements = vm.iterfind("MONITORING/*")
    return [
        element for element in elements if element.text and element.tag not in {"ID", "TIMESTAMP"}
    ]


def metric(found: _Element) -> str:
    """Format one value of a monitoring report."""
    return size(".")(found) if found.tag == "MEMORY" else found.text or ""


def disks(vm: _Element) -> list[_Element]:
    """Return the VM's DISK elements, followed by its context CD."""
    return [*vm.iterfind("TEMPLATE/DISK"), *vm.iterfind("TEMPLATE/CONTEXT[DISK_ID]")]


def disk_image(disk: _Element) -> str:
    """Return the text of a disk's IMAGE column, which is normally the name of its image.

    It is "CONTEXT" for the context CD, the size for a swap disk, and format and size for any other
    disk without an image.
    """
    if disk.tag == "CONTEXT":
        return "CONTEXT"
    if text("TYPE")(disk).lower() == "swap":
        return size("SIZE", "M")(disk)
    return (
        disk.findtext("IMAGE")
        or f"{text('FORMAT', missing='raw')(disk)} - {size('SIZE', 'M')(disk)}"
    )


def disk_size(disk: _Element) -> str:
    """Format a disk's usage as ``used/size``, with ``-`` for an unknown part."""
    measured = disk.getroottree().find(f"MONITORING/DISK_SIZE[ID='{number(disk, 'DISK_ID')}']/SIZE")
    total = disk.find("SIZE") if disk.tag == "DISK" else None
    return "/".join("-" if part is None else size(".", "M")(part) for part in (measured, total))


def unless_negative(path: str) -> Value:
    """Return a function that formats the ID at ``path``, with ``-`` for a negative one."""
    return lambda record: "-" if number(record, path) < 0 else text(path)(record)


def prolog_time(record: _Element) -> str:
    """Format how long a history record's disks took to prepare, as in ``0h01m05s``."""
    minutes, seconds = divmod(elapsed(record, "PSTIME", "PETIME"), 60)
    return f"{minutes // 60}h{minutes % 60:02}m{seconds:02}s"
