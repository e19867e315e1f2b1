"""The building blocks of resources. Pure: no I/O, clock or randomness.

A *resource* is a kind of API object, such as images. Its objects are stored as XML bodies in a
table, its pool. A decision is one run of a method's handler: it reads through a ``Call``, and
writes to a ``Draft``.

Begin reading at ``calls.call`` and ``pools.objects``.

Each entry imports only those above it:

tables      log entries, SQL statements, zone levels, and the tables that hold no objects
access      permissions and ACL rules
pools       the base class of objects, and their XML bodies
accounts    users, groups and their quotas, which every call needs
zones       zones, and the servers registered in them
vm_states   the states of a VM, and the resources that it holds in each
power_actions  the descriptions of poweroff, terminate and the like, for users
samples     monitoring samples, which stay outside the log
simulated_space  the size of the disks of dummy hosts, and of dummy datastores
observed    the leader's latest data from hosts, also outside the log
calls       the context of a method: ``Call``, ``Draft``, parameters and failures
activation  whether an imported or restored zone may act on its hosts yet
audit       the records of who did what
common      the methods that resources share: info, update, rename, chown, lists, quotas

The others store the zone's own state:

federation  its role among the zones that share accounts
standby     its state as a read-only replica of another zone, or after a handover to one
takeover    a host's report that another zone has replaced this one
comparison  a restored zone's progress in comparing its database with its hosts
leaps       the periods in which its clock was behind
"""
