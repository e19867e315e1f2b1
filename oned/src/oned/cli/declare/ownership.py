"""Columns, sections and commands of every resource that has an owner."""

from oned.cli.declare.parameters import Argument, Choice, Flag, permission_bits
from oned.cli.declare.program import Column, Command, Section, by_text, identity, name
from oned.cli.declare.values import Value, text, word

USER = Column(
    "USER", "Owner", 8, text("UNAME"), left=True, numeric="UID", on_server=by_text("UNAME")
)
GROUP = Column(
    "GROUP", "Group", 8, text("GNAME"), left=True, numeric="GID", on_server=by_text("GNAME")
)
COLUMNS = (identity(), USER, GROUP, name())

FACTS = (
    ("ID", text("ID")),
    ("NAME", text("NAME")),
    ("USER", text("UNAME")),
    ("GROUP", text("GNAME")),
)
LOCK_FACT = (
    "LOCK",
    word("LOCK/LOCKED", {"1": "Use", "2": "Manage", "3": "Admin", "4": "All"}, other="None"),
)

_FILTERS = {"a": -2, "all": -2, "m": -3, "mine": -3, "g": -1, "group": -1, "G": -4}
POOL_PARAMETERS = (Argument("filterflag", of="user", default=-2, words=_FILTERS), -1, -1)
"""The ownership filter, and the ID range, which is unlimited."""

CHGRP = Command(
    "chgrp",
    "Change the group of {plural}.",
    "Group changed",
    method="chown",
    parameters=(-1, Argument("groupid", of="group")),
)
CHOWN = Command(
    "chown",
    "Change the owner of {plural}, and optionally the group.",
    "Owner/Group changed",
    parameters=(Argument("userid", of="user"), Argument("groupid", of="group", default=-1)),
)
CHMOD = Command(
    "chmod",
    "Change the permissions of {plural}.\n\n"
    "One digit each for owner, group and others: use 4, manage 2, admin 1.",
    "Permissions changed",
    parameters=(Argument("octet", convert=permission_bits),),
)
COMMANDS = (CHGRP, CHOWN, CHMOD)

_LOCK_LEVELS = (
    Flag("", "--use", "Block use, manage and admin actions (default)", 1),
    Flag("", "--manage", "Block manage and admin actions", 2),
    Flag("", "--admin", "Block admin actions", 3),
    Flag("", "--all", "Block all actions", 4),
)


def locks(called: str) -> tuple[Command, ...]:
    """Return the declarations of the ``lock`` and ``unlock`` commands.

    ``called`` names the kind of object in the success message, as in "Image locked".
    """
    level = Choice(_LOCK_LEVELS, default=1)
    return (
        Command("lock", "Block actions on {plural}.", f"{called} locked", parameters=(level,)),
        Command("unlock", "Remove the lock from {plural}.", f"{called} unlocked"),
    )


def permissions(width: int = 15) -> Section:
    """Return the PERMISSIONS section, which has three lines such as ``OWNER : um-``."""
    facts = tuple((who, _rights(who)) for who in ("OWNER", "GROUP", "OTHER"))
    return Section("PERMISSIONS", facts, width)


def _rights(who: str) -> Value:
    """Return a function that formats the permissions of OWNER, GROUP or OTHER, as in ``um-``."""
    return lambda element: "".join(
        right.lower() if element.findtext(f"PERMISSIONS/{who}_{right}") == "1" else "-"
        for right in "UMA"
    )
