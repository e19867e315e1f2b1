"""Restarts the VMs of hosts that have failed. ``reactions.fencing`` fences those hosts first.

Begin with ``policy``, and then read ``evacuation``.

policy         which VMs restart, and which way of fencing their host is enough for them
evacuation     takes VMs off a fenced host
returning      cleans up a fenced host that answers again
autostart      boots guests after their host has rebooted
guarded_hosts  the hosts whose VMs would restart, to which a new leader connects early
"""
