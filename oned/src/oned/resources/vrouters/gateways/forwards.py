"""The methods that forward a gateway's ports, or a whole public address, to a VM."""

import re
from collections.abc import Mapping
from typing import NamedTuple

from oned.agent.protocol.gateways import Forward as OnHost
from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, referenced
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import checks, usage
from oned.model.common.ownership import CHOWNED
from oned.resources.networks import filtering, holders, leases, tenancy
from oned.resources.networks.model import Network
from oned.resources.secgroups import rules
from oned.resources.secgroups.model import SecurityGroup
from oned.resources.vm_sets.vrouters import gateway_differences, gateway_rows
from oned.resources.vm_sets.vrouters.gateway_rows import FORWARDS, WHOLE, Forward
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nic_groups, nics
from oned.resources.vrouters.gateways import lifecycle, refusals, subnets
from oned.template import Vector, types
from oned.template.schema import Schema

Items = Mapping[str, str]

FORWARDS_MAX = 256
"""The most forwards of one gateway, since one log entry ends all of them."""

TO_OPEN = "To open it:"
"""In the warning about a closed port, the words before the command that opens it."""

_PORT_MAX = 65535


class _Asked(NamedTuple):
    """The public side of a new forward, and its first port on the VM. ``address`` may be empty."""

    protocol: str
    address: str
    ports: range
    target_port: int


class _Ports(types.Type[range]):
    """A port, or a range of ports."""

    def parse(self, text: str) -> range:
        """Parse ``80``, ``8000:8080`` or ``8000-8080``, or raise ``BadValue``."""
        if match := re.fullmatch(r"([0-9]{1,5})(?:[:-]([0-9]{1,5}))?", types.bare(text)):
            first, last = int(match[1]), int(match[2] or match[1])
            if 1 <= first <= last <= _PORT_MAX:
                return range(first, last + 1)
        raise types.BadValue(f"a port from 1 to {_PORT_MAX}, or a range such as 8000:8080")

    def format(self, value: range) -> str:
        """Render a port as ``80``, and a range as ``8000:8080``."""
        return f"{value[0]}:{value[-1]}" if len(value) > 1 else str(value[0])


_ID = types.Integer()
PORTS = _Ports()
PORT = types.Integer(1, _PORT_MAX)
_PROTOCOL = types.Choice("TCP", "UDP", WHOLE)
_SCHEMA = Schema(
    {
        "VM_ID": _ID,
        "NIC_ID": _ID,
        "PROTOCOL": _PROTOCOL,
        "PUBLIC_IP": types.IP4,
        "PUBLIC_PORT": PORTS,
        "PORT": PORT,
    },
    closed=True,
)


def add(call: Call, oid: int, given: TemplateArgument) -> int:
    """Handle ``one.vrouter.addforward``, and return the forward's ID.

    Needs MANAGE on the gateway and on the VM. A whole address also needs USE on the public
    network, and counts in the quotas of the gateway's owner.
    """
    router = call.load_authorized(VirtualRouter, oid, Right.MANAGE)
    if not lifecycle.is_gateway(call, oid):
        raise action_error("Only a gateway has forwards. This router's VMs do their own")
    checks.review(call, _SCHEMA, text := given.accept())
    with referenced(), checks.about("VM_ID"):
        vm = call.load_authorized(Vm, checks.required(text, "VM_ID", _ID), Right.MANAGE)
    nic = _target(vm, router.nics[0], checks.optional(text, "NIC_ID", _ID, None))
    protocol = checks.optional(text, "PROTOCOL", _PROTOCOL, "TCP")
    address = str(checks.optional(text, "PUBLIC_IP", types.IP4, ""))
    ports, target_port = _ports(text, protocol)
    with Draft(call) as draft:
        forward = _insert(draft, router, vm, nic, _Asked(protocol, address, ports, target_port))
    _warn_if_closed(call, vm, nic, forward)
    return forward.id


def reinstate(draft: Draft, router: VirtualRouter, vm: Vm, lost: OnHost) -> None:
    """Store a forward that a restore has lost. ``vm`` leases its target. Refuse an invalid one."""
    protocol = lost["protocol"].upper()
    given = {"PUBLIC_PORT": f"{lost['first']}:{lost['last']}", "PORT": str(lost["target_port"])}
    ports, target_port = _ports({} if protocol == WHOLE else given, protocol)
    inside = router.nics[0]
    own = [it for it in nics.with_aliases(vm) if _is_target(it, inside)]
    nic = next((it for it in own if it["IP"] == lost["target"]), None)
    if nic is None:
        raise action_error(f"VM {vm.oid} has no NIC with the address {lost['target']}")
    _insert(draft, router, vm, nic, _Asked(protocol, lost["address"], ports, target_port))


