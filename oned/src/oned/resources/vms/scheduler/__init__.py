"""Chooses hosts, datastores and networks for VMs.

An *offer* is a host or system datastore that accepts VMs. *Screening* evaluates a VM's requirement
and rank expressions against the offers. Long computations are generators that yield after each
slice of a few milliseconds, so that the server stays responsive. A *cluster plan* is a list of live
migrations that balance or pack the cluster's hosts.

Begin with ``scheduling``, and then read ``choice``. The loops that call them are in
``oned.controller``.

offers        the hosts in order of preference
surroundings  the offers and all hosts, for previews
screening     evaluates requirements and ranks, with ``scoring``; ``networks`` does so for NICs
demands       describes a VM's needs, with ``owners``
choice        picks a host and a datastore, or gives the reasons against them
scheduling    deploys pending VMs in batches, in the order of the ``backlog``
window        delays VMs for SCHED_MAX_WND_TIME
rescheduling  finds another host for a VM
departures    plans the next hosts of all VMs of one host
restarting    chooses the next hosts of a fenced host's VMs
emptying      moves the VMs of a host in maintenance, as ``flushing`` plans
optimizer     balances or packs; ``planning`` feeds it a cluster, and ``plans`` applies the result
explanation   ``onevm why`` and dry runs
"""
