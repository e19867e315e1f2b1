"""Finds a NIC's *group peers*: the VMs on its network that are in the same group as its own VM.

Hosts know them by their MAC addresses. That covers every protocol and guests without a leased IP
address, and an address of another network opens nothing. Reservations count as their parent.

Peers are read from the leases, so nothing is stored for them. A port names them by a *key*, which
has the network's ID and the group's.
"""

import re
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass

from oned.agent.protocol.rulesets import Ruleset
from oned.model.calls.call import Call
from oned.model.calls.slices import QUERY, Steps
from oned.model.tables import rows
from oned.resources.networks.lease_rows import LEASES
from oned.resources.networks.model import RESERVATIONS, Network
from oned.template import types

_RESERVED = rows.loose(RESERVATIONS.name, "SELECT oid FROM reservations WHERE parent_id = ?")
_LEASED = rows.loose(
    LEASES.name,
    "SELECT address_index, gid FROM leases"
    " CROSS JOIN vm_pool INDEXED BY vm_pool_access ON oid = vm_id"
    " WHERE network_id = ? AND range_id = ? AND address_index > ?"
    " ORDER BY address_index LIMIT 256",
)


@dataclass(frozen=True, eq=False)
class Peers:
    """The MAC addresses of one network's VMs, by the key of each group."""

    network_id: int
    macs: Mapping[str, list[str]]

    def get(self, key: str) -> list[str]:
        """Return the addresses of the peers with this key."""
        return self.macs.get(key, [])

    def differ_from(self, ruleset: Ruleset) -> bool:
        """Return True if a rule set has other addresses for any peers on this network."""
        return any(
            network_of(key) == self.network_id and macs != self.get(key)
            for key, macs in ruleset.get("peers", {}).items()
        )


def key_of(nic: Mapping[str, str], gid: int) -> str:
    """Return the key of the peers of a connected NIC whose VM belongs to the group ``gid``."""
    return f"{types.Integer().read(nic.get('PARENT_NETWORK_ID', ''), nic['NETWORK_ID'])}_{gid}"


def network_of(key: str) -> int:
    """Return the network's ID in a key."""
    return int(key.partition("_")[0])


def networks_in(body: str) -> set[int]:
    """Return the networks that the keys in the body of a ``Ports`` row name."""
    return set(map(int, re.findall(r'"peers":"(\d+)_', body)))


def cache_key(network_id: int) -> tuple[str, int]:
    """Return the key under which a network's peers are cached beside compiled objects."""
    return LEASES.name, network_id


def find(call: Call, network_id: int) -> Steps[Peers]:
    """Read the addresses that VMs have leased from a network and its reservations."""
    reader = call.reader
    macs = defaultdict[str, list[str]](list)
    reserved = sorted(int(oid or 0) for (oid,) in reader.rows(*_RESERVED(network_id)))
    for oid in (network_id, *reserved):
        network = Network.load(reader, oid)
        yield QUERY
        for part in network.ranges if network else ():
            last = -1
            while page := reader.rows(*_LEASED(oid, part.id, last)):
                for index, gid in page:
                    last = int(index or 0)
                    macs[f"{network_id}_{gid}"].append(types.MAC.format(part.mac + last))
                yield len(page) * QUERY // 8
            yield QUERY
    return Peers(network_id, dict(macs))
