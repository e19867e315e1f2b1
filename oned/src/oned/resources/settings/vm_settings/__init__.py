"""Attribute types that VMs share with the hosts, clusters and zones that give them defaults.

fields      the machine, its CPU, video and disks
fragments   attributes that hold libvirt XML
io_limits   throttling of disks
defaults    the attributes that can be defaults, and their check
"""
