"""OpenNebula front-end daemon in Python, kept available by Raft."""

from oned.alias_finder import AliasFinder
from oned.aliases import ALIASES

__version__ = "0.4.0.dev0"

AliasFinder(ALIASES).install()
