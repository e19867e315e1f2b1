"""Assigns VLAN IDs to networks, and enforces the VLAN rules of groups.

A *VLAN claim* records that a network uses an ID. VLANs and VXLANs share one set of numbers, because
their devices have the same names on a host.

A *retired ID* is one to which a host may still connect a gateway that has left the network. That
gateway would serve the next network with the ID, so no other user gets it meanwhile.
"""

from collections.abc import Iterable, Mapping, Sequence
from itertools import chain
from typing import NamedTuple

from oned.model import comparison
from oned.model.accounts import vlans
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, internal_error, unauthorized
from oned.model.common import checks
from oned.model.tables.levels import Level
from oned.model.tables.table import Table
from oned.resources.networks import drivers, router_ports, updates
from oned.resources.networks.drivers import DRIVERS
from oned.resources.networks.model import Network
from oned.template import Template


class Claim(NamedTuple):
    """An ID that a network has, or that it had and one of its VMs may still use."""

    network_id: int
    vlan_id: int


CLAIMS = Table("vlan_claims", Claim, key=2, indexes=(("vlan_id",),), shared=False)
CLAIMS_MAX = 1024


class Retired(NamedTuple):
    """A retired ID that a host has yet to confirm. ``uid`` owned its network.

    ``serial`` tells two retirements apart.
    """

    vlan_id: int
    router_id: int
    host_id: int
    uid: int
    serial: int


RETIRED = Table(
    "gateway_retired_vlans",
    Retired,
    key=3,
    indexes=(("host_id",),),
    level=Level.SAFE_DEFAULTS,
    shared=False,
)

_SCOPES = {**{name: name for name in (*drivers.IDS, "VLAN_TAGGED_ID")}, "CVLANS": "CVLAN"}


def assign(draft: Draft, network: Network, former: Network | None, preset: Template | None) -> None:
    """Set the network's VLAN IDs from its template, and choose the automatic ones.

    Refuses a tenant who asks for IDs without permission, or removes VLAN tagging.
    """
    call = draft.call
    if not call.caller.is_admin:
        _authorize(call, network, former, preset or Template())
        _authorize_automatic(call, network, former, preset)
    network.vlan_id, network.vlan_id_automatic = _choose(
        call, network, "VLAN_ID", network.vlan_id, is_automatic=network.vlan_id_automatic
    )
    network.outer_vlan_id, network.outer_vlan_id_automatic = _choose(
        *(call, network, "OUTER_VLAN_ID", network.outer_vlan_id),
        is_automatic=network.outer_vlan_id_automatic,
    )
    if not call.caller.is_admin and not _is_tagged(network.template, network.vlan_id):
        # An Open vSwitch port without tags is in the network that all untagged ports share.
        had_tags = former and _is_tagged(former.template, former.vlan_id)
        if had_tags or (preset and _is_tagged(preset, preset.get("VLAN_ID"))):
            raise _untagging(call)
        before = _parts(former)[1:] if former else (preset or Template()).vectors("AR")
        is_switch = network.bridge_type == drivers.OPEN_VSWITCH and not network.is_reservation
        if is_switch and _all_tagged(before) and not _all_tagged(_parts(network)[1:]):
            raise unauthorized(
                call.caller.uid, "This network must keep an address range, and each needs a VLAN_ID"
            )


def _all_tagged(ranges: Sequence[checks.Values]) -> bool:
    """Return True if there are address ranges, and each sets its own VLAN tags."""
    return bool(ranges) and all(_is_tagged(it, it.get("VLAN_ID", "")) for it in ranges)


def _is_tagged(values: checks.Values, vlan_id: str) -> bool:
    """Return True if ``vlan_id`` is set, or ``values`` have trunk VLANs or an automatic ID."""
    has_trunks = _read("VLAN_TAGGED_ID", values.get("VLAN_TAGGED_ID", ""))
    is_automatic = checks.is_yes(values, "AUTOMATIC_VLAN_ID")
    return bool(_read("VLAN_ID", vlan_id) or has_trunks or is_automatic)


def _untagging(call: Call) -> Failure:
    """Return the failure for a tenant who tries to remove a VLAN ID."""
    return unauthorized(call.caller.uid, "Only group oneadmin may remove the VLAN_ID")


