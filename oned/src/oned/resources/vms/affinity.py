"""Decides which hosts the affinity rules of a VM's group allow for the VM.

Affined VMs must share a host, and anti-affined ones must not. A migrating VM keeps anti-affined VMs
off both of its hosts, and draws affined ones to its target.
"""

from collections.abc import Mapping
from functools import cached_property

from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, action_error
from oned.model.pools import objects
from oned.model.vm_states import State
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.vmgroups.model import MEMBERS, NOWHERE, Member, VmGroup
from oned.resources.vmgroups.rules import AFFINED, ANTI_AFFINED, Rules
from oned.resources.vms.lifecycle import group_membership
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.migration.tables import MARKS

FOLLOWERS_MAX, FOLLOWERS_SIZE_MAX = 64, 1 << 20
"""Limits for ``Affinity.followers``: the VMs that it reads, and the total length of their XML."""


class Affinity:
    """The hosts that a group allows for one of its VMs. See ``load``."""

    def __init__(
        self, call: Call, rules: Rules, own: Member, others: list[Member], *, moves: bool
    ) -> None:
        """Compute the hosts that the rules require and exclude for the member ``own``.

        ``others`` are the group's other members. ``moves`` is True if the VM is leaving its host:
        affined VMs that must leave their host too then do not tie it to that host.
        """
        self._call = call
        self._own = own
        self._mates = [member for member in others if member.role in rules.together[own.role]]
        staying = (mate for mate in self._mates if not (moves and self._is_leaving(mate)))
        self._anchors = {mate.destination for mate in staying} - {NOWHERE}
        # The first VM to be placed determines the host of its affined VMs, so their rules apply
        # too.
        roles = {own.role, *(mate.role for mate in self._mates if not self._anchors)}
        self._only = [hosts for role in roles if (hosts := rules.hosts(role, AFFINED))]
        self._never = {host for role in roles for host in rules.hosts(role, ANTI_AFFINED)}
        apart = {other for role in roles for other in rules.apart[role]}
        rivals = (member for member in others if member.role in apart)
        self._taken = {host for rival in rivals for host in (rival.host_id, rival.target_id)}

    def refusal(self, host_id: int) -> str:
        """Return an error message that names the rule excluding a host, or "" if it is allowed."""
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
        """The pending or deployed affined VMs that will need room on this VM's next host.

        Empty if an affined VM already determines the host. A large group is cut off at
        ``FOLLOWERS_MAX`` VMs, or at ``FOLLOWERS_SIZE_MAX`` characters of XML.
        """
        vms = []
        room = FOLLOWERS_SIZE_MAX
        for mate in [] if self._anchors else self._mates[:FOLLOWERS_MAX]:
            if room > 0 and (stored := objects.read_body(self._call.reader, Vm.KIND, mate.vm)):
                vms.append(Vm.parse(stored[1]))
                room -= len(stored[1])
        return [
            vm for vm in vms if vm.lifecycle_state.is_on_host or vm.lifecycle_state is State.PENDING
        ]

    def _is_leaving(self, mate: Member) -> bool:
        """Return True if the affined VM ``mate`` is expected to leave its host.

        That is so if its host is not in state MONITORED. It is also so if ``mate`` is marked for
        rescheduling, and shares its host with the VM that is being placed.
        """
        if mate.destination == NOWHERE:
            return False
        if self._call.view(Host, mate.destination).state != MONITORED:
            return True
        return mate.destination == self._own.host_id and bool(MARKS.get(self._call.reader, mate.vm))


def load(
    call: Call, vm: Vm, *, moves: bool, planned: Mapping[int, int] | None = None
) -> Affinity | None:
    """Load the affinity constraints of a VM. Return None if it has no existing group and role.

    Args:
        call: provides the group and its members.
        vm: need not be stored.
        moves: the VM leaves its host, and affined VMs that must leave too do not hold it back.
        planned: the target host IDs of migrations that have not begun, by VM ID.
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
            member._replace(target_id=planned[member.vm])
            if planned and member.vm in planned
            else member
            for member in MEMBERS.find(call.reader, group_id=group.oid)
            if member.vm != vm.oid
        ]
    if moves:
        own = own._replace(host_id=vm.current_history.hid)
    return Affinity(call, rules, own, others, moves=moves)


def mates(call: Call, vm: Vm) -> list[Member]:
    """Return the other members of a VM's group that must share its host, wherever they are."""
    own = group_membership.of(vm)
    group = VmGroup.load(call.reader, own.group_id) if own else None
    if not (own and group and (roles := Rules(group).together.get(own.role))):
        return []
    members = MEMBERS.find(call.reader, group_id=group.oid)
    return [member for member in members if member.role in roles and member.vm != vm.oid]


def held_by(oid: int) -> Failure:
    """Return the refusal for a VM that stays on its host because the affined VM ``oid`` does."""
    return action_error(f"It must stay with VM {oid}, to which it is affined")


def check(
    call: Call, vm: Vm, host_id: int, *, moves: bool, planned: Mapping[int, int] | None = None
) -> None:
    """Raise ``Failure`` if the rules of the VM's group exclude the host ``host_id``.

    ``moves`` is True if the VM is leaving its current host. Affined VMs that must leave their host
    too are then ignored. The check is needed because another VM may have moved since the host was
    chosen. ``planned`` is as for ``load``.
    """
    affinity = load(call, vm, moves=moves, planned=planned)
    if affinity and (reason := affinity.refusal(host_id)):
        raise action_error(f"{reason} on hosts: {host_id}")
