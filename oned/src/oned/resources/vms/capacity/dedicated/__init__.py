"""Host resources that are dedicated to a VM: pinned CPUs, node memory, huge pages, PCI devices.

``numa`` and ``pci`` read and write the VM's template, ``fitting`` chooses from what a host has
free, and ``booking`` connects them to placements and the scheduler.
"""