def _insert(draft: Draft, router: VirtualRouter, vm: Vm, nic: Items, asked: _Asked) -> Forward:
    """Store and return a new forward to a VM's NIC, and lease its address if it is a whole one."""
    gateway_differences.require_settled(draft, router.oid)
    if (outside := lifecycle.sides(router)[1]) is None:
        raise action_error(
            f"The gateway has no public network. Use: onevrouter nic-attach {router.oid}"
        )
    forward = Forward(
        id=draft.new_id(FORWARDS.name),
        router_id=router.oid,
        protocol=asked.protocol,
        address=outside["VROUTER_IP"],
        network_id=int(outside["NETWORK_ID"]),
        range_id=int(outside["VROUTER_AR_ID"]),
        first_port=asked.ports[0],
        last_port=asked.ports[-1],
        vm=vm.oid,
        nic_id=int(nic["NIC_ID"]),
        target=nic["IP"],
        target_port=asked.target_port,
    )
    _check_conflicts(forward, draft.find(FORWARDS, router_id=router.oid), asked.address)
    if asked.protocol == WHOLE:
        forward = _leased(draft, router, forward, asked.address)
    draft.put(FORWARDS, forward, is_new=True)
    return forward


def _is_target(nic: Items, inside: Items) -> bool:
    """Return True if a VM's NIC has an IPv4 address of its own in a gateway's network."""
    is_inside = inside["NETWORK_ID"] in (nic["NETWORK_ID"], nic.get("PARENT_NETWORK_ID"))
    return is_inside and "IP" in nic and "SHARED" not in nic


def _target(vm: Vm, inside: Items, nic_id: int | None) -> Vector:
    """Return the VM's NIC ``nic_id``, or else its first one, in the gateway's network."""
    for nic in nics.with_aliases(vm) if vm.lifecycle_state.exists else ():
        if _is_target(nic, inside) and nic_id in (None, int(nic["NIC_ID"])):
            return nic
    which = "NIC" if nic_id is None else f"NIC {nic_id}"
    raise action_error(
        f"VM {vm.oid} has no {which} with an IPv4 address in the network “{inside['NETWORK']}”",
        attribute="VM_ID" if nic_id is None else "NIC_ID",
    )


def _ports(text: checks.Values, protocol: str) -> tuple[range, int]:
    """Return a forward's public ports, and the VM's port for the first one; 0 for an address."""
    if protocol == WHOLE:
        if key := next((it for it in ("PUBLIC_PORT", "PORT") if text.get(it, "")), ""):
            raise action_error(f"A whole address is forwarded without {key}", attribute=key)
        return range(1), 0
    ports = checks.required(text, "PUBLIC_PORT", PORTS)
    first = checks.optional(text, "PORT", PORT, ports[0])
    if first + len(ports) - 1 > _PORT_MAX:
        raise action_error(f"The VM's ports would end above {_PORT_MAX}", attribute="PORT")
    return ports, first


def _check_conflicts(new: Forward, others: list[Forward], address: str) -> None:
    """Refuse a forward that collides with its gateway's ``others``, or has the wrong address.

    ``new`` still has the gateway's own address, and ``address`` is the one asked for, if any.
    """
    if len(others) >= FORWARDS_MAX:
        raise action_error(f"A gateway has {FORWARDS_MAX} forwards at most. Use ranges of ports")
    if address and (address == new.address) == (new.protocol == WHOLE):
        raise action_error(
            f"Ports are forwarded from the gateway's own address, {new.address}, and a whole"
            " address must be another one",
            attribute="PUBLIC_IP",
        )
    for other in (it for it in others if it.protocol == new.protocol):
        if new.protocol == WHOLE:
            if other.target == new.target:
                raise action_error(
                    f"Forward {other.id} already gives this NIC the address {other.address}",
                    attribute="NIC_ID",
                )
        elif other.first_port <= new.last_port and new.first_port <= other.last_port:
            raise action_error(
                f"Forward {other.id} already has the {new.protocol} port"
                f" {max(other.first_port, new.first_port)}",
                attribute="PUBLIC_PORT",
            )


