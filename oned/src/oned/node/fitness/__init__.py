"""Assesses how fit each server is to lead, and moves leadership by the rules of ``oned.fitness``.

A *probe* checks one aspect of a server, and returns *findings*. An *impairment* is a finding that
makes the server less fit to lead; a *problem* is only reported.

Begin with ``watch``, which acts once a second. ``assessment`` runs the probes, and ``exchange``
carries reports between members.
"""
