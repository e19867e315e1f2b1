"""The methods that change a network's address ranges, and put addresses on hold."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from hashlib import sha256

from oned.methods import checks, verbs
from oned.methods.call import Call
from oned.methods.failures import internal, later
from oned.methods.given import Given
from oned.methods.registry import Parameter, Registry, Type, integer, template
from oned.resources.networks import ranges
from oned.resources.networks.model import Network, check_link, check_size
from oned.resources.networks.ranges import HELD, Lease, Range
from oned.state.permissions import Right
from oned.template import Attribute, Template, Vector

RANGES_MAX = 256
LATER = ("SHARED", "IPAM_MAD", "PORT_START", "PORT_SIZE", "GLOBAL_PREFIX", "ULA_PREFIX")

_MULTICAST = 1 << 40


def register(registry: Registry) -> None:
    """Declare the methods."""
    text, range_id = template("template"), integer("ar_id")
    force = Parameter("force", Type.BOOLEAN, default=False)

    def declare(
        verb: str, handler: Callable[..., None], right: Right, summary: str, *more: Parameter
    ) -> None:
        def change(call: Call, oid: int, *arguments: object) -> int:
            network = call.load_authorized(Network, oid, right)
            handler(call, network, *arguments)
            check_size(network)
            call.change(network.update())
            return oid

        rights = verbs.needed(right, Network.KIND)
        registry.write(
            f"one.vn.{verb}", change, integer("id"), *more, rights=rights, summary=summary
        )

    declare("add_ar", _add, Right.ADMIN, "Add address ranges to a virtual network", text)
    declare(
        "update_ar", _update, Right.MANAGE, "Change size and attributes of an address range", text
    )
    declare("rm_ar", _remove, Right.ADMIN, "Remove an address range", range_id, force)
    declare("free_ar", _remove, Right.MANAGE, "Remove an address range without leases", range_id)
    declare("hold", _hold, Right.MANAGE, "Put an address on hold: no VM gets it", text)
    declare("release", _release, Right.MANAGE, "Free an address that is on hold", text)


def add_range(call: Call, network: Network, vector: Vector) -> None:
    """Add the range that an AR attribute describes."""
    if len(network.ranges) >= RANGES_MAX:
        raise internal(f"A virtual network has {RANGES_MAX} address ranges at most")
    kind = vector.get("TYPE", "").upper()
    if kind in {"IP6", "IP6_STATIC", "IP4_6", "IP4_6_STATIC"}:
        raise later(f"An address range of TYPE {kind}")
    if kind not in {"IP4", "ETHER"}:
        raise internal("Unknown or missing address range TYPE.")
    range_id = network.ranges[-1].id + 1 if network.ranges else 0
    ip = ranges.parse_ip(vector.get("IP", "")) if kind == "IP4" else None
    if vector.get("MAC"):
        mac = ranges.parse_mac(vector["MAC"])
    else:
        chance = int.from_bytes(sha256(f"{call.fresh} {range_id}".encode()).digest()[:4])
        mac = ranges.parse_mac(f"{call.config.mac_prefix}:00:00:00:00")
        mac += chance if ip is None else ip
    added = Range(id=range_id, mac=mac, ip=ip, size=0, attributes=_attributes(vector))
    _resize(added, vector)
    network.ranges.append(added)


def _attributes(vector: Mapping[str, str]) -> dict[str, str]:
    values = checks.given(vector, without=(*ranges.DERIVED, *ranges.COMPUTED))
    checks.refuse_later(values, *LATER)
    check_link(values)
    return values


def _resize(changed: Range, vector: Vector) -> None:
    with checks.within("Wrong SIZE for address range"):
        size = checks.integer(vector, "SIZE", most=min(checks.INT_MAX, 2**32 - (changed.ip or 0)))
    if size <= max(changed.leases, default=0):
        raise internal(
            "New SIZE cannot be applied. There are used leases that would fall outside the range."
        )
    if (changed.mac | changed.mac + size - 1) & _MULTICAST:
        raise internal("The range has multicast MAC addresses: the first byte of MAC must be even")
    changed.size = size
    if changed.next_index >= size:
        changed.next_index = 0


def _vectors(given: Given) -> list[Vector]:
    vectors = given.accept().vectors("AR")
    if not vectors:
        raise internal("Wrong AR definition. AR vector attribute is missing.")
    return vectors


def _find(network: Network, range_id: int) -> Range:
    found = network.range(range_id)
    if found is None:
        raise internal("Address Range does not exist")
    return found


def _as_template(values: Mapping[str, str]) -> Template:
    return Template([Attribute("AR", Vector(values))])


def _add(call: Call, network: Network, given: Given) -> None:
    for vector in _vectors(given):
        verbs.check_restricted_over(call, Network.KIND, _as_template(vector), Template())
        add_range(call, network, vector)


def _update(call: Call, network: Network, given: Given) -> None:
    vector = _vectors(given)[0]
    found = _find(network, checks.integer(vector, "AR_ID", 0))
    old, new = found.attributes, _attributes(vector)
    verbs.check_restricted_over(call, Network.KIND, _as_template(new), _as_template(old))
    restricted = verbs.restricted(call, Network.KIND)
    found.attributes = new | {key: old[key] for key in old if f"AR/{key}" in restricted}
    if vector.get("SIZE"):
        _resize(found, vector)


def _remove(_call: Call, network: Network, range_id: int, force: bool = False) -> None:
    found = _find(network, range_id)
    if found.leases and not force:
        raise internal("Address Range has leases in use")
    network.ranges.remove(found)


def _named(network: Network, given: Given) -> list[Lease]:
    """The addresses that a LEASES attribute means."""
    wanted = checks.given(given.accept().vector("LEASES"))
    if not wanted:
        raise internal("Empty lease description.")
    checks.refuse_later(wanted, "IP6")
    if "IP" not in wanted and "MAC" not in wanted:
        raise internal("Missing MAC, IP or IP6.")
    if "AR_ID" in wanted:
        return ranges.matching([_find(network, checks.integer(wanted, "AR_ID", 0))], wanted)
    return ranges.matching(network.ranges, wanted)


def _hold(_call: Call, network: Network, given: Given) -> None:
    if ranges.take(network.ranges, HELD, _named(network, given)) is None:
        raise internal("Address is not part of the address range or in use.")


def _release(_call: Call, network: Network, given: Given) -> None:
    for each, index in _named(network, given):
        if each.leases.pop(index, HELD) != HELD:
            raise internal("The address is not on hold: a VM has it until it is terminated")
