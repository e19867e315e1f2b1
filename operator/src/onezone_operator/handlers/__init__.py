"""The operator's runtime: kopf handlers, leader election, the work queue and the reconcilers.

This is the only package that uses kopf. Events only trigger reconciliations, also called *passes*.

Begin with ``reconciler``, which reconciles one zone.

- ``application``, ``startup``, ``lease_holder``, ``wakeups``: start the process, elect the active
  replica and schedule the reconciliations.
- ``active_leader``, ``companions``, ``endpoint``: observations that need a call to the leader.
- ``polls``, ``reads``: find out whether an idle zone needs a reconciliation.
- ``memory``, ``refusals``: retry state between reconciliations.
- ``memos``: annotations that preserve statuses across a restore.
- ``fixtures``, ``tenants``, ``departures``: reconcile fixtures.
- ``metrics``, ``probes``: monitoring of the operator.
"""
