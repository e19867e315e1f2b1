"""The security groups of a VM's NICs."""

from oned.cli.declare.parameters import Argument, integer
from oned.cli.declare.program import Command, On, Section
from oned.cli.declare.security_rules import COLUMNS, column

_ARGUMENTS = (Argument("nicid", convert=integer), Argument("sgid", of="secgroup"))

COMMANDS = (
    Command(
        "sg-attach", "Add a security group to a NIC.", "Attach SG", On.ONE, "attachsg", _ARGUMENTS
    ),
    Command(
        "sg-detach",
        "Remove a security group from a NIC.",
        "Detach SG",
        On.ONE,
        "detachsg",
        _ARGUMENTS,
    ),
)

SECTIONS = (
    Section(
        "SECURITY",
        rows="NIC",
        columns=(
            *map(column, ("NIC_ID", "NETWORK", "SECURITY_GROUPS")),
            *(column(f"{it}_FILTER", f"FILTER_{it}_SPOOFING") for it in ("IP", "MAC")),
            column("RULES", "STATUS"),
        ),
        method="one.vm.firewall",
        when=lambda vm: vm.find("TEMPLATE/NIC") is not None,
        optional=True,
    ),
    Section(
        "SECURITY RULES",
        rows="TEMPLATE/SECURITY_GROUP_RULE",
        columns=(
            column("SG", "SECURITY_GROUP_ID"),
            column("SG_NAME", "SECURITY_GROUP_NAME"),
            *COLUMNS,
        ),
        optional=True,
    ),
)