def _choose(
    call: Call, network: Network, name: str, present: str, *, is_automatic: bool
) -> tuple[str, bool]:
    """Choose the network's VLAN_ID or OUTER_VLAN_ID (``name``) according to its template.

    Returns the ID ("" for none), and whether it is automatic. ``present`` and ``is_automatic`` are
    the current values: an ID that stays automatic is kept. Removes ``AUTOMATIC_<name>`` from the
    template. As in OpenNebula, ``name`` is removed too if the ID is automatic.
    """
    template = network.template
    flag = f"AUTOMATIC_{name}"
    requested = drivers.ID.canonical(template.get(name))
    wants_automatic = checks.is_yes(template, flag, default=is_automatic)
    template.remove(flag)
    if not wants_automatic or (requested and not (is_automatic and requested == present)):
        return requested, False
    template.remove(name)
    if not (most := DRIVERS[network.vn_mad].ids.get(name)):
        return "", True
    return present if is_automatic and present else str(_free(call, network, name, most)), True


def _free(call: Call, network: Network, name: str, most: int) -> int:
    """Return an unused ID up to ``most`` for the attribute ``name``. Refuse if none is left.

    A tenant whose groups have VLAN rules gets an ID within them. Otherwise the ID that OpenNebula
    would derive from the network's ID is preferred, so that a freed one is not reused immediately.
    """
    is_vlan = most == drivers.VLAN_MAX
    start = (call.config.vlan_ids if is_vlan else call.config.vxlan_ids).start
    own = [int(it) for it in (network.vlan_id, network.outer_vlan_id) if it]
    own += [span.start for key, span in _requested(_parts(network)) if key in drivers.IDS]
    excluded = {*own, *chain.from_iterable(call.config.vlan_ids.reserved if is_vlan else ())}
    rules = [] if call.caller.is_admin else _allowed(call, network, name)
    hint = start + network.oid % (most + 1 - start)
    is_taken = (
        hint in excluded
        or CLAIMS.find(call.reader, vlan_id=hint, limit=1)
        or RETIRED.find(call.reader, vlan_id=hint, limit=1)
        or comparison.VLAN_CLAIMS.get(call.reader, hint)
    )
    if not rules and not is_taken:
        return hint
    excluded.update(each.vlan_id for each in CLAIMS.find(call.reader))
    excluded.update(each.vlan_id for each in RETIRED.find(call.reader))
    excluded.update(map(int, comparison.VLAN_CLAIMS.keys(call.reader)))
    for span in rules or [range(start, most + 1)]:
        for number in range(max(span.start, 1), min(span.stop, most + 1)):
            if number not in excluded:
                return number
    where = "the VLAN rules of your groups" if rules else "this zone"
    raise internal_error(
        f"Cannot automatically assign {name} to network: none is free in {where}", attribute=name
    )


def _allowed(call: Call, network: Network, name: str) -> list[range]:
    """Return the ranges of IDs that the caller's groups allow for the attribute ``name``."""
    return vlans.allowed(call.reader, call.caller.groups, _SCOPES[name], network.template_id)


def _parts(network: Network) -> list[checks.Values]:
    """Return the network's template, followed by the attributes of each address range."""
    return [network.template, *(each.attributes for each in network.ranges)]


def _read(name: str, text: str) -> Sequence[range]:
    """Parse a value of the VLAN attribute ``name`` into ranges of IDs; none if unset or invalid."""
    if name in drivers.VLAN_LISTS:
        return drivers.TRUNKS.read(text, ())
    number = drivers.ID.read(text, 0)
    return [range(number, number + 1)] if number else []


def _requested(parts: Iterable[checks.Values]) -> set[tuple[str, range]]:
    """Return an (attribute name, range of IDs) pair for all VLAN IDs that ``parts`` name."""
    return {(key, span) for it in parts for key in _SCOPES for span in _read(key, it.get(key, ""))}


def _authorize(call: Call, network: Network, former: Network | None, preset: Template) -> None:
    """Refuse a tenant's new IDs that no rule allows, or that another user's network has.

    Also refuses to remove the tags of an address range.
    """
    known: list[checks.Values] = [preset, *preset.vectors("AR")]
    if former:
        known += [*_parts(former), {"VLAN_ID": former.vlan_id}]
        known.append({"OUTER_VLAN_ID": former.outer_vlan_id})
        for part in network.ranges:
            old = (former.find_range(part.id) or part).attributes
            had, has = (_is_tagged(it, it.get("VLAN_ID", "")) for it in (old, part.attributes))
            if had and not has:
                raise _untagging(call)
    added = _requested(_parts(network)) - _requested(known)
    for name, scope in _SCOPES.items():
        spans = vlans.merged(span for key, span in added if key == name)
        if spans and vlans.merged([*spans, *(rules := _allowed(call, network, name))]) != rules:
            raise unauthorized(
                call.caller.uid,
                f"User is not authorized to use the requested {scope}",
                attribute=name,
            )
        if name != "CVLANS":  # these are inside the network's own VLAN
            for number in chain.from_iterable(spans):
                _require_own(call, network, name, number)


