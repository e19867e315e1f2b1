"""Virtual machines in the simulator: the shipped controller and agent on simulated hosts.

files       a file system that may lose what was not synced
hypervisor  a host: files, locks, programs, libvirt and guests
system      what one agent process sees of its host
"""
