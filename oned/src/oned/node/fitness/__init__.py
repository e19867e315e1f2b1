"""Runs ``oned.fitness`` in a node.

``assessment`` runs the probes, ``exchange`` carries reports between members, and ``watch`` acts on
both once a second.
"""
