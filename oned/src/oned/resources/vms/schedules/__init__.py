"""Scheduled actions.

model       their rows, and how a VM shows them
recurrence  the times of a repeated action
reading     validates a SCHED_ACTION vector
power       when a late start or stop is no longer wanted
editing     adds, changes and deletes them; ``vms.methods.schedule_methods`` is the API
"""
