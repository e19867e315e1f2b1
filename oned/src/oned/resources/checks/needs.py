"""Derives what a network or a datastore requires on a host, for the check of hosts."""

from collections.abc import Iterator
from typing import NamedTuple

from oned.agent.protocol.checks import DatastoreNeed, NetworkNeed
from oned.agent.protocol.links import ETHERNET_MTU
from oned.resources.datastores import Datastore, repositories
from oned.resources.networks import filtering, guest_settings, links
from oned.resources.networks.model import Network
from oned.resources.vms.network import nic_links
from oned.template import types

_GENERATED = "onebr"
"""The beginning of the names that the zone gives to bridges."""


class OfNetwork(NamedTuple):
    """The links (bridge, uplink and MTU) that a network needs on the hosts of its clusters."""

    clusters: frozenset[int]
    links: list[NetworkNeed]


class OfDatastore(NamedTuple):
    """What a datastore needs.

    Attributes:
        on_hypervisors: those of its clusters; None if they only copy from its storage host.
        storage_hosts: the hosts that create its images, and need ``on_storage_hosts``.
        login: the host that hypervisors log in to; empty if there is none.
    """

    clusters: frozenset[int]
    on_hypervisors: DatastoreNeed | None
    storage_hosts: tuple[str, ...]
    on_storage_hosts: DatastoreNeed
    login: str


def of_network(network: Network | None) -> OfNetwork | None:
    """Return what a network needs on hosts; None if it is missing, read-only or a reservation.

    A reservation needs only what its parent needs.
    """
    if network is None or network.read_only or network.is_reservation:
        return None
    distinct = {repr(it): it for it in _links(network)}
    return OfNetwork(network.cluster_ids, list(distinct.values()))


def _links(network: Network) -> Iterator[NetworkNeed]:
    """Yield the bridge, uplink and MTUs of each address range, or of a network without ranges."""
    by_range = links.by_range(network)
    for range_id in [it.id for it in network.ranges] or by_range:
        items = by_range[range_id]
        link = nic_links.link({**items, "NETWORK_ID": str(network.oid)})
        mtu = link["mtu"] if link else types.Integer().read(items.get("MTU", ""), 0) or ETHERNET_MTU
        settings = guest_settings.of(network, range_id, items)
        guest_mtu = types.Integer().read(settings.get(guest_settings.MTU, ""), 0)
        yield NetworkNeed(
            id=network.oid,
            backend=items["VN_MAD"],
            bridge=items["BRIDGE"],
            is_named=not items["BRIDGE"].startswith(_GENERATED),
            uplink=link["uplink"] if link else None,
            mtu=mtu,
            guest_mtu=guest_mtu or mtu,
            is_filtered=filtering.is_filtered(items),
        )


def kind_of(need: NetworkNeed) -> str:
    """Return a key that groups networks with the same requirements on a host.

    The key ignores what differs for each tenant: the network's ID, a generated bridge name, and the
    uplink's name and options (such as the VLAN).
    """
    uplink = need["uplink"] and {**need["uplink"], "name": "", "options": []}
    return repr({**need, "id": 0, "bridge": need["is_named"] and need["bridge"], "uplink": uplink})


def of_datastore(datastore: Datastore | None) -> OfDatastore | None:
    """Return a datastore's needs, or None if it is missing, read-only, disabled or a dummy."""
    if datastore is None or datastore.read_only or datastore.is_dummy or not datastore.is_enabled:
        return None
    if datastore.is_backup:
        return _of_backups(datastore)
    backend = datastore.backend
    path = datastore.base_path
    place = dict(backend.measure(datastore)) if backend.shares_volumes else None
    if place and datastore.is_system:
        place["vms"] = []
    has_files = datastore.is_system or (backend.shares_volumes and backend.has_image_files)
    need = DatastoreNeed(
        id=datastore.oid, directory=path if has_files else "", place=place, programs=[]
    )
    return OfDatastore(
        datastore.cluster_ids,
        on_hypervisors=need if has_files or place else None,
        storage_hosts=tuple(datastore.bridges),
        on_storage_hosts={**need, "directory": path},
        login="" if datastore.is_system else datastore.storage_host,
    )


def _of_backups(datastore: Datastore) -> OfDatastore:
    """Return what a backup datastore needs: its driver's program, and a login to its server.

    The login is tested only for oneadmin, since another account may allow only SFTP or rsync.
    """
    user, server = repositories.address(datastore)
    login = server if user == repositories.LOGIN else ""
    need = DatastoreNeed(id=datastore.oid, directory="", place=None, programs=[datastore.ds_mad])
    hosts = (*datastore.bridges, login) if login else tuple(datastore.bridges)
    return OfDatastore(datastore.cluster_ids, need, hosts, need, login)
