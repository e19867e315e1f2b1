"""Builds and changes address ranges from the AR attributes that users write."""

from collections.abc import Container, Mapping
from hashlib import sha256
from ipaddress import ip_network

from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.common import checks, verbs
from oned.resources.networks import attributes, ipv6, ranges
from oned.resources.networks.model import SIZE_MAX, Network
from oned.resources.networks.ranges import PARENT, Range
from oned.template import Attribute, Template, Vector, types
from oned.template.schema import Schema

RANGES_MAX = 256

_MULTICAST = 1 << 40
_MULTICAST_IP = ip_network("224.0.0.0/4")
_MULTICAST_IP6 = ip_network("ff00::/8")
_FIXED = ("TYPE", "IP", "MAC", "IP6", "SHARED")
_DEFINITION = Schema(
    {
        **attributes.RANGE.fields,
        "TYPE": attributes.RANGE_TYPE,
        "IP": types.IP4,
        "MAC": types.MAC,
        "SIZE": types.Integer(1, 2**64),
    }
)


def next_id(network: Network) -> int:
    """Return the ID for a new range. Refuse if the network has ``RANGES_MAX`` already."""
    if len(network.ranges) >= RANGES_MAX:
        raise internal_error(f"A virtual network has {RANGES_MAX} address ranges at most")
    return network.ranges[-1].id + 1 if network.ranges else 0


def random_mac(call: Call, salt: object) -> int:
    """Return a random MAC address with MAC_PREFIX, as an integer.

    It depends only on the call and ``salt``, so it stays the same when the handler is retried.
    """
    return _mac_prefix(call) + int.from_bytes(sha256(f"{call.fresh} {salt}".encode()).digest()[:4])


def _mac_prefix(call: Call) -> int:
    """Return the lowest MAC address with oned.conf's MAC_PREFIX, as an integer."""
    return ranges.parse_mac(f"{call.config.mac_prefix}:00:00:00:00")


@checks.inside("AR")
def add(call: Call, network: Network, vector: Vector) -> None:
    """Validate an AR attribute, and append the range that it describes to ``network.ranges``."""
    kind = attributes.RANGE_TYPE.read(vector.get("TYPE", ""), "")
    if not kind:
        raise internal_error("Unknown or missing address range TYPE.", attribute="TYPE")
    defined_by = ranges.TYPES[kind]
    added = Range(
        id=next_id(network),
        mac=0,
        ip=ranges.parse_ip(vector.get("IP", "")) if "IP" in defined_by else None,
        ip6=ranges.parse_ip6(vector.get("IP6", "")) if "IP6" in defined_by else None,
        has_slaac="GLOBAL_PREFIX" in defined_by,
        size=0,
        attributes=_attributes(_suited(call, kind, vector), {}),
    )
    _check_type(added)
    if not added.is_shared:
        added.mac = _first_mac(call, added, vector)
    added.size = _size(added, vector.get("SIZE") or _rest_of_prefix(added))
    _check_extent(added)
    _check_unicast(added, 0)
    network.ranges.append(added)


@checks.inside("AR")
def update(call: Call, network: Network, found: Range, vector: Vector) -> None:
    """Replace the attributes and size of the range ``found`` by those in ``vector``.

    Attributes that are restricted for the caller are kept if omitted, and a change to one is
    refused. A change of TYPE, SHARED or the first address is ignored with a warning. For a
    reservation it is refused, and so is a change of SIZE, prefixes or ports. The calling code must
    check that the existing leases still fit.
    """
    fixed = (*_FIXED, *attributes.ADDRESSING, PARENT) if network.is_reservation else _FIXED
    wanted = _DEFINITION.canonical({key: vector[key] for key in fixed if key in vector})
    present = _canonical(found, wanted)
    for key in fixed:
        if wanted.get(key) and wanted[key] != present.get(key):
            text = f"{key} of an address range cannot change. Use onevnet rmar and addar."
            if network.is_reservation:
                raise internal_error(text, attribute=key)
            call.warn(text)
    old = found.attributes
    changeable = {key: value for key, value in vector.items() if key not in fixed}
    new = _attributes(_suited(call, found.type, changeable), old)
    check_restricted(call, new, old)
    restricted = verbs.restricted(call, Network.KIND)
    found.attributes = new | {
        name: old[name] for name in old if name in fixed or f"AR/{name}" in restricted
    }
    if found.ip6 is not None:
        found.attributes.setdefault("PREFIX_LENGTH", old["PREFIX_LENGTH"])
    _check_type(found)
    size = _size(found, vector["SIZE"]) if vector.get("SIZE") else found.size
    if network.is_reservation and size != found.size:
        raise internal_error("The SIZE of a reservation cannot be changed.", attribute="SIZE")
    former_size, found.size = found.size, size
    _check_extent(found)
    _check_unicast(found, former_size)


