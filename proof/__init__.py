"""Programs that verify `oned` beyond its tests. Not shipped.

sim       the shipped servers in a deterministic simulation, over thousands of seeds
mutants   named bugs injected into the shipped source, each of which must be detected
exhaust   model checking: every reachable state of a small zone of the Raft core
chaos     real processes under kills, partitions and disk faults, with checked histories
endurance one zone of real servers through an upgrade, maintenance and faults, for 90 minutes
cloud     real servers and hypervisors: every VM operation under every fault of the leader
tenants   random users on all resources, with a recount and checks of isolation
fuzz      malformed calls, frames and dumps
hostile   clients that try to overload a server

Run each with `python -m proof.NAME`. ``acceptance`` differs from these: it tests a user's own zone.
"""
