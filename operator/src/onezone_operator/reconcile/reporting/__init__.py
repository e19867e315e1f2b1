"""Builds what users see of a zone: its status, conditions and Events."""