def check_restricted(call: Call, new: Mapping[str, str], old: Mapping[str, str]) -> None:
    """Refuse if ``new`` changes an attribute of a range that is restricted for the caller.

    ``old`` has the range's current attributes.
    """
    if "AR/*" not in (paths := verbs.restricted(call, Network.KIND)) and "AR" not in paths:
        new = {key: value for key, value in new.items() if f"AR/{key}" in paths}
        if not new:
            return
    extra, base = (Template([Attribute("AR", Vector(each))]) for each in (new, old))
    verbs.check_restricted_over(call, Network.KIND, extra, base)


def check_repeated(call: Call, network: Network, template: Template) -> None:
    """Warn of each AR attribute in an updated ``template`` that matches no range of the network.

    An update ignores AR attributes. Matching ones get no warning, because Ansible sends the text
    that created a network again on every run.
    """
    if "AR" not in template:
        return
    vectors = vectors_of(template, call)
    named = set[str]().union(*vectors)
    present = [_canonical(each, named).items() for each in network.ranges]
    for number, vector in enumerate(vectors):
        stated = checks.given(vector, without=("NEXT_INDEX", "ALLOCATED", *ranges.COMPUTED))
        wanted = _DEFINITION.canonical(stated).items()
        if not any(map(wanted.__le__, present)):
            call.warn(
                f"AR {number} is ignored: it differs from the ranges of this network. Change them"
                " with onevnet addar, updatear and rmar."
            )


def vectors_of(template: Template, call: Call | None = None) -> list[Vector]:
    """Return a template's non-empty AR attributes. Refuse too many or too large ones.

    With ``call``, also checks their form, and adds any warnings to the call.
    """
    vectors = [vector for vector in template.vectors("AR") if any(vector.values())]
    if len(vectors) > RANGES_MAX:
        raise internal_error(f"A virtual network has {RANGES_MAX} address ranges at most")
    # Before any address is parsed, which bounds that work.
    if sum(len(text) for vector in vectors for text in vector.values()) > 2 * SIZE_MAX:
        raise internal_error(
            f"The attributes of a virtual network have {SIZE_MAX >> 10} KiB at most"
        )
    if call is not None:
        checks.review(call, attributes.RANGES, template)
    return vectors


def _attributes(vector: Mapping[str, str], stored: Mapping[str, str]) -> dict[str, str]:
    """Validate and return the items of an AR attribute that a range stores as attributes.

    Derived items are dropped. Values that equal the ``stored`` ones are kept as they are.
    """
    schema = attributes.RANGE
    values = {
        key: text if text == stored.get(key) else schema.tidied(key, text)
        for key, text in vector.items()
        if key not in (*ranges.DERIVED, *ranges.COMPUTED, PARENT)
        and (text or key not in schema.fields)
    }
    checks.validate(schema, values, stored)
    return values


def _canonical(of: Range, keys: Container[str]) -> dict[str, str]:
    """Return a range's values for ``keys`` in canonical form, for comparison."""
    values = {"SHARED": "NO"} | of.values()
    return _DEFINITION.canonical({key: it for key, it in values.items() if key in keys})


def _first_mac(call: Call, added: Range, vector: Vector) -> int:
    """Return a new range's first MAC: as given, or derived from its IPv4 address, or random."""
    if vector.get("MAC"):
        return ranges.parse_mac(vector["MAC"])
    return random_mac(call, added.id) if added.ip is None else _mac_prefix(call) + added.ip


