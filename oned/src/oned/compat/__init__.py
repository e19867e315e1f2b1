"""Keeps the Python import paths of earlier releases working. The project itself uses none of them.

moved_modules   generated from git's renames by ``make generate``
moved_names     names, members and keywords that moved or were renamed; written by hand
retired         released names that have no successor
members         the same for members of classes
addresses       the same for the floating IP
storage         the same for storage backends
finder          the import hook that serves both tables

Code that reads what an earlier release stored is in a ``compat`` module or folder of the package
that needs it, because it takes part in that package's decisions.
"""

from oned.compat.finder import AliasFinder
from oned.compat.moved_modules import MODULES
from oned.compat.moved_names import NAMES

ALIASES = MODULES | NAMES


def install() -> None:
    """Serve the old paths in this process."""
    AliasFinder(ALIASES).install()
