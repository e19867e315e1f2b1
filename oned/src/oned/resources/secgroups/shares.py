"""Divides the budget of a host's rule set among the owners of its VMs, by max-min fairness.

A host loads all rules in one transaction, so without a budget one user could make that fail for
all. Nothing is withheld while everything fits. Otherwise the heaviest users lose their newest VMs'
rules, and never one who needs less than an equal share. Rules only allow, so this opens nothing.

A ``_Need`` is one part of the rule set, such as a port or a security group, with the weight that it
takes from the budget. The generators here also yield integers: estimates of their CPU cost, by
which the server decides when to pause them.
"""

import heapq
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from oned.agent.protocol.rulesets import Port
from oned.model.calls.slices import Steps
from oned.resources.secgroups import peers
from oned.resources.secgroups.compiled import Addresses, Compiler, Group

BUDGET = 65_536
"""The highest weight of a host's rule set. That is 10 MB, and loads in about three seconds."""

_MACS_PER_RULE = 8
"""So many elements of an nftables set take the room of one rule."""

Vms = Mapping[int, Mapping[str, Port]]
"""The ports of VMs by their IDs, oldest first."""


class _Need(NamedTuple):
    """A part of the rule set, which other VMs may need too."""

    part: Group | Addresses | tuple[str, ...] | str
    weight: int


def admit(compiler: Compiler, by_user: Mapping[int, Vms]) -> Steps[set[int]]:
    """Return the IDs of the VMs whose rules fit in the budget.

    ``by_user`` has the ports of each user's VMs. Compiling stops for a user at the first part that
    does not fit, so the work is bounded.
    """
    admitted = set[int]()
    paid = set[object]()
    left = BUDGET
    needs = {uid: _needs(compiler, vms, admitted) for uid, vms in by_user.items()}
    queue = [(0, uid, _Need("", 0)) for uid in sorted(by_user)]
    while queue:
        used, uid, need = heapq.heappop(queue)
        if need.part not in paid:
            if need.weight > left:
                continue
            left -= need.weight
            paid.add(need.part)
        for step in needs[uid]:
            if not isinstance(step, _Need):
                yield step
            elif step.part not in paid:
                heapq.heappush(queue, (used + step.weight, uid, step))
                break
    return admitted


def _needs(compiler: Compiler, vms: Vms, admitted: set[int]) -> Iterator[_Need | int | None]:
    """Yield a ``_Need`` for each part of the rule set that ``vms`` need, and cost estimates.

    A VM is added to ``admitted`` when the consumer continues past that VM's last part.
    """
    for vm, ports in vms.items():
        for tap, port in ports.items():
            yield _Need(tap, 1 + len(port["macs"]) + len(port["ips"]))
            yield _Need(tuple(port["groups"]), 2 * (1 + len(port["groups"])))
            if key := (yield from admitted_peers(compiler, port)):
                macs = (yield from compiler.peers(peers.network_of(key))).get(key)
                switch = port["bridge"] if port.get("is_on_switch") else ""
                yield _Need(
                    f"peers {switch} {key}", 2 + len(macs) // (1 if switch else _MACS_PER_RULE)
                )
        for oid in sorted(
            {int(group_id) for port in ports.values() for group_id in port["groups"]}
        ):
            group = yield from compiler.group(oid)
            yield _Need(group, group.weight)
            for network_id in group.network_ids:
                addresses = yield from compiler.network(network_id)
                yield _Need(addresses, addresses.weight)
            yield 16 * (1 + len(group.network_ids))
        yield from _flows(compiler, [it for it in ports.values() if it.get("is_on_switch")])
        admitted.add(vm)


def admitted_peers(compiler: Compiler, port: Port) -> Steps[str]:
    """Return the key of a port's peers if one of its groups lets them in, and else ""."""
    for oid in port["groups"] if "peers" in port else ():
        if (yield from compiler.group(int(oid))).admits_peers:
            return port["peers"]
    return ""


def _flows(compiler: Compiler, ports: list[Port]) -> Iterator[_Need | int | None]:
    """Yield a ``_Need`` for each security group on each bridge of ``ports``, and cost estimates.

    Each Open vSwitch bridge has its own copy of a group. The weight is the number of flows, since a
    flow can match only a prefix, not a range.
    """
    for bridge, oid in sorted({(it["bridge"], oid) for it in ports for oid in it["groups"]}):
        group = yield from compiler.group(int(oid))
        weight = group.flows
        for network_id in group.network_ids:
            weight += 2 * (yield from compiler.network(network_id)).flows  # in and out
        yield _Need(f"{bridge} {oid}", weight)
        yield 16 * (1 + len(group.network_ids))


def closed(port: Port) -> Port:
    """Return a copy of ``port`` without security groups, which passes only ARP and the like.

    Its spoofing filters are reduced to the first MAC and IP address.
    """
    return {**port, "groups": [], "macs": port["macs"][:1], "ips": port["ips"][:1]}
