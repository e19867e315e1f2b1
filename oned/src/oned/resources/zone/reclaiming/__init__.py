"""Updates a restored database to match the VMs that differ on its hosts.

``oned.resources.zone.restores`` finds these differences. To reclaim a VM is to replace the
database's version with the one in its VM record, in one Raft entry. That releases the leases,
images, quotas and host capacity of the old version, and *books* (allocates) those of the new one. A
preview runs the same code without committing.

Begin with ``decision``.

- ``methods`` has ``one.zone.reclaim``
- ``decision`` reclaims a VM, together with the VMs whose resources it has taken over
- ``evidence`` chooses the record to use, or says why there is none
- ``intake`` maps a record's references to this zone's objects, and collects notes and obstacles
- ``definition`` stores the VM with its owner, history, VM group and scheduled actions
- ``disks`` books its images
- ``addresses`` books its leases, security groups and router
- ``places`` books its hosts, and ends an interrupted operation
- ``gateways`` reclaims a gateway, with its forwards

An *obstacle* is a reason why a VM cannot be reclaimed for now.
"""
