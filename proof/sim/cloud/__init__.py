"""Virtual machines in the simulator: the shipped controller and agent on simulated hosts.

files       a file system that may lose what was not synced
hypervisor  a host: files, locks, programs, libvirt and guests
system      what one agent process sees of its host
driver      connections to agents: late, doubled and lost messages, killed agents
world       servers with a controller, and their hosts
tables      VMs, images and orders as they are committed, read without the servers' code
requests    what users asked for, and which outcomes a host's failure excuses
accounts    rules for quotas, capacity, leases and references
storage     rules for the files on hosts
judge       rules for domains and orders; it applies all rules after each change
users       operations through the API
faults      what happens to hosts
trial       the beginning and the end of each run
run         one seed: random operations under random faults
operations  what the sweep does, as short scripts
sweep       each fault at each boundary between two steps of each operation
"""
