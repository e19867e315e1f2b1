"""Computes and reserves what a VM takes from its host and its quotas.

Begin with ``demand``.

demand     the host capacity that a VM needs, and its quota usage
sizing     CPU, vCPUs and memory, and their limits while the VM runs
vnc_ports  reserves console ports on hosts
dedicated  reserves pinned CPUs, NUMA node memory, huge pages and PCI devices
"""
