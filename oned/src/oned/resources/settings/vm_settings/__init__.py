"""Attribute types that VMs share with the hosts, clusters and zones that give them defaults.

Begin with ``defaults``.

- ``defaults`` lists the attributes that can be defaults, and validates them
- ``fields`` has the types for the machine, its CPU, video, disks and NICs
- ``fragments`` validates attributes that hold libvirt XML
- ``io_limits`` validates the throttling of disks
"""
