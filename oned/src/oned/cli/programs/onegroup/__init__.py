"""Declares ``onegroup``, which manages groups of users. ``create`` is in ``commands``."""

lazy from lxml.etree import _Element

from oned.cli.declare import quotas
from oned.cli.declare.parameters import Argument
from oned.cli.declare.program import (
    DELETE,
    UPDATE,
    Column,
    Command,
    Edit,
    Program,
    Section,
    identity,
    name,
)
from oned.cli.declare.values import count, text


def _administers(member: _Element) -> str:
    """Return "*" if the user in this ID element is an administrator of the group, else ""."""
    group = member.getroottree().getroot()
    return "*" if member.text in {admin.text for admin in group.iterfind("ADMINS/ID")} else ""


PROGRAM = Program(
    noun="group",
    plural="groups",
    columns=(
        identity(),
        name(),
        Column("USERS", "Number of its users", 5, count("USERS/ID")),
        *quotas.columns(cpu=11),
    ),
    sections=(
        Section("GROUP {ID} INFORMATION", (("ID", text("ID")), ("NAME", text("NAME"))), 15),
        Section("GROUP TEMPLATE", template="TEMPLATE"),
        Section(
            "",
            rows="USERS/ID",
            columns=(
                Column("USER ID", "", 7, text(".")),
                Column("ADMIN", "", 5, _administers, left=True),
            ),
        ),
        *quotas.SECTIONS,
        Section(
            "VLAN RULES",
            rows="VLAN_RULES/RULE",
            columns=(
                Column("VLAN_ID", "", 15, text("ID"), left=True),
                Column("SCOPE", "", 15, text("SCOPE"), left=True),
                Column("VNTEMPLATE", "", 15, text("VNTEMPLATE", missing="-"), left=True),
            ),
        ),
    ),
    commands=(
        DELETE,
        UPDATE,
        Command(
            "addadmin",
            "Make a member an administrator of groups.",
            "admin added",
            parameters=(Argument("userid", of="user"),),
        ),
        Command(
            "deladmin",
            "Remove a user from the administrators of groups.",
            "admin deleted",
            parameters=(Argument("userid", of="user"),),
        ),
        *quotas.commands("group"),
        Edit("vlan", "Set which VLANs networks of {one} may use.", ("VLAN_RULES",)),
    ),
    own=-1,
    lists=("VLAN_RULES/RULE", "QUOTAS"),
)
