"""Compiles security groups, and the networks that their rules name, to the form that hosts get.

The *weight* of either estimates the firewall entries that it needs on a host.
"""

import hashlib
import json
from collections.abc import Callable, Iterable, MutableMapping
from dataclasses import dataclass
from functools import cached_property
from ipaddress import ip_address
from itertools import starmap
from typing import cast

from oned.agent.protocol.rulesets import PortGateway, Rule
from oned.model.calls.call import Call
from oned.model.calls.slices import QUERY, Steps
from oned.model.common import checks
from oned.model.pools import objects
from oned.model.pools.objects import Kind
from oned.model.pools.paths import BodyPath
from oned.resources.networks.attributes import GATEWAY_SETTINGS
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import IP_KEYS, matching, written
from oned.resources.secgroups import peers, rules
from oned.resources.secgroups.model import OWN_GROUP, SecurityGroup
from oned.resources.secgroups.peers import Peers
from oned.template import Template, types

_GATEWAY_ADDRESS = BodyPath(Network.KIND, f"TEMPLATE/{GATEWAY_SETTINGS}/DNS")
_CHAINS = 4
"""The weight of a group or network without any rules or addresses."""
_TEXT = 1024
"""So many characters of a body weigh as much as a rule, since they have to be read too."""
_LISTED_MAX = 16
"""A generation covers more address ranges of a network than this through their digest."""


@dataclass(frozen=True, eq=False)
class Group:
    """A group's rules. ``weight`` is about the number of entries that a host's kernel needs."""

    rules: list[Rule]
    network_ids: list[int]
    text: str
    weight: int
    admits_peers: bool

    @cached_property
    def flows(self) -> int:
        """An upper bound on the group's Open vSwitch flows, without those of its networks."""
        spans = (span for rule in self.rules for span in rule["spans"])
        bounds = (rule["addresses"] for rule in self.rules if rule["addresses"])
        return 2 * len(self.rules) + sum(starmap(_prefixes, spans)) + _address_prefixes(bounds)


@dataclass(frozen=True, eq=False)
class Addresses:
    """The first and last address of each range of a network; none if it was deleted."""

    ranges: list[list[str]]
    text: str
    weight: int

    @cached_property
    def flows(self) -> int:
        """An upper bound on the Open vSwitch flows that match the network's addresses."""
        return _address_prefixes(self.ranges)


@dataclass(frozen=True, eq=False)
class Served:
    """A network's gateway, if it has one."""

    gateway: PortGateway | None


Key = tuple[str, int]
"""The table and ID of the object that was compiled."""
Compiled = Group | Addresses | Peers | Served


class Compiler:
    """Compiles each object once.

    Args:
        call: reads the tables.
        known: what was compiled before. Its owner removes the objects that change.

    Attributes:
        used: what this compiler has returned.
    """

    def __init__(self, call: Call, known: MutableMapping[Key, Compiled] | None = None) -> None:
        """Create a compiler that reads through ``call``, and caches its results in ``known``.

        ``known`` may be shared between compilers. Its owner must remove the objects that change.
        """
        self._call = call
        self._known = {} if known is None else known
        self.used: dict[Key, Compiled] = {}

    def group(self, oid: int) -> Steps[Group]:
        """Return security group ``oid``, compiled and cached. A deleted one has no rules."""
        return self._compiled(SecurityGroup.KIND, oid, _group)

    def network(self, oid: int) -> Steps[Addresses]:
        """Return the addresses of network ``oid``, compiled and cached. A deleted one has none."""
        return self._compiled(Network.KIND, oid, _addresses)

    def served(self, oid: int) -> Steps[Served]:
        """Return the gateway of network ``oid``, cached under ``served_key``."""
        return self._compiled(Network.KIND, oid, _served, served_key(oid))

    def peers(self, network_id: int) -> Steps[Peers]:
        """Return the MAC addresses of the VMs on a network and its reservations, cached."""
        key = peers.cache_key(network_id)
        if not (compiled := self.used.get(key) or self._known.get(key)):
            found = yield from peers.find(self._call, network_id)
            compiled = self._known.setdefault(key, found)  # The owner may have stored newer ones.
        self.used[key] = compiled
        return cast("Peers", compiled)

    def generation(self, oid: int) -> Steps[str]:
        """Return a digest of a group's rules, and of the address ranges that they name."""
        group = yield from self.group(oid)
        named = []
        for network_id in group.network_ids:
            addresses = yield from self.network(network_id)
            named.append(f'"{network_id}": {addresses.text}')
        text = f"[{group.text}, {{{', '.join(named)}}}]"
        yield QUERY + len(text) // 32
        return _digest(text)

    def _compiled[T: (Group, Addresses, Served)](
        self, kind: Kind, oid: int, build: Callable[[str], T], key: Key | None = None
    ) -> Steps[T]:
        """Return an object's compiled form from the cache, or else by calling ``build`` on its XML.

        A missing object's XML is "". The result is cached, and recorded in ``self.used``.
        """
        key = key or (kind.table, oid)
        if compiled := self.used.get(key) or self._known.get(key):
            self.used[key] = compiled
        else:
            _, body = objects.read_body(self._call.reader, kind, oid) or (None, "")
            compiled = self.used[key] = self._known[key] = build(body)
            yield QUERY + len(body)
        return cast("T", compiled)


