"""OpenNebula front-end daemon in Python, kept available by Raft."""

__version__ = "0.3.0.dev0"
