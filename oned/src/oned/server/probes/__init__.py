"""Implements the probes with which each server checks its machine, its files and the zone.

A probe does its slow work in ``run``. Once a second, ``facts`` returns the measurements to send to
the same probe on the peers, and ``judge`` gets theirs and returns a finding for each current
problem. ``oned.fitness`` defines that interface, and declares the problems.

Begin with ``catalogue``, which creates most probes. ``repeated`` is a base class, and ``files`` has
helpers for reading files. Every other module has the probes of one subject.
"""
