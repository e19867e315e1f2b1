"""Finds the standing problems of single objects. ``oned.fitness.problems`` declares them.

A standing problem is a condition that lasts until its cause is gone, such as a failed VM or a full
datastore. Begin with ``sources``.

- ``sources`` declares which rows to read for each type of object, and combines the results
- ``hardware`` checks hosts and datastores
- ``guests`` checks VMs, backup jobs, images and networks
- ``hooks`` checks the hooks' last executions
- ``affected`` defines the result, and its summary for the zone's list of problems

``oned.transactions.problem_index`` keeps the results current.
"""
