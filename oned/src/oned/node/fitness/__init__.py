"""Assesses how fit each server is to lead, and moves leadership by the rules of ``oned.fitness``.

Begin with ``watch``, which acts once a second. ``assessment`` runs the probes, and ``exchange``
carries reports between members.
"""
