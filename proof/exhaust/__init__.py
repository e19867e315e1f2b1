"""Model checking: explores every reachable state of a small zone of the shipped Raft core.

``bounds`` limits the zone, ``server`` wraps the core, ``steps`` has one server's transitions,
``space`` combines servers and network, ``invariants`` has the checks, and ``search`` explores
breadth-first. docs/explanation/how-it-is-tested.md explains the abstractions and reductions.
"""
