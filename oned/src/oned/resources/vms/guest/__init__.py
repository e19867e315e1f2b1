"""Monitors and accesses guests, the systems that run in VMs.

Begin with ``monitoring``.

monitoring      compares the states of VMs with their host's report
halts           shows paused, sleeping and crashed domains in the VM's ERROR
guest_commands  collects the result of a command that runs in a guest
tunnels         authorizes connections to a VM's console or TCP ports
"""
