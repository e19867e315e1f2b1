"""The methods that change a network's address ranges, and put addresses on hold."""

from collections.abc import Callable

from oned.model.access.permissions import Right
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error
from oned.model.calls.registry import Parameter, Registry, Type, integer, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import checks, footprint, guards, verbs
from oned.resources.networks import (
    attributes,
    definitions,
    leases,
    links,
    overlaps,
    ranges,
    reservations,
    tenancy,
)
from oned.resources.networks.holders import HELD
from oned.resources.networks.lease_rows import LeaseEditor
from oned.resources.networks.model import DEFINED, Network
from oned.resources.networks.ranges import Lease, Range
from oned.template import Attribute, Template, Vector, types
from oned.template.schema import Fault


def register(registry: Registry) -> None:
    text = template("template")
    range_id = integer("ar_id")
    force = Parameter("force", Type.BOOLEAN, default=False)

    def declare(
        verb: str, handler: Callable[..., None], right: Right, summary: str, *more: Parameter
    ) -> None:
        """Register ``one.vn.<verb>``, which runs ``handler`` on a network and needs ``right``.

        ``more`` are the parameters after the network's ID. For a network from a template, MANAGE is
        enough, except to remove a range by force.
        """

        def change(call: Call, oid: int, *arguments: object) -> int:
            """Authorize the call, run the handler, validate changed ranges, and return ``oid``.

            For a network from a template, MANAGE is enough, except to remove a range by force.
            """
            network = call.load(Network, oid)
            is_forced = verb == "rm_ar" and arguments[-1]
            is_delegated = network.template_id >= 0 and not is_forced
            call.authorize(needs(Right.MANAGE if is_delegated else right, network, Network.KIND))
            with Draft(call) as draft:
                handler(draft, draft.update(network), *arguments)
                if verb.endswith("_ar"):
                    definitions.check_shared(network)
                    links.apply(draft, network)
                    reservations.check_link(call, network)
                    tenancy.check(call, network)
                    overlaps.check(call, network)
                    DEFINED.run(draft, network)
                    footprint.limit(Network.KIND, call, network.uid, oid)(network)
                    call.warn_of(network.template)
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


def _vectors(call: Call, network: Network, given: TemplateArgument) -> list[Vector]:
    """Return the AR attributes of ``given``. Refuse if it has none.

    Other attributes are ignored, with a warning if they differ from the network's (except NAME).
    """
    text = given.accept()
    vectors = definitions.vectors_of(text, call)
    if not vectors:
        raise internal_error("Wrong AR definition. AR vector attribute is missing.")
    for name in text.names():
        if name not in {"AR", "NAME"} and text.values(name) != network.template.values(name):
            call.warn(f"{name} is ignored outside AR = [ ... ]. Move it, or use onevnet update.")
    return vectors


def _find(network: Network, range_id: int) -> Range:
    """Return a network's address range by ID. Refuse if it does not exist."""
    address_range = network.find_range(range_id)
    if address_range is None:
        raise internal_error("Address Range does not exist", attribute="AR_ID")
    return address_range


def _add(draft: Draft, network: Network, given: TemplateArgument) -> None:
    """Add the address ranges in ``given`` to a network. Refuse if it is a reservation."""
    if network.is_reservation:
        raise internal_error(
            "A reservation gets its addresses from its parent. Use onevnet reserve"
        )
    for vector in _vectors(draft.call, network, given):
        definitions.check_restricted(draft.call, vector, {})
        definitions.add(draft.call, network, vector)


def _update(draft: Draft, network: Network, given: TemplateArgument) -> None:
    """Change the ranges that ``given`` names by AR_ID. Refuse a SIZE that cuts off leases."""
    changed: set[int] = set()
    for vector in _vectors(draft.call, network, given):
        target = _find(network, checks.required(vector, "AR_ID", attributes.RANGE_ID))
        if target.id in changed:
            draft.call.warn(f"Address range {target.id} is given twice: the first one counts.")
            continue
        changed.add(target.id)
        kept = reservations.link_attributes(target.attributes) if network.is_reservation else {}
        items = _with_guards(draft.call, network, target, {**kept, **vector})
        definitions.update(draft.call, network, target, items)
        editor = LeaseEditor.of(draft, network.oid, target)
        if target.size <= editor.highest():
            raise internal_error(
                "New SIZE cannot be applied. There are used leases that would fall outside the"
                " range.",
                attribute="AR/SIZE",
            )
        if editor.cursor() >= target.size:
            editor.move_cursor(0)


def _with_guards(call: Call, network: Network, target: Range, items: dict[str, str]) -> Vector:
    """Return a range's new ``items`` plus the guards that they omit, and warn about those."""
    old, new = (
        Template.stored(Attribute(name, text) for name, text in values.items())
        for values in (target.attributes, items)
    )
    is_tagged = (
        network.vlan_id or network.template.get("VLAN_TAGGED_ID") or new.get("VLAN_TAGGED_ID")
    )
    kept = guards.of_range(is_untagged=network.vn_mad == "ovswitch" and not is_tagged)
    guards.keep(call, kept, network.oid, old, new)
    return Vector(items | new.pick(guard.path for guard in kept))


def _remove(draft: Draft, network: Network, range_id: int, force: bool = False) -> None:
    """Remove a range with its leases. Refuse one that is in use, unless ``force`` is set.

    A reservation's addresses go back to its parent network.
    """
    address_range = _find(network, range_id)
    editor = LeaseEditor.of(draft, network.oid, address_range)
    if not force and editor.highest() >= 0:
        raise internal_error("Address Range has leases in use", attribute="AR_ID")
    editor.clear()
    reservations.give_back(draft, network, address_range)
    network.ranges.remove(address_range)


def _named(call: Call, network: Network, given: TemplateArgument) -> list[Lease]:
    """Find the address that the LEASES attribute of ``given`` names by MAC, IP or IP6.

    Returns a ``Lease`` for each range that contains the address, whether or not it is in use. AR_ID
    limits the search to one range. Refuses a template without an address.
    """
    text = given.accept()
    wanted = checks.given(text.vector("LEASES"))
    if not wanted:
        raise internal_error("Empty lease description.")
    checks.review(call, attributes.LEASES, text, new=Fault.VALUE)
    if attributes.IP6.is_empty(wanted.get("IP6", "")):
        wanted.pop("IP6", None)
        if types.IP6.read(wanted.get("IP", ""), None):  # Terraform sends either version as IP
            wanted["IP6"] = wanted.pop("IP")
    if not ranges.names_address(wanted):
        raise internal_error("Missing MAC, IP or IP6.")
    if "AR_ID" in wanted:
        address_range = _find(network, checks.required(wanted, "AR_ID", attributes.RANGE_ID))
        return ranges.matching([address_range], wanted)
    return ranges.matching(network.ranges, wanted)


def _hold(draft: Draft, network: Network, given: TemplateArgument) -> None:
    """Put the address in ``given`` on hold, so that no VM gets it. Refuse one that is not free."""
    leases.hold(draft, network, _named(draft.call, network, given))


def _release(draft: Draft, network: Network, given: TemplateArgument) -> None:
    """Free the address in ``given`` if it is on hold.

    A VM's lease stays, and that is no error, because Cluster API releases addresses blindly.
    """
    leases.free(draft, network, _named(draft.call, network, given), HELD)
