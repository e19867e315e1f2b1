"""The methods that change a network's address ranges, and put addresses on hold."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from hashlib import sha256

from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error, not_supported
from oned.model.calls.registry import Parameter, Registry, Type, integer, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import checks, verbs
from oned.resources.networks import attributes, leases, links, overlaps, ranges
from oned.resources.networks.lease_rows import LeaseEditor
from oned.resources.networks.model import SIZE_MAX, Network
from oned.resources.networks.ranges import HELD, Lease, Range
from oned.template import Attribute, Template, Vector, types
from oned.template.schema import Schema

RANGES_MAX = 256

_MULTICAST = 1 << 40
_FIXED = Schema({"TYPE": attributes.RANGE_TYPE, "IP": types.IP4, "MAC": types.MAC})
_DEFINITION = Schema({**attributes.RANGE.fields, **_FIXED.fields, "SIZE": types.Integer()})


def register(registry: Registry) -> None:
    """Declare the methods."""
    text, range_id = template("template"), integer("ar_id")
    force = Parameter("force", Type.BOOLEAN, default=False)

    def declare(
        verb: str, handler: Callable[..., None], right: Right, summary: str, *more: Parameter
    ) -> None:
        def change(call: Call, oid: int, *arguments: object) -> int:
            network = call.load_authorized(Network, oid, right)
            before = overlaps.extents(network)
            with Draft(call) as draft:
                handler(draft, draft.update(network), *arguments)
                if verb.endswith("_ar"):
                    links.apply(draft, network)
                overlaps.check(call, network, before)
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
        raise internal_error(f"A virtual network has {RANGES_MAX} address ranges at most")
    kind = types.bare(vector.get("TYPE", "")).upper()
    if kind in attributes.RANGE_TYPE.later:
        raise not_supported(f"An address range of TYPE {kind}")
    if kind not in attributes.RANGE_TYPE.words:
        raise internal_error("Unknown or missing address range TYPE.")
    if kind == "ETHER" and vector.get("IP"):
        raise internal_error(
            "An address range of TYPE ETHER has no IP. Remove it, or set TYPE = IP4"
        )
    range_id = network.ranges[-1].id + 1 if network.ranges else 0
    ip = ranges.parse_ip(vector.get("IP", "")) if kind == "IP4" else None
    if vector.get("MAC"):
        mac = ranges.parse_mac(vector["MAC"])
    else:
        chance = int.from_bytes(sha256(f"{call.fresh} {range_id}".encode()).digest()[:4])
        mac = ranges.parse_mac(f"{call.config.mac_prefix}:00:00:00:00")
        mac += chance if ip is None else ip
    added = Range(id=range_id, mac=mac, ip=ip, size=0, attributes=_attributes(vector, {}))
    _resize(added, vector, highest_lease=-1)
    network.ranges.append(added)


def check_repeated(network: Network, template: Template) -> None:
    """Accept the AR attributes of an update only if they describe ranges that the network has.

    Ansible sends the text that created a network again on every run.
    """
    if "AR" not in template:
        return
    vectors = vectors_of(template)
    present = [_DEFINITION.canonical(each.values()) for each in network.ranges]
    for number, vector in enumerate(vectors):
        given = checks.given(vector, without=("NEXT_INDEX", "ALLOCATED", *ranges.COMPUTED))
        wanted = _DEFINITION.canonical(given).items()
        if not any(wanted <= each.items() for each in present):
            raise internal_error(
                f"AR {number} differs from the ranges of this network. Change address ranges with"
                " onevnet addar, updatear and rmar"
            )


def vectors_of(template: Template) -> list[Vector]:
    """The AR attributes that are not empty, within the limits of a network."""
    vectors = [vector for vector in template.vectors("AR") if any(vector.values())]
    if len(vectors) > RANGES_MAX:
        raise internal_error(f"A virtual network has {RANGES_MAX} address ranges at most")
    # Before any address is parsed, which bounds that work.
    if sum(len(text) for vector in vectors for text in vector.values()) > 2 * SIZE_MAX:
        raise internal_error(
            f"The attributes of a virtual network have {SIZE_MAX >> 10} KiB at most"
        )
    checks.validate(attributes.RANGES, template)
    return vectors


def _attributes(vector: Mapping[str, str], stored: Mapping[str, str]) -> dict[str, str]:
    schema = attributes.RANGE
    values = {
        key: text if text == stored.get(key) else schema.tidied(key, text)
        for key, text in vector.items()
        if key not in (*ranges.DERIVED, *ranges.COMPUTED) and (text or key not in schema.fields)
    }
    checks.validate(schema, values, stored)
    return values


def _resize(changed: Range, vector: Vector, *, highest_lease: int) -> None:
    with checks.within("Wrong SIZE for address range"):
        most = min(types.INT_MAX, 2**32 - (changed.ip or 0))
        size = checks.required(vector, "SIZE", types.Integer(1, most))
    if size <= highest_lease:
        raise internal_error(
            "New SIZE cannot be applied. There are used leases that would fall outside the range."
        )
    if (changed.mac | changed.mac + size - 1) & _MULTICAST:
        raise internal_error(
            "The range has multicast MAC addresses: the first byte of MAC must be even"
        )
    changed.size = size


def _vectors(network: Network, given: TemplateArgument) -> list[Vector]:
    text = given.accept()
    vectors = vectors_of(text)
    if not vectors:
        raise internal_error("Wrong AR definition. AR vector attribute is missing.")
    for name in text.names():
        if name not in {"AR", "NAME"} and text.values(name) != network.template.values(name):
            raise internal_error(
                f"{name} is outside AR = [ ... ]. Move it there, or use onevnet update"
            )
    return vectors


def _find(network: Network, range_id: int) -> Range:
    found = network.find_range(range_id)
    if found is None:
        raise internal_error("Address Range does not exist")
    return found


def _as_template(values: Mapping[str, str]) -> Template:
    return Template([Attribute("AR", Vector(values))])


def _add(draft: Draft, network: Network, given: TemplateArgument) -> None:
    for vector in _vectors(network, given):
        verbs.check_restricted_over(draft.call, Network.KIND, _as_template(vector), Template())
        add_range(draft.call, network, vector)


def _update(draft: Draft, network: Network, given: TemplateArgument) -> None:
    changed: set[int] = set()
    for vector in _vectors(network, given):
        found = _find(network, checks.required(vector, "AR_ID", attributes.RANGE_ID))
        if found.id in changed:
            raise internal_error(f"Address range {found.id} is given twice")
        changed.add(found.id)
        _update_range(draft.call, found, vector)
        if vector.get("SIZE"):
            editor = LeaseEditor.of(draft, network.oid, found)
            _resize(found, vector, highest_lease=editor.highest())
            if editor.cursor() >= found.size:
                editor.move_cursor(0)


def _update_range(call: Call, found: Range, vector: Vector) -> None:
    wanted, present = _FIXED.canonical(vector), found.values()
    for key in _FIXED.fields:
        if wanted.get(key) and wanted[key] != present.get(key):
            raise internal_error(
                f"{key} of an address range cannot change. Use onevnet rmar and addar"
            )
    old, new = found.attributes, _attributes(vector, found.attributes)
    verbs.check_restricted_over(call, Network.KIND, _as_template(new), _as_template(old))
    restricted = verbs.restricted(call, Network.KIND)
    found.attributes = new | {key: old[key] for key in old if f"AR/{key}" in restricted}


def _remove(draft: Draft, network: Network, range_id: int, force: bool = False) -> None:
    found = _find(network, range_id)
    editor = LeaseEditor.of(draft, network.oid, found)
    if not force and editor.highest() >= 0:
        raise internal_error("Address Range has leases in use")
    editor.clear()
    network.ranges.remove(found)


def _named(network: Network, given: TemplateArgument) -> list[Lease]:
    """The addresses that a LEASES attribute means."""
    text = given.accept()
    wanted = checks.given(text.vector("LEASES"))
    if not wanted:
        raise internal_error("Empty lease description.")
    checks.validate(attributes.LEASES, text)
    if "IP" not in wanted and "MAC" not in wanted:
        raise internal_error("Missing MAC, IP or IP6.")
    if "AR_ID" in wanted:
        found = _find(network, checks.required(wanted, "AR_ID", attributes.RANGE_ID))
        return ranges.matching([found], wanted)
    return ranges.matching(network.ranges, wanted)


def _hold(draft: Draft, network: Network, given: TemplateArgument) -> None:
    leases.hold(draft, network, _named(network, given))


def _release(draft: Draft, network: Network, given: TemplateArgument) -> None:
    """A VM keeps its lease, and that is no error: Cluster API releases addresses blindly."""
    leases.free(draft, network, _named(network, given), HELD)
