"""Declares ``onevmgroup``, which manages VM groups: rules that place VMs together or apart."""

lazy from lxml.etree import _Element

from oned.cli.declare import ownership
from oned.cli.declare.parameters import Argument, TemplateFile, integer
from oned.cli.declare.program import (
    DELETE,
    RENAME,
    UPDATE,
    Column,
    Command,
    Edit,
    On,
    Program,
    Section,
    create,
    identity,
)
from oned.cli.declare.values import joined, numerical, text


def _vms(group: _Element) -> str:
    """Return the number of VMs in all roles of the group."""
    return str(
        sum(len(ids.text.split(",")) for ids in group.iterfind("ROLES/ROLE/VMS") if ids.text)
    )


_ROLE_COLUMNS = [
    Column(tag, "", len(tag), text(tag, missing="-"), left=True, adjusts=True)
    for tag in ("NAME", "POLICY", "HOST_AFFINED", "HOST_ANTI_AFFINED", "VMS")
]

PROGRAM = Program(
    noun="vmgroup",
    plural="VM groups",
    root="VM_GROUP",
    pool_parameters=ownership.POOL_PARAMETERS,
    columns=(
        *ownership.COLUMNS,
        Column("VMS", "Number of VMs", 4, numerical(_vms)),
        Column("ROLES", "Names of its roles", 36, joined("ROLES/ROLE/NAME"), left=True),
    ),
    sections=(
        Section("VM GROUP {ID} INFORMATION", (*ownership.FACTS, ownership.LOCK_FACT), 15),
        ownership.permissions(),
        Section("ROLES", rows="ROLES/ROLE", columns=(identity(), *_ROLE_COLUMNS)),
        Section("TEMPLATE CONTENTS", template="TEMPLATE"),
    ),
    commands=(
        create(TemplateFile()),
        DELETE,
        UPDATE,
        RENAME,
        Command(
            "role-add",
            "Add a role to {one}, from a file or a pipe.",
            "role added",
            On.ONE,
            "roleadd",
            (TemplateFile(),),
        ),
        Command(
            "role-delete",
            "Delete a role that has no VMs.",
            "role deleted",
            On.ONE,
            "roledelete",
            (Argument("roleid", convert=integer),),
        ),
        Edit(
            "role-update",
            "Change a role of {one}.",
            ("ROLES/ROLE[ID='{}']",),
            method="one.vmgroup.roleupdate",
            shows_vectors=True,
            part="roleid",
        ),
        *ownership.COMMANDS,
        *ownership.locks("VM Group"),
    ),
    lists=("ROLES/ROLE",),
)
