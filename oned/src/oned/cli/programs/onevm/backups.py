"""Commands that back a VM up and restore it."""

from oned.cli.declare.parameters import Argument, Flag, Option, integer, template_text
from oned.cli.declare.program import Command, On, Section
from oned.cli.declare.values import joined

INCREMENT = Option(
    "", "--increment", "id", "Restore this increment, not the last", default=-1, convert=integer
)
DISK_ID = Option("", "--disk-id", "id", "Restore only this disk", default=-1, convert=integer)

SECTIONS = (
    Section(
        "BACKUP CONFIGURATION",
        rows="BACKUPS/BACKUP_CONFIG/*",
        template="BACKUPS/BACKUP_CONFIG",
        optional=True,
    ),
    Section(
        "VM BACKUPS",
        (("IMAGE IDS", joined("BACKUPS/BACKUP_IDS/ID")),),
        rows="BACKUPS/BACKUP_IDS/ID",
        optional=True,
    ),
)


def _mode(word: str) -> str:
    """Return the BACKUP_CONFIG text for the mode FULL or INCREMENT, or raise ``ValueError``."""
    if word.upper() not in ("FULL", "INCREMENT"):
        raise ValueError(f"Invalid backup mode: {word}. Valid backup modes are: FULL,INCREMENT")
    return template_text(("BACKUP_CONFIG", {"MODE": word.upper()}))


COMMANDS = (
    Command(
        "backup",
        "Back up a VM that is running or powered off.\n\n"
        "An increment goes to the datastore of the last one, unless another is given.",
        "Backup",
        On.ONE,
        parameters=(
            Option("-d", "--datastore", "id|name", "A backup datastore", "datastore", default=-1),
            Flag("", "--reset", "Make a full backup, which begins a new chain of increments"),
        ),
        schedules=True,
    ),
    Command("backup-cancel", "Cancel a VM's backup.", "Canceling backup", On.ONE, "backupcancel"),
    Command(
        "backupmode",
        "Choose between FULL and INCREMENT backups.",
        "Updating backup mode",
        On.ONE,
        "updateconf",
        (Argument("mode", convert=_mode), 1),
    ),
    Command(
        "restore",
        "Restore the disks of a powered-off VM from a backup.",
        "Restoring VM from backup",
        On.ONE,
        parameters=(Argument("imageid", of="image"), INCREMENT, DISK_ID),
    ),
)
