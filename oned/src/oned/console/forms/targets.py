"""Loads the hosts and datastores among which a preview places VMs."""

from oned.console.viewer import Viewer
from oned.model.access.permissions import Right
from oned.model.calls import access
from oned.resources.datastores.model import Datastore
from oned.resources.hosts.model import Host
from oned.resources.vms.scheduler.offers import Offers, stored_ids
from oned.transactions.fair_scheduling import pause


async def load_offers(viewer: Viewer, *, only_permitted: bool) -> Offers:
    """Return the system datastores, and the enabled hosts.

    With ``only_permitted``, leave out the hosts to which the user may not migrate VMs.
    """
    call = viewer.call()
    offers = Offers()
    for store in Datastore.load_all(call.reader, stored_ids(call, Datastore.KIND)):
        offers.put_datastore(store.oid, store)
    for oid in stored_ids(call, Host.KIND):
        host = Host.load(call.reader, oid)
        if host and (not only_permitted or call.may(access.needs(Right.MANAGE, host, Host.KIND))):
            offers.put_host(oid, host)
        await pause()
    return offers
