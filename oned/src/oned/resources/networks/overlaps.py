"""Keeps a tenant's address ranges out of the other networks on the same bridge.

Leases are unique only within a network. With an overlapping range, a tenant could lease the IP and
MAC address of somebody else's VM, or of its gateway. Administrators may create overlaps.
"""

from bisect import bisect_left
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import partial
from itertools import accumulate
from typing import NamedTuple

from oned.model.calls.call import Call
from oned.model.calls.failures import unauthorized
from oned.model.calls.slices import QUERY, UNPARSED, Steps
from oned.model.pools import objects
from oned.model.pools.paths import BodyPath
from oned.resources.networks import bridges, ipv6, links
from oned.resources.networks.drivers import OPEN_VSWITCH
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import PARENT, Range
from oned.template import types

RANGES_EACH = 10_000
"""One user's share of a bridge. A call that adds addresses there compares all of them."""

_GATEWAYS = {"GATEWAY": ("IP", types.IP4), "GATEWAY6": ("IP6", types.IP6)}
_PARENT_NETWORK = BodyPath(Network.KIND, "PARENT_NETWORK_ID")
_PARENT_RANGE = BodyPath(Network.KIND, f"AR_POOL/AR/{PARENT}")


class _Span(NamedTuple):
    """Consecutive addresses of a range.

    Attributes:
        kind: MAC, IP or IP6; or a /64 prefix, for the MAC addresses from which SLAAC derives them.
    """

    kind: str | int
    start: int
    end: int
    range_id: int


class _Gain(NamedTuple):
    """New addresses, and their VLAN if that keeps them apart from other VLANs."""

    span: _Span
    tag: str


def check(call: Call, network: Network, _before: object = None) -> None:
    """Refuse a tenant's new addresses if another network on the same bridge has them.

    Ranges in different VLANs of an Open vSwitch bridge may overlap. Also refuses link-local IPv6
    addresses, and more than ``RANGES_EACH`` ranges of one user on a bridge.
    """
    if call.caller.is_admin:
        return
    former = Network.load(call.reader, network.oid)
    gained = _gains(network, former)
    on_bridge = bridges.networks(call) if gained else {}
    for bridge, gains in gained.items():
        for span, _ in gains:
            if span.kind == "IP6" and ipv6.has_link_local(span.start, span.end):
                raise unauthorized(
                    call.caller.uid,
                    f"Address range {span.range_id} would overlap the link-local addresses of all"
                    f" guests on bridge {bridge}, fe80::/64. Only group oneadmin may do that",
                    attribute="AR/IP",
                )
        if others := [it for it in on_bridge.get(bridge, ()) if it != network.oid]:
            work = partial(_compare, bridge=bridge, gains=gains, others=others, uid=network.uid)
            count = call.sliced((bridge, *gains), work, is_exclusive=True)
            if count + len(network.ranges) > RANGES_EACH:
                raise unauthorized(
                    call.caller.uid,
                    f"A user has {RANGES_EACH} address ranges on bridge {bridge} at most",
                )


def _gains(network: Network, former: Network | None) -> dict[str, list[_Gain]]:
    """Return the spans of addresses that ``network`` has and ``former`` lacked, by bridge."""
    before = dict(_placed(former)) if former else {}
    by_bridge: dict[str, list[_Gain]] = {}
    for place, address_range in _placed(network):
        if (old := before.get(place)) != address_range:
            ends = {span[:2]: span.end for span in _spans(old)} if old else {}
            for span in _spans(address_range):
                if (start := ends.get(span[:2], span.start)) < span.end:
                    gain = _Gain(span._replace(start=start), place[1])
                    by_bridge.setdefault(place[0], []).append(gain)
    return by_bridge


def _placed(network: Network) -> Iterator[tuple[tuple[str, str, int], Range]]:
    """Yield ((bridge, VLAN tag, range ID), range) for each of a network's ranges.

    The tag is "" unless the range is in exactly one VLAN on Open vSwitch.
    """
    by_range = links.by_range(network) if network.bridge_type == OPEN_VSWITCH else {}
    for address_range in network.ranges:
        link = by_range.get(address_range.id, {})
        tag = "" if "VLAN_TAGGED_ID" in link else link.get("VLAN_ID", "")
        yield (bridges.of(network, address_range), tag, address_range.id), address_range


