"""Finds the standing problems of single objects. ``oned.fitness.problems`` declares them.

- ``sources`` says which rows matter, and reads one object
- ``hardware`` and ``guests`` judge hosts and datastores, and what tenants own
- ``affected`` is the result, and its summary for the zone's list

``oned.transactions.problem_index`` keeps the results current.
"""