def _authorize_automatic(
    call: Call, network: Network, former: Network | None, preset: Template | None
) -> None:
    """Refuse to turn on automatic IDs, unless one of the tenant's groups has a VLAN rule.

    Nothing is refused if they were on in ``former`` (the stored network) or, for a new network, in
    ``preset``; nor if both are None. A rule is needed because an ID that is free in the zone may be
    in use outside it.
    """
    if former:
        allowed = [former.vlan_id_automatic, former.outer_vlan_id_automatic]
    else:
        allowed = _automatic(preset or network.template)
    for name, wants, may in zip(drivers.IDS, _automatic(network.template), allowed, strict=True):
        is_chosen = wants and not _read(name, network.template.get(name))
        if is_chosen and not may and not _allowed(call, network, name):
            raise unauthorized(
                call.caller.uid,
                f"AUTOMATIC_{name} needs a VLAN rule in one of your groups",
                attribute=name,
            )


def _automatic(template: Template) -> list[bool]:
    """Return whether AUTOMATIC_VLAN_ID and AUTOMATIC_OUTER_VLAN_ID are on, in that order."""
    return [checks.is_yes(template, f"AUTOMATIC_{name}") for name in drivers.IDS]


def tagging(template: Template) -> tuple[object, ...]:
    """Return all that a network template says about VLAN IDs, for comparison."""
    parts: list[checks.Values] = [template, *template.vectors("AR")]
    return _requested([template]), _requested(parts), _automatic(template), _all_tagged(parts[1:])


def _require_own(call: Call, network: Network, name: str, number: int) -> None:
    """Refuse the VLAN ID ``number`` if a network with another owner has claimed it."""
    for row in CLAIMS.find(call.reader, vlan_id=number):
        if call.view(Network, row.network_id).uid != network.uid:
            raise unauthorized(
                call.caller.uid,
                f"{name} {number} belongs to another user's network",
                attribute=name,
            )


def claim(draft: Draft, network: Network, links: Iterable[Mapping[str, str]]) -> None:
    """Store the network's claims for the VLAN IDs in ``links``, its own and its ranges' settings.

    Its other claims are deleted, unless it has VMs or routers, which may still use those IDs.
    Refuses more than ``CLAIMS_MAX`` claims, and an ID that another user's gateway may still serve.
    """
    call = draft.call
    wanted = {int(link[name]) for link in links for name in drivers.IDS if name in link}
    held = {each.vlan_id for each in draft.find(CLAIMS, network_id=network.oid)}
    if held - wanted and (updates.vms_of(call, network) or router_ports.routers(call, network.oid)):
        wanted |= held
    if len(wanted) > CLAIMS_MAX:
        raise internal_error(f"A virtual network in use can have had {CLAIMS_MAX} VLAN IDs at most")
    for number in sorted(held - wanted):
        draft.delete(CLAIMS, network.oid, number)
    for number in sorted(wanted - held):
        _require_unserved(call, network, number)
        draft.put(CLAIMS, Claim(network.oid, number))


def _require_unserved(call: Call, network: Network, number: int) -> None:
    """Refuse an ID that no network has, if a host may still connect a stranger's gateway to it.

    An administrator may give a network the ID of a gateway that a restore has lost, to reclaim it.
    """
    hosts = [
        it.host_id for it in RETIRED.find(call.reader, vlan_id=number) if it.uid != network.uid
    ]
    is_lost = not call.caller.is_admin and comparison.VLAN_CLAIMS.get(call.reader, number)
    if (hosts or is_lost) and not CLAIMS.find(call.reader, vlan_id=number, limit=1):
        remedy = (
            f"until host {hosts[0]} answers, or is declared off with: onehost fenced {hosts[0]}"
            if hosts
            else "for an administrator to run: onezone reclaim"
        )
        raise internal_error(
            f"The gateway of a former network may still use the ID {number}. Choose another, or"
            f" wait {remedy}",
            attribute="VLAN_ID",
        )


def release(draft: Draft, network: Network) -> None:
    """Free the IDs of a network that is deleted."""
    for row in draft.find(CLAIMS, network_id=network.oid):
        draft.delete(CLAIMS, *row)
