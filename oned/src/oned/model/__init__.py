"""The building blocks of resources. Pure: no I/O, clock or randomness.

Each package uses only those listed below it:

common    the methods that resources share: info, update, rename, chown, lists, quotas
calls     what a method works with: ``Call``, ``Draft``, parameters and failures
accounts  users, groups and their quotas, which every call needs
pools     the base class of objects, and their XML bodies
access    permissions and ACL rules
tables    log entries, SQL statements, and the tables that hold no objects
"""
