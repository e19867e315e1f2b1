"""Checks the rows that belong to a VM: operation, history, groups and abridged XML for lists."""

import re
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress

from oned.fsck import placements
from oned.fsck.content import Content, Derived
from oned.fsck.findings import Finding
from oned.fsck.objects import RECORD, SECURITY_GROUP, VM, VM_GROUP, Key, Object, Unreadable, parse
from oned.model.tables.repairs import Delete, Rewrite
from oned.model.vm_states import ACTIVE, State

_OWNED_ROWS = (
    *((table, "vm") for table in ("migration_routes", "operations")),
    *((table, "oid") for table in ("vm_short_forms", "vm_spellings", "vm_uuids")),
    *((table, "oid >> 32") for table in ("vm_history", "vm_log")),
)
"""The tables whose rows need their VM, each with the SQL expression for the VM's ID.

Closed accounting records are not among them: they outlast a VM that is purged.
"""

_BILLED = (("(0)", VM), ("(1, 2)", "image_pool"), ("(3)", "network_pool"), ("(4)", "vrouter_pool"))
"""The values of ``usage_spans.kind``, with their pool. An open span is billed until it ends."""

_LISTED = ("UID", "GID", "STATE", "LCM_STATE")
_NOWHERE = -1

_SECURITY_GROUPS = Derived(
    "secgroup_vms",
    lambda vm, group: f"VM {vm} in security group {group}",
    lambda vm, _group: [Key(VM, vm).unchanged],
)
_VM_GROUPS = Derived(
    "vmgroup_members",
    lambda group, vm, role, *hosts: f"VM {vm} in role {role} of VM group {group} on hosts {hosts}",
    lambda group, vm, *_: [Key(VM_GROUP, group).unchanged, *placements.sources(vm)],
)


def check(content: Content) -> Iterator[Finding]:
    """Yield findings for rows of missing VMs, and for rows that disagree with their VM."""
    for table, column in _OWNED_ROWS:
        yield from content.orphans(table, column, VM)
    yield from content.orphans("vm_accounting", "vm", VM, only="etime = 0")
    for kinds, pool in _BILLED:
        yield from content.orphans("usage_spans", "oid", pool, f"kind IN {kinds} AND etime = 0")
    yield from content.compare(_VM_GROUPS, _group_members(content))
    if content.has_rows:
        yield from _check_operations(content)
        yield from _check_security_groups(content)
        yield from _check_short_forms(content)
        yield from _check_records(content)


def _group_members(content: Content) -> Iterator[tuple[int, int, str, int, int]]:
    """Yield the expected membership rows of VM groups.

    Each is (group ID, VM ID, role, current host ID, target host ID), with -1 for no host.
    """
    hosts = defaultdict[tuple[int, str], int](lambda: _NOWHERE)
    hosts |= {(placed.vm, placed.role): placed.host_id for placed in placements.on_hosts(content)}
    for oid, vm in content.live_vms.items():
        for named in vm.each("TEMPLATE/VMGROUP"):
            # A VM keeps naming a group that was deleted.
            if (group := named.number("VMGROUP_ID", -1)) in content.pools[VM_GROUP]:
                home = hosts[oid, placements.HOME]
                target = hosts[oid, placements.TARGET]
                yield group, oid, named.text("ROLE"), home, target


def _check_operations(content: Content) -> Iterator[Finding]:
    """Yield findings for ended VMs with an open operation, and VMs in transition without one.

    A VM that is marked READ_ONLY needs no operation.
    """
    kinds = dict(content.select("operations", "vm, kind"))
    for oid, vm in content.pools[VM].items():
        state = vm.state
        is_at_rest = state.value[0] != ACTIVE or state in (State.RUNNING, State.UNKNOWN)
        if oid in kinds and not state.exists:
            text = f"{vm.key} is {state.name}, but has the open operation {kinds[oid]}"
            yield Finding(text, (Delete("operations", (oid,)),), (vm.key.unchanged,))
        elif oid not in kinds and not is_at_rest and "READ_ONLY" not in vm:
            yield Finding(f"{vm.key} is in state {state.name}, but has no operation")


def _security_groups(vm: Object) -> set[int]:
    """Return the IDs of the security groups on the VM's NICs that are in a network."""
    return {
        oid
        for nic in vm.each("TEMPLATE/NIC")
        if "NETWORK_ID" in nic
        for oid in map(int, re.findall(r"[0-9]{1,10}", nic.text("SECURITY_GROUPS")))
    }


def _check_security_groups(content: Content) -> Iterator[Finding]:
    """Yield findings for wrong rows in ``secgroup_vms``, and for VMs that name a missing group."""
    pairs = [
        (oid, group_id) for oid, vm in content.live_vms.items() for group_id in _security_groups(vm)
    ]
    yield from content.compare(_SECURITY_GROUPS, pairs)
    for oid, group in pairs:
        if group not in content.pools[SECURITY_GROUP]:
            yield Finding(f"VM {oid} names security group {group}, which does not exist")


def _check_short_forms(content: Content) -> Iterator[Finding]:
    """Yield a finding for each VM whose abridged XML for lists is missing or outdated.

    Only the elements in ``_LISTED`` are compared.
    """
    up_to_date = set()
    for oid, body in content.scan("vm_short_forms"):
        if vm := content.pools[VM].get(oid):
            with suppress(Unreadable):
                form = parse(vm.key, body)
                listed = {tag: text for tag in _LISTED if (text := form.findtext(tag))}
                if "STATE" in listed and all(vm.text(tag) in ("", listed[tag]) for tag in listed):
                    up_to_date.add(oid)
    for key in (vm.key for oid, vm in content.pools[VM].items() if oid not in up_to_date):
        text = f"the form of {key} in lists is missing or outdated"
        yield Finding(text, (Rewrite(*key),), (key.existing,))


def _check_records(content: Content) -> Iterator[Finding]:
    """Yield findings for live VMs whose current history record is inconsistent.

    It must have a higher number than the earlier records and, while it is open, an accounting row.
    """
    last = dict(content.select("vm_history", "oid >> 32, max(oid) & 0xFFFFFFFF", "GROUP BY 1"))
    accounted = {oid for (oid,) in content.scan("vm_accounting", "oid")}
    for oid, vm in content.live_vms.items():
        number = vm.first(RECORD).number("SEQ", -1)
        if last.get(oid, -2) >= number:
            text = f"{vm.key} has history record {last[oid]}, but its current one is {number}"
            yield Finding(text)
        elif vm.first(RECORD).text("ETIME") == "0" and oid << 32 | number not in accounted:
            text = f"history record {number} of {vm.key} is missing from accounting"
            yield Finding(text, (Rewrite(*vm.key),), (vm.key.existing,))
