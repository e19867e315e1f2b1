"""Virtual machines in the simulator: the shipped controller and agent on simulated hosts.

files, domain, hypervisor   a host: files that may be lost, QEMU, libvirt and its programs
transfer                    libvirt's live migration
system, facets/             what one agent process sees of its host
driver                      connections to agents: late, doubled and lost messages, killed agents
world                       servers with a controller, and their hosts
declarations, operations/   the calls of users and the cases of the sweep; ``catalogue`` has all
tables, requests, evidence  what is committed, what users asked for, and what a fault excuses
judge, checks/, storage     the rules, applied after each change
users, scripts              operations through the API
faults, sweep_faults        what happens to hosts and leaders
trial                       the beginning and the end of each run
run                         one seed: random operations under random faults
series, series_steps        one seed: random operations that must keep to their ``markers``
restores/                   one seed: the zone is restored in the middle of its operations
sweep                       faults at each boundary of each case
"""
