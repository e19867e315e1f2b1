"""Declares ``onedatastore``, which manages the storage for images and VM disks."""

from dataclasses import replace

lazy from lxml.etree import _Element

from oned.agent.protocol import disk_types
from oned.cli.declare import ownership
from oned.cli.declare.parameters import TemplateFile
from oned.cli.declare.program import (
    CLUSTER,
    DELETE,
    DISABLE,
    ENABLE,
    RENAME,
    UPDATE,
    Column,
    Program,
    Section,
    create,
    id_list,
    identity,
    name,
    type_column,
)
from oned.cli.declare.values import (
    FREE_SHARE,
    Measure,
    count,
    figure,
    joined,
    numbered,
    size,
    text,
    word,
)

_TYPE = numbered("TYPE", "IMAGE SYSTEM FILE BACKUP")
_DISK_TYPES = {"1": "CD_ROM", "2": "BLOCK"} | {
    str(it.number): it.name for it in disk_types.declared()
}


def _if_shared(measure: Measure) -> Measure:
    """Wrap a formatter to give ``-`` for an unshared system datastore, whose size varies by
    host.
    """

    def varies(datastore: _Element) -> bool:
        is_local = (datastore.findtext("TEMPLATE/SHARED") or "").upper() == "NO"
        return is_local and _TYPE(datastore) == "SYSTEM"

    return replace(
        measure,
        show=lambda datastore: "-" if varies(datastore) else measure(datastore),
        amount=lambda datastore: None if varies(datastore) else measure.amount(datastore),
    )


def _capacity(kind: str) -> Measure:
    """Return a formatter for a datastore's TOTAL, FREE or USED space."""
    return _if_shared(size(f"{kind}_MB", "M"))


def _limit(datastore: _Element) -> str:
    """Format the datastore's LIMIT_MB, or return ``-`` if it has none."""
    path = "TEMPLATE/LIMIT_MB"
    return size(path, "M")(datastore) if datastore.findtext(path) else "-"


PROGRAM = Program(
    noun="datastore",
    plural="datastores",
    columns=(
        identity(),
        ownership.USER._replace(extra=True),
        ownership.GROUP._replace(extra=True),
        name(10),
        Column("SIZE", "Capacity", 6, _capacity("TOTAL"), unitless=_if_shared(figure("TOTAL_MB"))),
        Column("AVAIL", "Free space, in percent", 3, _if_shared(FREE_SHARE), left=True),
        Column("CLUSTERS", "Its clusters", 8, joined("CLUSTERS/ID", missing="-"), left=True),
        Column("IMAGES", "Number of images", 6, count("IMAGES/ID")),
        type_column("What it holds", "img sys fil bck"),
        Column("DS", "Datastore driver", 7, text("DS_MAD"), left=True),
        Column("TM", "Transfer driver", 7, text("TM_MAD"), left=True),
        Column("STAT", "State", 4, numbered("STATE", "on off"), left=True),
    ),
    sections=(
        Section(
            "DATASTORE {ID} INFORMATION",
            (
                *ownership.FACTS,
                ("CLUSTERS", joined("CLUSTERS/ID", missing="-")),
                ("TYPE", _TYPE),
                ("DS_MAD", text("DS_MAD")),
                ("TM_MAD", text("TM_MAD")),
                ("BASE PATH", text("BASE_PATH")),
                ("DISK_TYPE", word("DISK_TYPE", _DISK_TYPES)),
                ("STATE", numbered("STATE", "READY DISABLED")),
            ),
            15,
        ),
        Section(
            "DATASTORE CAPACITY",
            (
                *((f"{kind}:", _capacity(kind)) for kind in ("TOTAL", "FREE", "USED")),
                ("LIMIT:", _limit),
            ),
            15,
        ),
        ownership.permissions(),
        Section("DATASTORE TEMPLATE", template="TEMPLATE"),
        id_list("IMAGES", "IMAGES/ID"),
    ),
    commands=(
        create(TemplateFile(), CLUSTER),
        DELETE,
        UPDATE,
        RENAME,
        ENABLE,
        DISABLE,
        *ownership.COMMANDS,
    ),
)
