"""Keeps a restored zone from leasing an address that an unknown VM may have.

The restored database lacks the later leases, until the hosts and datastores with those VMs have
reported. A VM that is not running may be known only to its storage.
"""

from oned.model import comparison
from oned.model.calls.call import Call
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.networks.model import Network


def require_known_leases(call: Call, network: Network) -> None:
    """Raise ``Failure`` if a host or datastore that may have a VM in this network is awaited.

    Before it fails, a client's call waits for the comparison and is run again.
    """
    if not comparison.is_open(call.reader):
        return
    storage = _storage_of(call, network)
    awaited = [
        source
        for source in comparison.awaited(call.reader)
        if source.may_run(network.clusters)
        or source.name in storage
        or not (source.is_registered or source.hypervisor)  # Its clusters are unknown.
    ]
    if awaited:
        risk = f"Unknown VMs may use the free addresses of virtual network {network.oid}"
        raise comparison.refusal(call, risk, awaited)


def _storage_of(call: Call, network: Network) -> set[str]:
    """Return the storage hosts and shared directories that may hold a VM of the network."""
    ids = {oid for cluster in network.clusters for oid in call.view(Cluster, cluster).datastores}
    names = set[str]()
    for oid in ids:
        datastore = call.view(Datastore, oid)
        if not datastore.is_backup:
            is_shared = datastore.backend.shares_directories
            names.update([datastore.base_path] if is_shared else datastore.bridges)
    return names
