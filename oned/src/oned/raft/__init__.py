"""The Raft consensus core, without I/O.

There is no asyncio, clock or randomness here. The inputs are events and the time (monotonic
seconds), and the outputs are messages, writes and the next deadline. ``oned.node`` drives it in
production, and the simulator in tests.

The leader numbers its heartbeats in rounds. A voter that answers one *promises* not to vote for
another server for a while, which gives the leader a lease to serve reads by itself.

Begin with ``machine``, the interface.

state, leader_state, progress      the data of a server, of a leader, and about each follower
elections, following, replication  the logic of candidates, followers and the leader
log, writes                        the entries, and which of them are durable
reads                              linearizable reads on followers
quorum                             computes majorities
messages, types, timing, errors    the basic types

Terms:

- A *configuration* is the list of members.
- A *read question* is a follower's request for a read index.
"""
