"""Declares ``onevntemplate``, which manages templates of virtual networks.

``instantiate`` is in ``commands``.
"""

from oned.cli.declare import ownership
from oned.cli.declare.parameters import Argument, TemplateFile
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
from oned.cli.declare.values import local_time

PROGRAM = Program(
    noun="vntemplate",
    plural="virtual network templates",
    has_top=True,
    pool_parameters=ownership.POOL_PARAMETERS,
    columns=(
        *ownership.COLUMNS,
        Column("REGTIME", "When it was created", 15, local_time("REGTIME")),
    ),
    sections=(
        Section(
            "TEMPLATE {ID} INFORMATION",
            (*ownership.FACTS, ownership.LOCK_FACT, ("REGISTER TIME", local_time("REGTIME"))),
            15,
        ),
        ownership.permissions(),
        Section("TEMPLATE CONTENTS", template="TEMPLATE"),
    ),
    commands=(
        create(TemplateFile()),
        Command(
            "clone",
            "Copy {one}.",
            "cloned",
            On.ONE,
            parameters=(Argument("name"),),
            prints="ID",
        ),
        DELETE,
        UPDATE,
        RENAME,
        *ownership.COMMANDS,
        *ownership.locks("VN Template"),
    ),
    lists=("TEMPLATE/AR",),
)
