"""Declares ``onemarket``, which manages marketplaces: catalogues of images and VM templates."""

from oned.cli.declare import ownership
from oned.cli.declare.parameters import TemplateFile
from oned.cli.declare.program import (
    DELETE,
    DISABLE,
    ENABLE,
    RENAME,
    UPDATE,
    Column,
    Program,
    Section,
    amount,
    create,
    id_list,
    identity,
    name,
)
from oned.cli.declare.values import FREE_SHARE, count, figure, numbered, size, text

PROGRAM = Program(
    noun="market",
    plural="marketplaces",
    root="MARKETPLACE",
    columns=(
        identity(),
        ownership.USER._replace(extra=True),
        ownership.GROUP._replace(extra=True),
        name(),
        amount("SIZE", "Capacity", "TOTAL_MB", "M")._replace(size=10),
        Column("AVAIL", "Free space, in percent", 10, FREE_SHARE, left=True),
        Column("APPS", "Number of apps", 6, count("MARKETPLACEAPPS/ID")),
        Column("MAD", "Driver", 7, text("MARKET_MAD"), left=True),
        Column("ZONE", "Its zone", 4, figure("ZONE_ID")),
        Column("STAT", "State", 4, numbered("STATE", "on off"), left=True),
    ),
    sections=(
        Section(
            "MARKETPLACE {ID} INFORMATION",
            (
                *ownership.FACTS,
                ("STATE", numbered("STATE", "ENABLED DISABLED")),
                ("MARKET_MAD", text("MARKET_MAD")),
            ),
            15,
        ),
        Section(
            "MARKETPLACE CAPACITY",
            tuple((f"{kind}:", size(f"{kind}_MB", "M")) for kind in ("TOTAL", "FREE", "USED")),
            15,
        ),
        ownership.permissions(),
        Section("MARKETPLACE TEMPLATE", template="TEMPLATE"),
        id_list("MARKETAPPS", "MARKETPLACEAPPS/ID"),
    ),
    commands=(
        create(TemplateFile()),
        DELETE,
        UPDATE,
        RENAME,
        ENABLE,
        DISABLE,
        *ownership.COMMANDS,
    ),
)
