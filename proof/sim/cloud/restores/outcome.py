"""The rules for a zone at rest, whose differences have been reclaimed."""

from collections.abc import Collection

from oned import fsck
from proof.sim.cloud.checks import (
    accounts,
    backups,
    devices,
    domains,
    firewall,
    placements,
    snapshots,
)
from proof.sim.cloud.evidence import Evidence, Findings
from proof.sim.cloud.restores.guests import disk_name
from proof.sim.cloud.restores.world import RestoreWorld

_OF_ANY_ZONE = (
    *(domains.after_entry, domains.at_rest, devices.after_entry, devices.at_rest),
    *(accounts.after_entry, placements.after_entry, placements.at_rest),
    *(firewall.after_entry, firewall.unfinished, snapshots.after_entry, backups.after_entry),
)
_WAIVED = ("quotas are enforced", "no host is overcommitted")
"""A guest that exists is reclaimed even beyond these limits."""


def check(world: RestoreWorld, named: Collection[int]) -> Findings:
    """Check a zone that still lists the VMs with the IDs ``named``."""
    judge, tables = world.judge, world.judge.tables
    for name, host, domain in judge.guests.running():
        vm = tables.vm_named(name)
        is_managed = vm is not None and vm.host == host.name and not vm.is_locked
        if not is_managed and int(domain.name.removeprefix("one-")) not in named:
            yield "every guest is managed or named", f"{name} runs on {host.name}, as {vm}"
    for finding in fsck.check(world.rules.ledger.reference):
        if not finding.is_warning:
            yield "fsck finds nothing", finding.text
    if named:
        return
    known = {disk_name(vm, disk) for vm in tables.live_vms for disk in vm.disks}
    for disk in sorted(judge.guests.last_writes.keys() - known):
        if disk.startswith("disk "):  # No record describes an image that no VM uses.
            yield "every disk is managed or named", disk
    evidence = Evidence(tables, world.hosts, judge.requests)
    for rules in _OF_ANY_ZONE:
        yield from ((rule, text) for rule, text in rules(evidence) if rule not in _WAIVED)


def unbootable(world: RestoreWorld) -> Findings:
    """Find the VMs that have data, and neither run nor wait for a host although they should."""
    for vm in world.judge.tables.live_vms:
        has_data = any(disk.endswith(f" of {vm.name}") for disk in world.judge.guests.last_writes)
        if has_data and vm.state not in ("RUNNING", "PENDING", "HOLD"):
            yield "a reclaimed VM can start", f"{vm}: {vm.xml.findtext('USER_TEMPLATE/ERROR')}"
