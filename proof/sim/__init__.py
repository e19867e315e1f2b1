"""A deterministic simulation of the shipped servers: one seed decides everything that happens.

The driver, the Raft core, the API, the peer protocol and the storage code are the shipped ones,
on real SQLite. Only their environment is simulated.

clock       true time, and each machine's drift and steps
loop        one event loop per process, on simulated time
logs        the servers' logs, with simulated time
disk        SQLite in memory; a crash may lose unsynced commits
network     delayed, lost, duplicated and reordered messages; partitions; resets
machine     one server: a process with a disk and a clock
probes      what tells a server of its impairments
clients     XML-RPC clients that record their histories
faults      the faults, and each seed's plan of them
ledger      the ground truth: leaders, committed entries, the reference tables
rules       safety invariants, checked after every event
decoded     checks the cache of decoded objects against the stored bodies
liveness    scenarios that a healed zone must complete within a time limit
scenarios   scenarios that expose bugs which random faults rarely reach
situations  building blocks of scenarios
world       wires all of these together
trial       the operations and queries that faults and scenarios use
run         one seed, from the first event to the verdict
cloud       the same with hosts and virtual machines
federation  the same with three federated zones
fitness     the same with servers that are alive, but unfit to lead
shared      the same with faults that hit several servers, or all
suites      the kinds of seeds
fork        tries something on a copy of a world
shrink      finds the smallest plan that still breaks a rule
table       sums up the results of many seeds
"""