def _spans(of: Range) -> Iterator[_Span]:
    """Yield the spans of MAC and IP addresses that the spoofing filter may allow for range
    ``of``.
    """
    for key, first in of.firsts().items():
        yield _Span(key, first, first + of.capacity, of.id)
    if not of.is_shared:
        for prefix in sorted({*of.prefixes().values(), ipv6.LINK_LOCAL}):
            yield _Span(prefix, of.mac, of.mac + of.capacity, of.id)
    if of.ip6 is not None:
        for derived in ipv6.derived_within(of.ip6, of.ip6 + of.capacity):
            yield _Span(*derived, of.id)


def _gateways(network: Network, part: Range) -> Iterator[_Span]:
    """Yield a span for each gateway of a range. A malformed one is skipped."""
    for name, text in network.attributes(part.id, _GATEWAYS).items():
        kind, parser = _GATEWAYS[name]
        with suppress(ValueError):
            yield _Span(kind, (address := int(parser.parse(text))), address + 1, part.id)


def _compare(
    call: Call, *, bridge: str, gains: list[_Gain], others: list[int], uid: int
) -> Steps[int]:
    """Refuse new addresses (``gains``) that overlap one of the networks ``others`` on a bridge.

    Ranges in different VLANs do not overlap. Returns how many ranges user ``uid`` has on the bridge
    in those networks, not counting reservations.
    """
    index = _Index(gains)
    count = 0
    yield len(gains) * QUERY // 8
    compared: dict[str, set[str]] = {}
    for oid in others:
        _, body = objects.read_body(call.reader, Network.KIND, oid) or (None, "")
        yield QUERY + len(body) // UNPARSED
        if not body or _lies_within(body, compared):
            continue
        other = Network.parse(body)
        yield len(body)
        taken = [(place[1], part) for place, part in _placed(other) if place[0] == bridge]
        compared[str(oid)] = {str(part.id) for _, part in taken}
        count += len(taken) if other.uid == uid and not other.is_reservation else 0
        for tag, part in taken:
            yield QUERY
            gateways = _gateways(other, part) if other.uid != uid else ()
            for what, spans in (("", _spans(part)), ("the gateway of ", gateways)):
                if (range_id := index.overlapping(spans, tag)) is not None:
                    raise unauthorized(
                        call.caller.uid,
                        f"Address range {range_id} would overlap {what}virtual network {oid} on"
                        f" bridge {bridge}. Only group oneadmin may do that",
                        attribute="AR/IP",
                    )
    return count


def _lies_within(body: str, compared: dict[str, set[str]]) -> bool:
    """Return True if the network with XML ``body`` is a reservation that needs no comparison.

    That is so if all its ranges come from parent ranges in ``compared``, which has the IDs of the
    ranges that were already checked, by network ID.
    """
    ranges = compared.get(_PARENT_NETWORK.text(body))
    return ranges is not None and ranges.issuperset(_PARENT_RANGE.texts(body))


class _Index:
    """Finds overlaps without comparing every pair."""

    def __init__(self, gains: Iterable[_Gain]) -> None:
        """Index spans of new addresses by kind and VLAN, for binary search."""
        grouped: dict[tuple[str | int, str | None], list[_Span]] = {}
        for span, tag in sorted(gains, key=lambda gain: gain.span.start):
            for key in (tag, None):
                grouped.setdefault((span.kind, key), []).append(span)
        self._starts = {key: [it.start for it in spans] for key, spans in grouped.items()}
        self._highest = {
            key: list(accumulate([(it.end, it.range_id) for it in spans], max))
            for key, spans in grouped.items()
        }

    def overlapping(self, spans: Iterable[_Span], tag: str) -> int | None:
        """Return the ID of an indexed range that overlaps ``spans``, or None.

        Ranges in another VLAN than ``tag`` are ignored. An empty tag matches any VLAN.
        """
        for span in spans:
            for key in [(span.kind, it) for it in ((tag, "") if tag else (None,))]:
                if earlier := bisect_left(self._starts.get(key, ()), span.end):
                    end, range_id = self._highest[key][earlier - 1]
                    if end > span.start:
                        return range_id
        return None
