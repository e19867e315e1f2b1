"""Declares ``oneimage``, which manages disk images.

Continue with ``commands``, which adds ``create`` and ``restore``. ``upload`` sends a local file,
with the help of the toolkit's ``retry`` and ``status_line``.
``backups`` has the sections about backup images.
"""

from pathlib import Path

lazy from lxml.etree import _Element

from oned.agent.protocol import disk_types
from oned.cli.declare import ownership, snapshots
from oned.cli.declare.parameters import (
    NAME,
    Argument,
    Flag,
    Given,
    Option,
    TemplateFile,
    attributes,
    megabytes,
    template_text,
)
from oned.cli.declare.program import (
    DELETE,
    DISABLE,
    ENABLE,
    RENAME,
    UPDATE,
    Column,
    Command,
    Member,
    On,
    Program,
    Section,
    amount,
    type_column,
)
from oned.cli.declare.values import figure, if_set, local_time, numbered, size, text
from oned.cli.programs.oneimage import backups
lazy from oned.model import work_phrases

_STATE = numbered("STATE", "init rdy used disa lock err clon dele used lock lock")
_TYPES = "OS, CDROM, DATABLOCK; KERNEL, RAMDISK, CONTEXT"
_DISK_TYPES = " or ".join(it.name for it in disk_types.declared())
_PERSISTENT = numbered("PERSISTENT", "No Yes")
DATASTORE = Option("-d", "--datastore", "id|name", "Its datastore", of="datastore", default=None)


def _absolute(path: str) -> str:
    """Return a file path as an absolute path, and a URL unchanged."""
    return path if "://" in path else str(Path(path).absolute())


def _doing(order: _Element) -> str:
    """Return in plain words what a host does for an image's open order."""
    return work_phrases.of_order(text("ACTION")(order))


_ATTRIBUTES: dict[str, Option | Flag] = {
    "NAME": NAME,
    "DESCRIPTION": Option("", "--description", "text", "What it is for"),
    "TYPE": Option("", "--type", "type", _TYPES, convert=str.upper),
    "PATH": Option(
        "", "--path", "path", "URL, or file here or on the storage host", convert=_absolute
    ),
    "ARCHIVE_MEMBER": Option("", "--member", "name", "The disk to take from an archive"),
    "SHA256": Option("", "--sha256", "checksum", "Of the file, before it is unpacked"),
    "SOURCE": Option("", "--source", "source", "A file to use in place, without a copy"),
    "SIZE": Option("", "--size", "size", "Of an empty image: 512, 2g", convert=megabytes),
    "FORMAT": Option("", "--format", "format", "raw or qcow2"),
    "FS": Option("", "--fs", "type", "File system of an empty image"),
    "PERSISTENT": Flag("", "--persistent", "Keep the changes that a VM makes", "YES"),
    "DEV_PREFIX": Option("", "--prefix", "prefix", "Bus in the guest: vd, sd or hd"),
    "TARGET": Option("", "--target", "target", "Device in the guest, such as vdb"),
    "DISK_TYPE": Option(
        "", "--disk_type", "type", f"That of its datastore: {_DISK_TYPES}", convert=str.upper
    ),
}


def _compose(given: Given) -> str:
    """Return the template text of the image that the options describe."""
    options = {attribute: option.name for attribute, option in _ATTRIBUTES.items()}
    return template_text(*attributes(given, **options).items())


TEMPLATE = TemplateFile(tuple(_ATTRIBUTES.values()), _compose)


def _snapshot(verb: str, description: str, doing: str) -> Command:
    """Declare the command ``snapshot-<verb>``, which acts on one snapshot of an image.

    ``doing`` is the verb in the message that ``--verbose`` prints, as in "deleting snapshot".
    """
    return Command(
        f"snapshot-{verb}",
        description,
        f"{doing} snapshot",
        On.ONE,
        method=f"snapshot{verb}",
        parameters=(snapshots.ID,),
        member=Member(snapshots.ID.name, "SNAPSHOTS/SNAPSHOT[NAME=$word]/ID"),
    )


