"""Declares ``oneuser``, which manages user accounts.

``commands`` adds the commands about passwords, and ``tokens`` those about login tokens. A token may
be restricted to one of its user's groups, the effective group (EGID).
"""

import time

lazy from lxml.etree import _Element

from oned.cli.declare import quotas
from oned.cli.declare.parameters import Argument, Flag, Option
from oned.cli.declare.program import (
    DELETE,
    UPDATE,
    Column,
    Command,
    On,
    Program,
    Section,
    identity,
    name,
)
from oned.cli.declare.values import text, word

_NO_EGID = "-1"
_NEVER = -1
_GROUP = (Argument("groupid", of="group"),)


def _groups(user: _Element) -> str | None:
    """Return the user's group IDs, comma-separated, or None unless there are several."""
    groups = [group.text or "" for group in user.iterfind("GROUPS/ID")]
    return ",".join(groups) if len(groups) > 1 else None


def _group_of(token: _Element) -> tuple[str, str]:
    """Return two IDs: the token's effective group ("" if none), and its user's primary group."""
    user = token.getroottree().getroot()
    restricted = token.findtext("EGID") or _NO_EGID
    return ("" if restricted == _NO_EGID else restricted), user.findtext("GID") or ""


def _egid(token: _Element) -> str:
    """Return the ID of the token's effective group.

    For an unrestricted token, return the ID of the user's primary group after an asterisk: ``*1``.
    """
    restricted, own = _group_of(token)
    return restricted or f"*{own}"


def _egroup(token: _Element) -> str:
    """Return the name of the token's group, or else the user's primary group; "-" if unknown."""
    restricted, own = _group_of(token)
    for group in token.getroottree().getroot().iterfind("GROUP_POOL/GROUP"):
        if group.findtext("ID") == (restricted or own):
            return group.findtext("NAME") or "-"
    return "-"


def _expires(token: _Element) -> str:
    """Format the token's expiry: a local time, "forever" or "expired"."""
    seconds = int(token.findtext("EXPIRATION_TIME") or 0)
    if seconds == _NEVER:
        return "forever"
    if seconds <= time.time():
        return "expired"
    return time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(seconds))


PROGRAM = Program(
    noun="user",
    plural="users",
    columns=(
        identity(),
        name(10),
        Column(
            "ENABLED",
            "May log in",
            4,
            word("ENABLED", {"1": "yes"}, other="no"),
            left=True,
            alias="ENAB",
        ),
        Column("GROUP", "Primary group", 8, text("GNAME"), left=True, numeric="GID"),
        Column("AUTH", "Authentication driver", 8, text("AUTH_DRIVER"), left=True),
        *quotas.columns(cpu=10),
        Column("PASSWORD", "Hash of the password", 50, text("PASSWORD"), extra=True),
    ),
    sections=(
        Section(
            "USER {ID} INFORMATION",
            (
                ("ID", text("ID")),
                ("NAME", text("NAME")),
                ("GROUP", text("GNAME")),
                ("SECONDARY GROUPS", _groups),
                ("PASSWORD", text("PASSWORD")),
                ("AUTH_DRIVER", text("AUTH_DRIVER")),
                ("ENABLED", word("ENABLED", {"1": "Yes"}, other="No")),
            ),
            16,
        ),
        Section(
            "TOKENS",
            rows="LOGIN_TOKEN",
            columns=(
                Column("ID", "", 7, text("TOKEN")),
                Column("EGID", "", 5, _egid, left=True),
                Column("EGROUP", "", 10, _egroup, left=True),
                Column("EXPIRATION", "", 20, _expires, left=True),
            ),
            beside="group",
            beside_by=("ID", "GID | LOGIN_TOKEN/EGID"),
        ),
        Section("USER TEMPLATE", template="TEMPLATE"),
        *quotas.SECTIONS,
    ),
    commands=(
        DELETE,
        UPDATE,
        Command("chgrp", "Change the primary group of users.", "Group changed", parameters=_GROUP),
        Command(
            "move",
            "Change the primary group of users, and move their objects from the old group to it.",
            "moved",
            parameters=(
                *_GROUP,
                Option("", "--leave-to", "id|name", "Leave the objects to this user", "user", -1),
            ),
        ),
        Command(
            "handover",
            "Give all of a user's objects in this zone to another user, and optionally a group.",
            "objects handed over",
            On.ONE,
            parameters=(
                Argument("new_owner", of="user"),
                Argument("groupid", of="group", default=-1),
                Flag("", "--in-parts", "Transfer as many as one change holds; repeat for the rest"),
            ),
        ),
        Command("addgroup", "Add users to a group.", "group added", parameters=_GROUP),
        Command("delgroup", "Remove users from a group.", "group deleted", parameters=_GROUP),
        Command(
            "enable", "Enable users, so that they can log in again.", "enabled", parameters=(True,)
        ),
        Command(
            "disable",
            "Disable users, so that they cannot log in.",
            "disabled",
            method="enable",
            parameters=(False,),
        ),
        Command(
            "reset-second-factor",
            "Remove the second factors of users, also those of Sunstone.",
            "second factor reset",
            method="resetfactor",
        ),
        *quotas.commands("user"),
    ),
    own=-1,
    lists=("GROUPS/ID", "LOGIN_TOKEN", "QUOTAS"),
)
