"""Three real servers and many simulated hosts, which they reach over real SSH.

- ``workload``: fills the zone, and measures it at rest, in failovers and with silent hosts
- ``paired``: compares two such zones, of an earlier commit and of this code
- ``probe``: the writes and orders whose latency is measured meanwhile
- ``hosts``: starts and controls the processes that serve the hosts
- ``sshd``: such a process
- ``system``: what the agent finds on a host
"""
