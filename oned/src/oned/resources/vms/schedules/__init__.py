"""Scheduled actions: API calls that run on a VM at a set time, once or as a repeated series.

``vms.methods.due_actions`` runs them. Begin with ``model``.

model       their rows, and how a VM shows them
recurrence  the times of a repeated action
reading     validates a SCHED_ACTION vector
power       when a late start or stop is no longer wanted
timing      which time counts after the clocks have jumped
repair      reschedules actions after a wrong clock
editing     adds, changes and deletes them; ``vms.methods.schedule_methods`` is the API
"""
