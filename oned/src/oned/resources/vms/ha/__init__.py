"""Restarts the VMs of hosts that have failed. ``reactions.fencing`` fences those first.

policy      which VMs restart, and which fence is good enough for them
evacuation  takes VMs off a fenced host
returning   cleans up a fenced host that answers again
autostart   boots guests after their host has rebooted
"""
