"""Keeps the Python import paths of earlier releases working. The project itself uses none of them.

Begin with ``finder``, which explains the two tables of aliases.

moved_modules   generated from git's renames by ``make generate``
moved_names     names, members and keywords that moved or were renamed; written by hand
retired         released names that have no successor
members         the same for members of classes
addresses       the same for the floating IP
storage         the same for storage backends
accounting      the same for the repair of accounting records
federation      the same for the list of tables that federated zones do not share
hosts           the same for asking a host before its first use
restored_guests the same for the protection of unknown guests after a restore
zombies         the loop that called ``restored_guests``
finder          the import hook that serves both tables

Code that reads what an earlier release stored is in a ``compat`` module or folder of the package
that needs it, because that package's logic calls it.
"""

from oned.compat.finder import AliasFinder
from oned.compat.moved_modules import MODULES
from oned.compat.moved_names import NAMES

ALIASES = MODULES | NAMES


def install() -> None:
    """Install the import hook that resolves the old paths in this process."""
    AliasFinder(ALIASES).install()
