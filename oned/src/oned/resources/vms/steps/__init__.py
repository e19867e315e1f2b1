"""Code that several VM operations share. ``vms.operations`` explains how an operation runs.

Begin with ``power``.

power      interprets the results of boots and shutdowns
teardown   removes a VM from its hosts
storage    keeps the files of a stopped or undeployed VM
hotplug    attaches and detaches devices
snapshots  changes the sizes and snapshots of disks
migration  moves a VM to another host or datastore
"""
