"""Converts a zone that an earlier release stored to the floor, level 8. Only this knows old forms.

A zone is closed until it has the floor's level and has finished the data migrations here. It
elects a leader and replicates, but refuses calls and runs none of the leader's loops. The leader
raises the level with one log entry, which also stores a progress row for each migration, and then
runs these in order. Each batch is a log entry, so the next leader resumes where the last one ended.

Nothing here does I/O: ``node.levels`` proposes the level, and ``controller.converter`` the batches.
A zone that is open imports only ``gate``.

gate        whether a zone is closed, and why
history     the levels below the floor, and the tables that came with each
seeds       the change that raises a zone to the floor
migrations  the data migrations, in their order. Their steps are in ``accounts``, ``lists``,
            ``runs`` and ``vms``
restores    lets a restore work on data that is not converted yet
"""
