"""Places pending VMs.

``offers`` keeps the hosts in order of preference, ``screening`` evaluates requirements, ``choice``
picks a host and a datastore, and ``scheduling`` plans and deploys a batch of VMs.
"""
