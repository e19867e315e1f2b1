"""Takes in the differences that a restored zone has found on its hosts.

A VM is reclaimed in one log entry. That releases all that the database's version has booked, and
books all that the version in its record uses. A preview is the same decision, uncommitted.

methods      ``one.zone.reclaim``
decision     reclaims a VM, together with those that it has taken something over from
evidence     chooses the version to take in, or says why there is none
intake       finds the zone's objects for those that a record names, and collects notes
definition   stores the VM with its owner, history, groups and scheduled actions
disks        books its images
addresses    books its leases, security groups and router
places       books its hosts, and ends an interrupted operation
"""
