"""Checks the security groups that a network, a network template or their ranges newly name."""

from collections.abc import Mapping

from oned.model.access.permissions import Right
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.common import checks
from oned.model.tables.levels import Level
from oned.resources.networks import filtering, groups, links
from oned.resources.networks.filtering import DEFAULT, GROUPS
from oned.resources.networks.model import Network
from oned.resources.secgroups.model import SecurityGroup
from oned.template import Template


def check(call: Call, network: Network, former: Network | None, preset: Template) -> None:
    """Refuse a newly named group that is missing, forbidden to the caller, or not enforced.

    The network's users need no right to its groups, and see their rules in their VMs. Anybody may
    use the groups of ``preset``, the administrator's network template.
    """
    before = groups.by_range(former) if former else {}
    after = groups.by_range(network)
    if before == after or not call.has(Level.SAFE_DEFAULTS):
        return
    for range_id, link in links.by_range(network).items():
        known = before.get(-1, set()) | before.get(range_id, set()) | {DEFAULT}
        if (after[-1] | after[range_id]) - known and not filtering.is_filtered(link):
            raise filtering.unenforced(link, network.oid)
    _authorize(call, _all(after) - _all(before), _named(preset))
    if former and before[-1] and not _all(after):
        call.warn("Without security groups, a NIC passes no traffic. The group default has ID 0.")


def check_template(call: Call, new: Template, old: Template) -> None:
    """Refuse a group that a tenant adds to a network template, unless the tenant may use it.

    Its instances need no right to the group.
    """
    if not call.caller.is_admin:
        _authorize(call, _named(new) - _named(old), set())


def _authorize(call: Call, ids: set[int], offered: set[int]) -> None:
    """Refuse a missing group among ``ids``, and require USE on those that are not ``offered``."""
    with checks.about(GROUPS):
        for oid in sorted(ids - {DEFAULT}):
            group = call.view(SecurityGroup, oid)
            if oid not in offered:
                call.authorize(needs(Right.USE, group, SecurityGroup.KIND))


def _named(template: Template) -> set[int]:
    """Return the groups that a network template and its ranges name."""
    return filtering.group_ids(template).union(*map(filtering.group_ids, template.vectors("AR")))


def _all(by_range: Mapping[int, set[int]]) -> set[int]:
    """Return the groups of a network and all its ranges."""
    return set[int]().union(*by_range.values())


groups.CHECKS.append(check)
