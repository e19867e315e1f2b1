"""``onevm save``, and the commands that list snapshots."""

import click

from oned.cli.command import ResourceCommand, argument
from oned.cli.programs.onevm import snapshots
from oned.cli.terminal import echo
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError, Resource
from oned.cli.toolkit.tables import Table
lazy from oned.cli.programs.onevm import saving
lazy from oned.cli.toolkit.session import Session


@click.command("save", ResourceCommand)
@argument("vmid")
@argument("name")
@click.option("--persistent", is_flag=True, help="Make the new images persistent")
@click.option("--wait", is_flag=True, expose_value=False, help="No effect: it always waits")
@connected
def save(session: Session, vmid: str, name: str, *, persistent: bool) -> None:
    """Create a template from a VM that is powered off, with copies of its disks.

    The command waits until the disks are copied.
    """
    oid = session.identify(Resource("vm"), vmid)
    echo(f"Template ID: {saving.save(session, oid, name, persistent=persistent)}")


@click.command("snapshot-list", ResourceCommand)
@argument("vmid")
@connected
def list_system(session: Session, vmid: str) -> None:
    """List the system snapshots of a VM."""
    vm = session.document("one.vm.info", session.identify(Resource("vm"), vmid))
    echo(Table(snapshots.OF_SYSTEM.columns).render(vm.findall("TEMPLATE/SNAPSHOT")))


@click.command("disk-snapshot-list", ResourceCommand)
@argument("vmid")
@argument("diskid")
@connected
def list_of_disk(session: Session, vmid: str, diskid: str) -> None:
    """List the snapshots of a disk. An arrow marks the one that it is based on."""
    vm = session.document("one.vm.info", session.identify(Resource("vm"), vmid))
    if all(it.text != diskid for it in vm.iterfind("TEMPLATE/DISK/DISK_ID")):
        raise CommandError("VM disk does not exist")
    rows = vm.findall(f"SNAPSHOTS[DISK_ID='{diskid}']/SNAPSHOT")
    echo(Table(snapshots.OF_DISKS.columns).render(rows))


CLICK_COMMANDS = (save, list_system, list_of_disk)
