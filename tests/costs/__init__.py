"""Counts what common operations cost, in units that the machine's speed and load do not change.

- ``budgets``: the committed limits, which ``make test`` enforces
- ``operations``: a write, a read, a VM's start and an idle host's minute
- ``idle_pass``: an idle zone's pass in the operator
- ``zone``: three shipped servers and their hosts, in one process
- ``stage``: runs their event loops in turns, on simulated time
- ``calls``: counts Python calls
"""
