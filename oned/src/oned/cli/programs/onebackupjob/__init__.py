"""Declares ``onebackupjob``, which manages jobs that back up sets of VMs.

``create`` and ``sched-update`` are in ``commands``.
"""

lazy from lxml.etree import _Element

from oned.cli.declare import ownership
from oned.cli.declare.parameters import Argument, integer
from oned.cli.declare.program import (
    DELETE,
    RENAME,
    UPDATE,
    Column,
    Command,
    Program,
    Section,
    identity,
    name,
)
from oned.cli.declare.values import figure, joined, local_time, number, text
from oned.cli.programs.onevm import schedules

_STATUS = {"UPDATED": "UPDATED", "OUTDATED": "OUTDATED", "ONGOING": "BACKING_UP", "ERROR": "ERROR"}


def _duration(job: _Element) -> str:
    """Format how long the job's last backup took, as in ``0d 01h05m09s``."""
    minutes, seconds = divmod(number(job, "LAST_BACKUP_DURATION"), 60)
    return f"{minutes // 1440}d {minutes // 60 % 24:02}h{minutes % 60:02}m{seconds:02}s"


PROGRAM = Program(
    noun="backupjob",
    plural="backup jobs",
    pool_parameters=ownership.POOL_PARAMETERS,
    columns=(
        *(identity(), ownership.USER, ownership.GROUP),
        Column("PRIO", "Priority", 4, figure("PRIORITY"), left=True),
        name(),
        Column("LAST", "When it last began", 15, local_time("LAST_BACKUP_TIME")),
        Column("VMS", "IDs of its VMs", 15, text("TEMPLATE/BACKUP_VMS")),
    ),
    sections=(
        Section("BACKUP JOB {ID} INFORMATION", (*ownership.FACTS, ownership.LOCK_FACT), 15),
        ownership.permissions(),
        Section(
            "LAST BACKUP JOB EXECUTION INFORMATION",
            (("TIME", local_time("LAST_BACKUP_TIME")), ("DURATION", _duration)),
            15,
        ),
        Section(
            "VIRTUAL MACHINE BACKUP STATUS",
            tuple((label, joined(f"{tag}_VMS/ID")) for label, tag in _STATUS.items()),
            15,
        ),
        schedules.SECTION,
        Section("TEMPLATE CONTENTS", template="TEMPLATE", hidden=("SCHED_ACTION",)),
    ),
    commands=(
        DELETE,
        UPDATE,
        RENAME,
        Command("backup", "Back up the VMs of {plural}.", "Starting Backups", schedules=True),
        Command(
            "cancel", "Cancel the waiting and running backups of {plural}.", "Backups canceled"
        ),
        Command("retry", "Repeat the failed backups of {plural}.", "Retrying backups"),
        Command(
            "priority",
            "Change the priority of {plural}, from 0 to 99. From 50 on, this needs ADMIN.",
            "Priority changed",
            parameters=(Argument("priority", convert=integer),),
        ),
        schedules.DELETE,
        *ownership.COMMANDS,
        *ownership.locks("Backup Job"),
    ),
    lists=(schedules.PATH, *(f"{tag}_VMS/ID" for tag in _STATUS.values())),
)
