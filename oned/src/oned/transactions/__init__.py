"""Runs decisions for the API and the controller: read, decide, propose, and retry on conflict.

What a decision does is defined in ``oned.resources``. This package decides when it runs.

changes           the write path: start here
readers           the tables as a decision sees them; ``row_locks`` queues conflicting decisions
reservations      memory for large changes, from a ``budget``; ``throttle`` limits their rate
fair_scheduling   shares the event loop among users; ``slicing`` and ``templates`` pause long work
keyed_semaphores  limits each user's concurrent calls
outbox            adds the jobs of hooks to a change; ``feed`` reports applied changes
audit             adds its audit record; ``audit_trimming`` bounds their age and size
effects           what a call does besides its change, such as granting ``restart_permits``
services          the shared state: the ``database``, the ``vault`` and ``streams`` to hosts
"""
