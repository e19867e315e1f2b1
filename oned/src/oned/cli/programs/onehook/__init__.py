"""Declares ``onehook``, which manages scripts that run on API calls or state changes.

``show``, ``log`` and the commands for scripts are in ``commands``.
"""

from oned.cli.declare import ownership
from oned.cli.declare.parameters import Argument, TemplateFile, integer
from oned.cli.declare.program import (
    DELETE,
    RENAME,
    UPDATE,
    Column,
    Command,
    On,
    Program,
    create,
    identity,
    name,
)
from oned.cli.declare.values import text

PROGRAM = Program(
    noun="hook",
    plural="hooks",
    has_top=True,
    pool_parameters=ownership.POOL_PARAMETERS,
    columns=(identity(), name(19), Column("TYPE", "api or state", 8, text("TYPE"), left=True)),
    commands=(
        create(TemplateFile()),
        DELETE,
        UPDATE,
        RENAME,
        *ownership.locks("Hook"),
        Command(
            "retry",
            "Run {one} again with the arguments of an execution.",
            "Retry executed",
            On.ONE,
            parameters=(Argument("execid", convert=integer),),
        ),
    ),
    lists=("HOOK_EXECUTION_RECORD",),
)
