"""The API's resources: how each object is stored, and what its methods decide. Pure: no I/O.

Begin with ``documents``, the smallest complete resource. ``catalogue`` discovers the modules, so a
new one adds its tables, counters and API methods without being listed anywhere.

A method's handler gets a ``Call``, through which it reads the database, and collects its writes in
a ``Draft``, which becomes one Raft log entry. To *refuse* a call is to raise ``Failure``; nothing
is stored then. A function that returns ``Steps[T]`` is a generator: it yields the cost of each
step, so that the server can pause it, and returns a ``T``.

Each of these modules and packages imports only those above it:

settings    attribute types that several resources share
notifications  what the zone tells its administrators, and through which receivers
documents   free-form templates, for OneFlow and other clients
vmgroups    roles, and the affinity rules between them
clusters    groups of hosts, datastores and networks
hosts       hypervisors, with their capacity and reports
networks    virtual networks, address ranges and leases
secgroups   security groups, and the rule set of each host
datastores  where images, disks and backups are kept, and the storage backends
accounts    users, groups, ACL rules and VDCs
markets     marketplaces, and their apps as they are stored
images      the sources of disks, and backups as images
vm_sets     backup jobs and virtual routers as they are stored, which VMs update
vms         virtual machines
templates   templates of VMs and networks
apps        the methods of marketplace apps
backups     the methods that back up and restore VMs, and those of backup jobs
vrouters    the methods of virtual routers
hooks       commands that run after a call or a change of state
usage       monitoring, accounting and showback
reactions   what follows across resources when a host answers, fails or changes its cluster
checks      what a host lacks for the networks, datastores and other hosts of its cluster
zone        the zone's servers and database, and its activation after an import or restore

Three more span many of these resources:

federation  how zones join a federation, and share its data
handover    transfers all of a user's objects to another owner
problems    finds the standing problems of single objects

Terms:

- A *cell* is a NUMA node of a guest, with the CPUs and memory of the host's node that back it.
- A *backup survey* compares a datastore's files with the backup images, after the zone has been
  restored.
- ``call.effect`` is an action that the server carries out after the handler has returned.
"""
