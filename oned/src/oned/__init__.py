"""OpenNebula front-end daemon in Python, kept available by Raft."""

from oned import compat

__version__ = "0.6.0.dev0"

compat.install()