def _suited(call: Call, kind: str, vector: Mapping[str, str]) -> Mapping[str, str]:
    """Return ``vector`` without the address attributes that a range of TYPE ``kind`` cannot have.

    Warns of each one that is dropped, such as IP6 in an IP4 range.
    """
    alien = {
        key: other
        for other, keys in reversed(ranges.TYPES.items())
        for key in keys
        if key not in ranges.TYPES[kind] and not types.is_off(vector.get(key, ""))
    }
    for key, other in alien.items():
        call.warn(f"{key} is ignored: a range of TYPE {kind} has none. Did you mean {other}?")
    return {key: it for key, it in vector.items() if key not in alien}


def _check_type(changed: Range) -> None:
    """Check that the attributes suit the range's type."""
    kind = changed.type
    used = [it for it in attributes.ADDRESSING if not types.is_off(changed.attributes.get(it, ""))]
    if ("PORT_START" in used) != ("PORT_SIZE" in used):
        raise internal_error(
            "PORT_START and PORT_SIZE must be set together", attribute="PORT_START"
        )
    if changed.is_shared and kind not in ("IP4", "IP6_STATIC"):
        raise internal_error(
            "Shared ARs can be only of type IP4 or IP6_STATIC.", attribute="SHARED"
        )
    if changed.ip6 is not None and not types.bare(changed.attributes.get("PREFIX_LENGTH", "")):
        raise internal_error("Wrong or empty PREFIX_LENGTH", attribute="PREFIX_LENGTH")


def _rest_of_prefix(added: Range) -> str:
    """Return the default SIZE of an IP6_STATIC range, the rest of its prefix; "" for others.

    It is capped, because clients read it as a 64-bit number.
    """
    if added.ip6 is None or added.ip is not None:
        return ""
    bits = min(64, 128 - checks.required(added.attributes, "PREFIX_LENGTH", types.Integer()))
    return str(max(1, min(1 << bits, ipv6.INTERFACE_BITS) - added.ip6 % (1 << bits)))


def _size(of: Range, text: str) -> int:
    """Parse a range's SIZE. Refuse one that does not fit in its address space."""
    is_ip6_only = of.type in ("IP6", "IP6_STATIC")
    most = ipv6.INTERFACE_BITS if is_ip6_only else min(types.INT_MAX, 2**32 - (of.ip or 0))
    allowed = types.Integer(1, min(most, 2**128 - (of.ip6 or 0)))
    try:
        return allowed.parse(text)
    except types.BadValue as error:
        raise internal_error(
            f"Wrong SIZE for address range: SIZE must be {error}",
            attribute="SIZE",
            reason=f"The number of addresses must be {error.brief}",
        ) from None


def _check_extent(changed: Range) -> None:
    """Refuse a range that includes multicast MAC addresses, or ports above 65535."""
    if (changed.mac | changed.mac + changed.capacity - 1) & _MULTICAST:
        raise internal_error(
            "The range has multicast MAC addresses: the first byte of MAC must be even",
            attribute="MAC",
        )
    if changed.ports(changed.size - 1).stop > attributes.PORT_MAX + 1:
        raise internal_error(
            f"PORT_START + SIZE * PORT_SIZE must not exceed {attributes.PORT_MAX}",
            attribute="PORT_SIZE",
        )


def _check_unicast(changed: Range, former_size: int) -> None:
    """Refuse a range that gains multicast IP addresses beyond its first ``former_size``."""
    for key, first, block in (
        ("IP", changed.ip, _MULTICAST_IP),
        ("IP6", changed.ip6, _MULTICAST_IP6),
    ):
        if first is not None and max(first + former_size, int(block[0])) < min(
            first + changed.size, int(block[-1]) + 1
        ):
            raise internal_error(
                f"The range has multicast addresses, those of {block}, which no NIC can use",
                attribute=key,
            )


def check_shared(network: Network) -> None:
    """Refuse an overlap of a SHARED range with one that is not, after ranges have changed."""
    if shared := [part for part in network.ranges if part.is_shared]:
        others = ranges.Overlaps(part for part in network.ranges if not part.is_shared)
        for part in shared:
            for other, _ in others.of(part):
                raise internal_error(
                    f"The range overlaps address range {min(part.id, other.id)}, and only one of"
                    " them is SHARED",
                    attribute="AR/IP",
                )
