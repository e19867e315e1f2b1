"""The table of a security group's rules."""

from oned.cli.declare.program import Column
from oned.cli.declare.values import text


def column(title: str, path: str = "") -> Column:
    """Return a column, as wide as its content, for the element ``path`` (default: ``title``)."""
    return Column(title, "", len(title), text(path or title), left=True, adjusts=True)


COLUMNS = (
    column("TYPE", "RULE_TYPE"),
    *map(column, ("PROTOCOL", "ICMP_TYPE", "ICMPV6_TYPE")),
    column("VNET", "NETWORK_ID"),
    column("START", "IP"),
    *map(column, ("SIZE", "RANGE")),
)
