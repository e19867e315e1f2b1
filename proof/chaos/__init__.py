"""Injects faults into real servers, checks their clients' histories, and compares their tables.

The servers are those of ``lab.zonelab``.

clients      XML-RPC clients that record their histories
nemesis      the faults, in an order drawn from a seed; ``fault`` is their base
impairments  those that leave the leader alive, and what the zone must do about them
watch        checks during each fault that the zone writes, or reports a problem
damage       corrupts the files of a database
judgement    the checks after the zone has healed
table        saves the results
"""
