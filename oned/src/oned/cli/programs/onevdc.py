"""Declares ``onevdc``, which manages virtual data centers (VDCs).

``tag`` is the XML name of a kind of member, such as HOST.
"""

from functools import partial
from math import inf

lazy from lxml.etree import _Element

from oned.cli.declare.parameters import Argument, Composed, template_text
from oned.cli.declare.program import (
    CREATE,
    DELETE,
    RENAME,
    UPDATE,
    Column,
    Command,
    Program,
    Section,
    id_list,
    identity,
    name,
)
from oned.cli.declare.values import Measure, count, text

_ALL = -10
_MEMBERS = {
    "CLUSTER": "cluster",
    "HOST": "host",
    "DATASTORE": "datastore",
    "VNET": "virtual network",
}
_NAME = Composed((Argument("name"),), lambda given: template_text(("NAME", given["name"])))


def _id(tag: str, member: _Element) -> str:
    """Return the member's ID, or "ALL" if it stands for all objects of its kind."""
    oid = member.findtext(f"{tag}_ID", "")
    return "ALL" if oid == str(_ALL) else oid


def _count(tag: str) -> Measure:
    """Return a formatter for the number of a VDC's members of one kind.

    It gives "ALL" if the VDC has that wildcard, which is more than any number.
    """

    def amount(vdc: _Element) -> float:
        ids = [_id(tag, member) for member in vdc.iterfind(f"{tag}S/{tag}")]
        return inf if "ALL" in ids else len(ids)

    return Measure(
        lambda vdc: "ALL" if amount(vdc) == inf else str(amount(vdc)), amount, words="ALL"
    )


def _commands(noun: str, called: str, *parameters: Argument) -> tuple[Command, Command]:
    """Declare the commands ``add<noun>`` and ``del<noun>``, which take ``parameters``.

    ``called`` names the added or removed object in their help, such as "a group".
    """
    return (
        Command(f"add{noun}", f"Add {called} to VDCs.", f"{noun} added", parameters=parameters),
        Command(
            f"del{noun}", f"Remove {called} from VDCs.", f"{noun} deleted", parameters=parameters
        ),
    )


def _member_commands(tag: str) -> tuple[Command, Command]:
    """Declare the commands that add and remove one kind of member."""
    noun = tag.lower()
    member = Argument(f"{noun}id", of=noun, words={"ALL": _ALL, "all": _ALL}, zone="zoneid")
    return _commands(noun, f"a {_MEMBERS[tag]}, or ALL,", Argument("zoneid", of="zone"), member)


PROGRAM = Program(
    noun="vdc",
    plural="VDCs",
    columns=(
        identity(5),
        name(30),
        Column("GROUPS", "Number of groups", 8, count("GROUPS/ID")),
        *(
            Column(f"{tag}S", f"Number of {_MEMBERS[tag]}s", width, _count(tag))
            for tag, width in (("CLUSTER", 8), ("HOST", 8), ("VNET", 8), ("DATASTORE", 10))
        ),
    ),
    sections=(
        Section("VDC {ID} INFORMATION", (("ID", text("ID")), ("NAME", text("NAME"))), 18),
        Section("VDC TEMPLATE", template="TEMPLATE"),
        id_list("GROUPS", "GROUPS/ID"),
        *(
            Section(
                f"{tag}S",
                rows=f"{tag}S/{tag}",
                columns=(
                    Column("ZONE", "", 7, text("ZONE_ID")),
                    Column(tag, "", 9, partial(_id, tag)),
                ),
                optional=True,
            )
            for tag in _MEMBERS
        ),
    ),
    commands=(
        CREATE._replace(parameters=(_NAME,)),
        DELETE,
        UPDATE,
        RENAME,
        *_commands("group", "a group", Argument("groupid", of="group")),
        *(command for tag in _MEMBERS for command in _member_commands(tag)),
    ),
    lists=("GROUPS/ID", *(f"{tag}S/{tag}" for tag in _MEMBERS)),
)
