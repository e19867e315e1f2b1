"""Writes small databases as OpenNebula would, without any of our own models."""

from lab.opennebula.database import Database

__all__ = ["Database"]