PROGRAM = Program(
    noun="image",
    plural="images",
    has_top=True,
    pool_parameters=ownership.POOL_PARAMETERS,
    device=("DISK", "IMAGE"),
    filters=(Flag("", "--backup", "Only backups of VMs", "TYPE=BK"),),
    columns=(
        *ownership.COLUMNS,
        Column("DATASTORE", "Its datastore", 10, text("DATASTORE"), left=True),
        amount("SIZE", "Size", "SIZE", "M"),
        type_column("Type", "OS CD DB KL RD CX BK FS"),
        Column("PERSISTENT", "Whether changes are kept", 3, _PERSISTENT),
        Column("STAT", "State", 4, _STATE, left=True),
        Column("RVMS", "Number of VMs that use it", 4, figure("RUNNING_VMS")),
        Column("REGTIME", "When it was created", 15, local_time("REGTIME"), extra=True),
        Column("MODTIME", "When it was last changed", 15, local_time("MODTIME"), extra=True),
    ),
    sections=(
        Section(
            "IMAGE {ID} INFORMATION",
            (
                *ownership.FACTS,
                ownership.LOCK_FACT,
                ("DATASTORE", text("DATASTORE")),
                (
                    "TYPE",
                    numbered("TYPE", "OS CDROM DATABLOCK KERNEL RAMDISK CONTEXT BACKUP FILESYSTEM"),
                ),
                ("REGISTER TIME", local_time("REGTIME")),
                ("LAST MODIFIED", local_time("MODTIME")),
                ("PERSISTENT", _PERSISTENT),
                ("SOURCE", text("SOURCE")),
                ("PATH", if_set("PATH")),
                ("FORMAT", if_set("FORMAT")),
                ("SIZE", size("SIZE", "M")),
                ("STATE", _STATE),
                ("RUNNING_VMS", text("RUNNING_VMS")),
            ),
            15,
        ),
        Section(
            "OPEN ORDER",
            (
                ("DOING", _doing),
                ("ACTION", text("ACTION")),
                ("HOST", text("HOST")),
                ("SINCE", local_time("SINCE")),
                ("PROGRESS", if_set("OUTPUT")),
            ),
            15,
            method="one.image.orders",
            when=lambda image: _STATE(image) in ("lock", "dele"),
            each="ORDER",
        ),
        ownership.permissions(),
        Section(
            "IMAGE SNAPSHOTS", rows="SNAPSHOTS/SNAPSHOT", columns=snapshots.columns(), optional=True
        ),
        Section("IMAGE TEMPLATE", template="TEMPLATE"),
        *backups.SECTIONS,
        Section("VIRTUAL MACHINES", rows="VMS/ID", lists_vms=True, keeps_header=False),
    ),
    commands=(
        Command(
            "clone",
            "Copy an image.",
            "cloning",
            On.ONE,
            parameters=(Argument("name"), DATASTORE._replace(default=-1)),
            prints="ID",
        ),
        DELETE._replace(parameters=(Flag("", "--force", "Also while it is being copied"),)),
        UPDATE,
        RENAME,
        ENABLE,
        DISABLE,
        Command(
            "persistent",
            "Keep the changes that a VM makes to images. One VM can use each at a time.",
            "made persistent",
            parameters=(True,),
        ),
        Command(
            "nonpersistent",
            "Give each VM its own copy of images.",
            "made non persistent",
            method="persistent",
            parameters=(False,),
        ),
        Command(
            "chtype",
            f"Change the type of images: {_TYPES}.",
            "Type changed",
            parameters=(Argument("type"),),
        ),
        _snapshot("delete", "Delete a snapshot of an image that no VM uses.", "deleting"),
        _snapshot("revert", "Revert an image to a snapshot. Its content is lost.", "reverting"),
        _snapshot("flatten", "Revert an image, and delete all its snapshots.", "flattening"),
        *ownership.COMMANDS,
        *ownership.locks("Image"),
    ),
)
