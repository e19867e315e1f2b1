"""The parts that the operations to attach and detach disks and NICs share.

A device is in the VM's TEMPLATE from the start of its attach to the end of its detach. So quotas,
leases, images and capacity cover it whenever the guest could have it, and ``chown`` and the VM's
deletion need no special case for hotplug. Begin with ``devices``.

methods  rights, input and errors of the API's methods
devices  changes TEMPLATE, and takes and releases images and leases
orders   the work for the host
"""
