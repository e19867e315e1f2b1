"""Declares ``onetemplate``, which manages VM templates.

``commands`` adds ``instantiate``. ``user_inputs`` prompts for the values that a template needs.
"""

from oned.cli.declare import ownership, vm_options
from oned.cli.declare.parameters import Argument, Flag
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

RECURSIVE = Flag("-R", "--recursive", "Do the same to the images of its disks")
_WITH_OWN_IMAGES = Flag(
    "-R", "--recursive", "Also delete the unused images that were made for it; list the others"
)

PROGRAM = Program(
    noun="template",
    plural="VM templates",
    root="VMTEMPLATE",
    has_top=True,
    pool_parameters=ownership.POOL_PARAMETERS,
    info_parameters=(Flag("", "--extended", "Add what its disks inherit from their images"),),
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
        create(vm_options.TEMPLATE),
        Command(
            "clone",
            "Copy {one}.",
            "cloned",
            On.ONE,
            parameters=(Argument("name"), RECURSIVE),
            prints="ID",
        ),
        UPDATE,
        RENAME,
        DELETE._replace(parameters=(_WITH_OWN_IMAGES,)),
        ownership.CHGRP,
        ownership.CHOWN,
        ownership.CHMOD._replace(parameters=(*ownership.CHMOD.parameters, RECURSIVE)),
        *ownership.locks("Template"),
    ),
    lists=("TEMPLATE/DISK", "TEMPLATE/NIC"),
)
