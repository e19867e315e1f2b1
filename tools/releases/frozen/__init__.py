"""Freezes the data of a release into tests/releases/frozen, and opens it again.

``freezing`` runs a release from git, and ``zones`` runs the servers of a frozen zone with any
release. ``answers`` records and compares what clients read. See docs/development/frozen-data.md.
"""
