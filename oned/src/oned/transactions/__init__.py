"""Runs decisions for the API and the controller: read, decide, propose, and retry on conflict.

A *decision* is one run of a handler from ``oned.resources``: a plain function that reads rows, and
produces a change, the SQL statements of one Raft log entry. This package determines when a decision
runs, and proposes its change to Raft. The change is *pending*, or *in flight*, until it is applied
or has failed. A decision that reads a row with a pending change is abandoned, and repeated later.

Begin reading at ``changes``.

changes           the write path
keyed_calls       runs a write with an idempotency key at most once; ``holding`` repeats a call
readers           the tables as a decision sees them; ``row_locks`` queues conflicting decisions
reservations      reserves memory for large changes from a ``budget``, which ``shares`` divides
                  among users and groups; ``throttle`` limits the rate of large changes
fair_scheduling   shares the event loop among users; ``slicing`` and ``templates`` pause long work
hashing           computes slow password hashes in threads
outbox            adds the jobs of hooks to a change
feed              reports applied row changes to listeners, such as the ``problem_index``
survival_watch    renews the leader's forecasts of which VMs would survive their host
audit             adds an audit record to a change; ``audit_trimming`` deletes old records
effects           runs a call's side effects, such as granting ``restart_permits``
services          the shared state: the ``database``, the key ``vault`` and ``streams`` to hosts
"""
