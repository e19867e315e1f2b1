"""Commands and tables for disk sizes, disk snapshots and system snapshots."""

from oned.cli.declare import snapshots
from oned.cli.declare.parameters import Argument, Option, integer, megabytes
from oned.cli.declare.program import Column, Command, Member, On, Section
from oned.cli.declare.values import local_time, text

_DISK = Argument("diskid", convert=integer)
_DISK_SNAPSHOT = Member(snapshots.ID.name, "SNAPSHOTS[DISK_ID=$diskid]/SNAPSHOT[NAME=$word]/ID")
_SYSTEM_SNAPSHOT = Member(snapshots.ID.name, "TEMPLATE/SNAPSHOT[NAME=$word]/SNAPSHOT_ID")

OF_DISKS = Section(
    "VM DISK SNAPSHOTS",
    rows="SNAPSHOTS/SNAPSHOT",
    columns=snapshots.columns(
        Column("DISK", "", 4, lambda snapshot: snapshot.getparent().findtext("DISK_ID"))
    ),
    optional=True,
)
OF_SYSTEM = Section(
    "SNAPSHOTS",
    rows="TEMPLATE/SNAPSHOT",
    columns=(
        Column("ID", "", 4, text("SNAPSHOT_ID")),
        Column("TIME", "", 15, local_time("TIME")),
        Column("NAME", "", 43, text("NAME"), left=True),
        Column("HYPERVISOR_ID", "", 15, text("HYPERVISOR_ID"), left=True),
    ),
    optional=True,
)

COMMANDS = (
    Command(
        "disk-resize",
        "Grow a disk of a VM that is running, powered off or undeployed.\n\n"
        "SIZE is the new total, in MB or with a unit: 20g.\n"
        "Grow its partition and file system in the guest.",
        "Resizing disk",
        On.ONE,
        method="diskresize",
        parameters=(_DISK, Argument("size", convert=lambda size: str(megabytes(size)))),
    ),
    Command(
        "disk-saveas",
        "Copy a disk to a new image, in the datastore of the disk's image.",
        "Saving disk",
        On.ONE,
        method="disksaveas",
        parameters=(
            _DISK,
            Argument("img_name"),
            Option("-t", "--type", "type", "OS, CDROM or DATABLOCK (default: as the original)"),
            Option(
                "-s", "--snapshot", "id|name", "Copy this snapshot", default=-1, convert=integer
            ),
        ),
        prints="Image ID",
        member=_DISK_SNAPSHOT._replace(parameter="--snapshot"),
    ),
    Command(
        "disk-snapshot-create",
        "Take a snapshot of one disk of a VM that is running, powered off or suspended.",
        "disk snapshot created",
        On.ONE,
        method="disksnapshotcreate",
        schedules=True,
        parameters=(_DISK, Argument("name")),
    ),
    Command(
        "disk-snapshot-revert",
        "Revert a disk of a VM that is powered off. Its present content is lost.",
        "disk snapshot reverted",
        On.ONE,
        method="disksnapshotrevert",
        schedules=True,
        parameters=(_DISK, snapshots.ID),
        member=_DISK_SNAPSHOT,
    ),
    Command(
        "disk-snapshot-delete",
        "Delete a disk snapshot. The disk and its other snapshots keep their content.",
        "disk snapshot deleted",
        On.ONE,
        method="disksnapshotdelete",
        schedules=True,
        parameters=(_DISK, snapshots.ID),
        member=_DISK_SNAPSHOT,
    ),
    Command(
        "disk-snapshot-rename",
        "Rename a disk snapshot.",
        "disk snapshot renamed",
        On.ONE,
        method="disksnapshotrename",
        parameters=(_DISK, snapshots.ID, Argument("name")),
        member=_DISK_SNAPSHOT,
    ),
    Command(
        "snapshot-create",
        "Take a snapshot of the memory and the qcow2 disks of running VMs.",
        "snapshot created",
        method="snapshotcreate",
        schedules=True,
        parameters=(Argument("name", default=""),),
    ),
    Command(
        "snapshot-revert",
        "Revert a running VM to a system snapshot. Its present state is lost.",
        "snapshot reverted",
        On.ONE,
        method="snapshotrevert",
        schedules=True,
        parameters=(snapshots.ID,),
        member=_SYSTEM_SNAPSHOT,
    ),
    Command(
        "snapshot-delete",
        "Delete a system snapshot.",
        "snapshot deleted",
        On.ONE,
        method="snapshotdelete",
        schedules=True,
        parameters=(snapshots.ID,),
        member=_SYSTEM_SNAPSHOT,
    ),
)
