"""Host resources that are dedicated to a VM: pinned CPUs, node memory, huge pages, PCI devices.

A *booking* lists those that one VM holds on one host.

Begin with ``booking``, which placements and the scheduler call. ``fitting`` chooses from a host's
free resources, and ``numa`` and ``pci`` read and write the VM's template.
"""
