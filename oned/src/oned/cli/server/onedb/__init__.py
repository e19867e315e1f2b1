"""``onedb``: each module here adds its commands to ``group.onedb``.

A module is imported only when one of its commands runs. ``commands.json`` lists them for that and
for ``--help``: run ``make generate`` after you add a command or change its summary.
"""

from oned.cli.command import run
from oned.cli.server.onedb.group import onedb

__all__ = ["main", "onedb"]


def main() -> None:
    """Run ``onedb``."""
    run(onedb, "onedb")
