"""Code that the operations ``migrate`` and ``live_migrate`` share.

A migrating VM has two placements, or reservations: its home and a target. The handover makes the
target the home, and the former home the source. Begin with ``move``.

move    the base class, with the reservation, the handover and the clean-up
checks  refuses migrations that cannot succeed
orders  builds the work for both hosts
tables  the rows by which the scheduler finds marked and migrating VMs
"""