def _leased(draft: Draft, router: VirtualRouter, forward: Forward, address: str) -> Forward:
    """Lease ``address``, or the next free one, for a whole forward. Return the forward with it."""
    with referenced():
        public = draft.edit(Network, forward.network_id)
    tenancy.authorize_lease(draft.call, public)
    gateway_rows.revive(draft, router.oid, public.oid, address)
    holder = holders.of(ObjectType.VROUTER, router.oid)
    with checks.about("PUBLIC_IP"), refusals.explained(draft, public, address):
        lease = leases.take(draft, public, holder, checks.given({"IP": address}))
        subnets.check_public(public, lease)
        if subnets.segment(public, lease.range.id) != subnets.segment(public, forward.range_id):
            raise action_error(
                f"Address range {lease.range.id} has another bridge or VLAN than {forward.address}."
                " Give a PUBLIC_IP beside that address"
            )
    usage.charge(draft, router.uid, router.gid, gateway_rows.quota_usage([forward]))
    return forward._replace(
        address=lease.range.address(lease.offset)["IP"], range_id=lease.range.id
    )


def _warn_if_closed(call: Call, vm: Vm, nic: Items, forward: Forward) -> None:
    """Tell the caller unless the NIC's security groups let a forward's ports in.

    The advised commands open just those ports, and close nothing, not even for a moment.
    """
    carrier = next(
        (it for it in vm.spec.vectors("NIC") if it["NIC_ID"] == nic.get("PARENT_ID")), nic
    )
    if forward.protocol == WHOLE or not filtering.is_filtered(carrier):
        return
    first = forward.target_port
    last = first + forward.last_port - forward.first_port
    spans = (
        span
        for group in SecurityGroup.load_all(call.reader, filtering.group_ids(carrier))
        for rule in (() if group.read_only else rules.read_all(group.template))
        if rule["is_inbound"] and rule["protocol"] in ("ALL", forward.protocol)
        for span in rule["spans"] or [[1, _PORT_MAX]]
    )
    closed = first
    for start, end in sorted(spans):
        if start <= closed <= end:
            closed = end + 1
    if closed > last:
        return
    ports = PORTS.format(range(first, last + 1))
    name = f"{forward.protocol.lower()}-{ports.replace(':', '-')}-forward-{forward.id}"
    rule = f"RULE=[RULE_TYPE=INBOUND, PROTOCOL={forward.protocol}, RANGE={ports}]"
    attached = [filtering.DEFAULT, name] if nic_groups.is_replaceable(call, carrier) else [name]
    commands = " && ".join(f"onevm sg-attach {vm.oid} {carrier['NIC_ID']} {it}" for it in attached)
    call.warn(
        f"The security groups of VM {vm.oid} drop {forward.protocol} port {closed}. {TO_OPEN} echo"
        f" 'NAME={name} {rule}' | onesecgroup create && {commands}"
    )


def remove(call: Call, oid: int, forward_id: int) -> int:
    """Handle ``one.vrouter.delforward``. MANAGE on the forward's VM is enough too."""
    router = call.load(VirtualRouter, oid) if oid >= 0 else None
    forward = FORWARDS.get(call.reader, forward_id)
    if forward and forward.router_id != oid:
        forward = None
    if not (
        router and forward and call.may(needs(Right.MANAGE, call.view(Vm, forward.vm), Vm.KIND))
    ):
        call.load_authorized(VirtualRouter, oid, Right.MANAGE)
    if forward is None:
        raise action_error(f"The router has no forward {forward_id}", attribute="FORWARD_ID")
    with Draft(call) as draft:
        gateway_differences.require_settled(draft, oid)
        gateway_rows.end_forward(draft, forward)
    return oid


def end_before_chown(draft: Draft, router: VirtualRouter, uid: int) -> None:
    """End the forwards of a gateway that is about to go to user ``uid``, except to its VMs.

    This is no ``CHOWNED`` reaction, because a transfer of all that a user owns moves the VMs last.
    """
    if uid >= 0 and uid != router.uid:
        for forward in draft.find(FORWARDS, router_id=router.oid):
            if draft.call.view(Vm, forward.vm).uid != uid:
                _end(draft, forward)


def _end(draft: Draft, forward: Forward) -> None:
    """End a forward whose VM and gateway get different owners, and tell the caller."""
    gateway_rows.end_forward(draft, forward)
    draft.call.warn(f"Forward {forward.id} from {forward.address} has ended")


@CHOWNED.of(Vm)
def _end_for_new_owner(draft: Draft, vm: Vm) -> None:
    """End the forwards to a VM that has gone to another user, unless that one owns the gateway."""
    forwards = draft.find(FORWARDS, vm=vm.oid)
    if forwards and draft.call.view(Vm, vm.oid).uid != vm.uid:
        for forward in forwards:
            if draft.edit(VirtualRouter, forward.router_id).uid != vm.uid:
                _end(draft, forward)
