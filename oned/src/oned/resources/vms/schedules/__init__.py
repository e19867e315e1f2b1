"""Scheduled actions.

model       their rows, and how a VM shows them
recurrence  the times of a repeated action
reading     validates a SCHED_ACTION vector
editing     adds, changes and deletes them; ``oned.resources.vms.schedule_methods`` is the API
"""