def _group(body: str) -> Group:
    """Compile a security group's XML body. An empty body gives a group without rules."""
    template = SecurityGroup.parse(body).template if body else Template()
    parsed = rules.read_all(template)
    admits_peers = checks.is_yes(template, OWN_GROUP)
    networks = sorted({int(rule["network"]) for rule in parsed if rule["network"]})
    # A rule with a network is loaded for each IP version.
    lines = sum((len(rule["spans"]) or 1) * (2 if rule["network"] else 1) for rule in parsed)
    text = json.dumps([*parsed, OWN_GROUP] if admits_peers else parsed)
    return Group(parsed, networks, text, _CHAINS + max(lines, len(body) // _TEXT), admits_peers)


def _addresses(body: str) -> Addresses:
    """Compile a network's XML body to the first and last IP addresses of its ranges."""
    bounds = []
    for address_range in Network.parse(body).ranges if body else ():
        first = address_range.numbers(0)
        last = address_range.numbers(address_range.capacity - 1)
        # SLAAC inverts a bit of the MAC, so the last address can be the lower one.
        bounds += [
            [written(key, it) for it in sorted((first[key], last[key]))]
            for key in IP_KEYS
            if key in first
        ]
    text = json.dumps(bounds)
    text = text if len(bounds) <= _LISTED_MAX else _digest(text)
    return Addresses(bounds, text, _CHAINS + max(len(bounds), len(body) // _TEXT))


def served_key(oid: int) -> Key:
    """Return the key of a network's gateway. It is not the network's, which each lease changes."""
    return GATEWAY_SETTINGS, oid


def gateway_address(body: str) -> str:
    """Return the gateway's address, which is the guests' DNS, in a network's XML body, or ""."""
    return body and _GATEWAY_ADDRESS.text(body)


def _served(body: str) -> Served:
    """Compile a network's XML body to the addresses of its gateway."""
    if types.IP4.read(address := gateway_address(body), None):
        for lease in matching(Network.parse(body).ranges, {"IP": address}):
            leased = lease.range.address(lease.offset)
            ips = [leased[key] for key in IP_KEYS if key in leased]
            return Served(PortGateway(mac=leased["MAC"], ips=ips))
    return Served(None)


def _address_prefixes(ranges: Iterable[list[str]]) -> int:
    """Count the CIDR blocks that cover these [first, last] ranges of IP addresses."""
    return sum(_prefixes(int(ip_address(first)), int(ip_address(last))) for first, last in ranges)


def _prefixes(first: int, last: int) -> int:
    """Count the aligned power-of-two blocks that cover ``first`` to ``last`` inclusive.

    The blocks grow up to the number with the most trailing zero bits, and then shrink.
    """
    free = (first ^ (end := last + 1)).bit_length() - 1
    roundest = end >> free << free
    return (roundest - first).bit_count() + (end - roundest).bit_count()


def _digest(text: str) -> str:
    """Return the first 32 hexadecimal digits of the text's SHA-256."""
    return hashlib.sha256(text.encode()).hexdigest()[:32]
