"""Declares ``oneacl``, which manages access control rules. ``create`` is in ``commands``."""

lazy from lxml.etree import _Element

from oned.cli.declare.program import Column, Command, Program, identity
from oned.cli.declare.values import Value, text

TYPES = {
    "VM": "V",
    "HOST": "H",
    "NET": "N",
    "IMAGE": "I",
    "USER": "U",
    "TEMPLATE": "T",
    "GROUP": "G",
    "DATASTORE": "D",
    "CLUSTER": "C",
    "DOCUMENT": "O",
    "ZONE": "Z",
    "SECGROUP": "S",
    "VDC": "v",
    "VROUTER": "R",
    "MARKETPLACE": "M",
    "MARKETPLACEAPP": "A",
    "VMGROUP": "P",
    "VNTEMPLATE": "t",
    "BACKUPJOB": "B",
}
"""Types of resources that a rule may be for, and their letters."""

RIGHTS = {"USE": "u", "MANAGE": "m", "ADMIN": "a", "CREATE": "c"}


def _words(rule: _Element) -> list[str]:
    """Split the rule's text into user, resource, rights and zone, with "" for a missing part."""
    return [*(rule.findtext("STRING") or "").split(), "", "", "", ""][:4]


def _mask(number: int, letters: dict[str, str]) -> Value:
    """Return a function that formats a rule's resource types or rights as a mask, like ``um--``.

    ``number`` is the position of that part in the rule's text: 1 for types, 2 for rights.
    ``letters`` maps each possible name to its letter.
    """

    def value(rule: _Element) -> str:
        """Return a letter for each resource type or right in the rule, and ``-`` for the rest."""
        names = _words(rule)[number].partition("/")[0].split("+")
        return "".join(letter if name in names else "-" for name, letter in letters.items())

    return value


_COLUMNS = (
    identity(),
    Column("USER", "Whom the rule is for", 8, lambda rule: _words(rule)[0]),
    Column(f"RES_{''.join(TYPES.values())}", "Types of resources", 23, _mask(1, TYPES)),
    Column("RID", "Resource", 5, lambda rule: _words(rule)[1].partition("/")[2]),
    Column("OPE_UMAC", "Rights", 8, _mask(2, RIGHTS)),
    Column("ZONE", "Zone", 5, lambda rule: _words(rule)[3]),
    Column("STRING", "The rule as text", 5, text("STRING"), left=True, adjusts=True, extra=True),
)

PROGRAM = Program(
    noun="acl",
    plural="access rules",
    columns=tuple(column._replace(symbolic=True) for column in _COLUMNS),
    commands=(Command("delete", "Delete {plural}.", "deleted", method="delrule"),),
    pool="one.acl.info",
)
