"""Declares ``onesecgroup``, which manages security groups: firewall rules for VMs."""

from oned.cli.declare import ownership, security_rules
from oned.cli.declare.parameters import Argument, Flag, TemplateFile
from oned.cli.declare.program import (
    DELETE,
    RENAME,
    UPDATE,
    Column,
    Command,
    On,
    Program,
    Section,
    create,
)
from oned.cli.declare.values import count, joined

_STATES = {
    "UPDATED": "VMs with the current rules",
    "OUTDATED": "VMs whose host has yet to confirm them",
    "ERROR": "VMs whose host cannot load them",
}

PROGRAM = Program(
    noun="secgroup",
    plural="security groups",
    root="SECURITY_GROUP",
    pool_parameters=ownership.POOL_PARAMETERS,
    columns=(
        *ownership.COLUMNS,
        *(Column(state, about, 8, count(f"{state}_VMS/ID")) for state, about in _STATES.items()),
    ),
    sections=(
        Section("SECURITY GROUP {ID} INFORMATION", ownership.FACTS, 15),
        ownership.permissions(),
        Section("VIRTUAL MACHINES", tuple((it, joined(f"{it}_VMS/ID")) for it in _STATES), 15),
        Section("RULES", rows="TEMPLATE/RULE", columns=security_rules.COLUMNS),
        Section("TEMPLATE CONTENTS", template="TEMPLATE"),
    ),
    commands=(
        create(TemplateFile()),
        Command(
            "clone", "Copy {one}.", "cloned", On.ONE, parameters=(Argument("name"),), prints="ID"
        ),
        Command(
            "commit",
            "Send the rules to the hosts again. This is not needed after an update.",
            "committed",
            parameters=(Flag("-r", "--recover", "Leave VMs that are up to date as they are"),),
        ),
        DELETE,
        UPDATE,
        RENAME,
        *ownership.COMMANDS,
    ),
    lists=("TEMPLATE/RULE",),
)
