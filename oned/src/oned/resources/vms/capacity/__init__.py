"""What a VM takes from its host and its quotas: CPUs, memory, PCI devices and VNC ports."""
