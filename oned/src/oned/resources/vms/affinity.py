"""Applies the rules of a VM's group to hosts.

A migrating VM keeps anti-affined VMs off both of its hosts, and draws affined ones to its target.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property

from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.pools import objects
from oned.model.vm_states import State
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.vmgroups.model import MEMBERS, NOWHERE, Member, VmGroup
from oned.resources.vmgroups.rules import AFFINED, ANTI_AFFINED, Rules
from oned.resources.vms.lifecycle import group_membership
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.migration.tables import MARKS

FOLLOWERS_MAX, FOLLOWERS_SIZE_MAX = 64, 1 << 20
"""The affined VMs, and their characters, for which a placement looks ahead."""


class Affinity:
    """The hosts that a group allows for one of its VMs. See ``load``."""

    def __init__(
        self, call: Call, rules: Rules, own: Member, others: list[Member], *, moves: bool
    ) -> None:
        self._call = call
        self._own = own
        self._mates = [it for it in others if it.role in rules.together[own.role]]
        staying = (it for it in self._mates if not (moves and self._is_leaving(it)))
        self._anchors = {it.destination for it in staying} - {NOWHERE}
        # The first VM decides for those that must follow it, so their rules apply too.
        roles = {own.role, *(it.role for it in self._mates if not self._anchors)}
        self._only = [hosts for role in roles if (hosts := rules.hosts(role, AFFINED))]
        self._never = {host for role in roles for host in rules.hosts(role, ANTI_AFFINED)}
        apart = {other for role in roles for other in rules.apart[role]}
        rivals = (it for it in others if it.role in apart)
        self._taken = {host for it in rivals for host in (it.host_id, it.target_id)}

    def refusal(self, host_id: int) -> str:
        """Name the rule that excludes a host; empty if none does."""
        if any(host_id not in hosts for hosts in self._only):
            rule = f"HOST_{AFFINED}"
        elif host_id in self._never:
            rule = f"HOST_{ANTI_AFFINED}"
        elif host_id in self._taken:
            rule = ANTI_AFFINED
        elif self._anchors and host_id not in self._anchors:
            rule = AFFINED
        else:
            return ""
        return f"Cannot fulfill affinity constraints ({rule} in VM group {self._own.group_id})"

    @cached_property
    def followers(self) -> list[Vm]:
        """The affined VMs that will need room on whichever host this one gets."""
        found = []
        room = FOLLOWERS_SIZE_MAX
        for mate in [] if self._anchors else self._mates[:FOLLOWERS_MAX]:
            if room > 0 and (stored := objects.read_body(self._call.reader, Vm.KIND, mate.vm)):
                found.append(Vm.parse(stored[1]))
                room -= len(stored[1])
        return [
            vm
            for vm in found
            if vm.lifecycle_state.is_on_host or vm.lifecycle_state is State.PENDING
        ]

    def _is_leaving(self, mate: Member) -> bool:
        if mate.destination == NOWHERE:
            return False
        if self._call.view(Host, mate.destination).state != MONITORED:
            return True
        return mate.destination == self._own.host_id and bool(MARKS.get(self._call.reader, mate.vm))


def load(
    call: Call, vm: Vm, *, moves: bool, planned: Mapping[int, int] | None = None
) -> Affinity | None:
    """Return None for a VM without a group.

    Args:
        call: provides the group and its members.
        vm: need not be stored.
        moves: it leaves its host, and affined VMs that must leave too do not hold it back.
        planned: the targets of migrations that have not begun, by VM id.
    """
    if not (own := group_membership.of(vm)) or not (
        group := VmGroup.load(call.reader, own.group_id)
    ):
        return None
    if not group.find_role("NAME", own.role):  # deleted during a dry run
        return None
    rules = Rules(group)
    others = []
    if rules.together[own.role] or rules.apart[own.role]:
        others = [
            it._replace(target_id=planned[it.vm]) if planned and it.vm in planned else it
            for it in MEMBERS.find(call.reader, group_id=group.oid)
            if it.vm != vm.oid
        ]
    if moves:
        own = own._replace(host_id=vm.current_history.hid)
    return Affinity(call, rules, own, others, moves=moves)


def check(call: Call, vm: Vm, host_id: int, *, moves: bool) -> None:
    """Refuse a host that the rules exclude. Another VM may have moved since it was chosen."""
    if (affinity := load(call, vm, moves=moves)) and (reason := affinity.refusal(host_id)):
        raise action_error(f"{reason} on hosts: {host_id}")
