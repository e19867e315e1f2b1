"""The building blocks of resources. Pure: no I/O, clock or randomness.

Each entry imports only those above it:

tables      log entries, SQL statements, zone levels, and the tables that hold no objects
access      permissions and ACL rules
pools       the base class of objects, and their XML bodies
accounts    users, groups and their quotas, which every call needs
zones       zones, and the servers registered in them
vm_states   the states of a VM, and what it holds in each
samples     monitoring samples, which stay outside the log
observed    what the leader sees of its hosts, also outside the log
calls       what a method works with: ``Call``, ``Draft``, parameters and failures
activation  whether an imported or restored zone may act on its hosts yet
audit       the records of who did what
common      the methods that resources share: info, update, rename, chown, lists, quotas
"""
