"""``onedb``: backs up, restores, imports, checks and edits a zone's database.

Each module here adds its commands to ``group.onedb``, and is imported only when one of them runs.
``commands.json`` lists them for that and for ``--help``: run ``make generate`` after you add a
command or change its summary. Some commands work on the database file, and others through the API
of the running zone (see ``live``).

A *location* is a path, or a ``file://`` or ``s3://`` URL. Begin with ``group``, and then
``backups``.
"""

from oned.cli.command import run
from oned.cli.server.onedb.group import onedb

__all__ = ["main", "onedb"]


def main() -> None:
    """Run ``onedb``."""
    run(onedb, "onedb")
