"""Puts refusals in plain words. The API's own texts are OpenNebula's."""

from __future__ import annotations

import re
from collections.abc import Callable

from oned.template.types import INT_MAX

METRICS = {
    "VMS": "VMs",
    "CPU": "CPU",
    "MEMORY": "memory",
    "SYSTEM_DISK_SIZE": "system disks",
    "PCI_DEV": "PCI devices",
    "PCI_NIC": "PCI NICs",
    "IMAGES": "images",
    "SIZE": "space",
    "LEASES": "addresses",
    "RVMS": "VMs",
}
_PLACES = {"DATASTORE": "in datastore", "NETWORK": "in network", "IMAGE": "that use image"}
_NOUNS = {
    "VM": "VM",
    "NET": "network",
    "SECGROUP": "security group",
    "MARKETPLACEAPP": "app",
    "VROUTER": "router",
}
_VERBS = {"USE": "use", "MANAGE": "change", "ADMIN": "administer", "CREATE": "create"}
_MB_IN_GB = 1024


def size(megabytes: float) -> str:
    if megabytes < _MB_IN_GB:
        return f"{megabytes:g} MB"
    return f"{round(megabytes / _MB_IN_GB, 2):.10g} GB"


def is_size(metric: str) -> bool:
    return metric.endswith(("MEMORY", "SIZE"))


def quota_name(item: str, key: str, metric: str) -> str:
    """Name a quota, such as "memory of running VMs" or "addresses in network 3"."""
    base = metric.removeprefix("RUNNING_")
    name = METRICS.get(base, base.lower())
    if base != metric:
        name = "running VMs" if base == "VMS" else f"{name} of running VMs"
    return f"{name} {_PLACES.get(item, 'in cluster')} {key}" if key else name


def _quota(found: re.Match[str]) -> str:
    holder, limit, metric, item, key = found.groups("")
    amount = size(float(limit)) if is_size(metric) else f"{float(limit):.10g}"
    name = quota_name(item, key, metric)
    whose = "your" if holder == "own" else f"the {holder}'s"
    return f"This would exceed {whose} quota for {name}, which is {amount}"


def _right(found: re.Match[str]) -> str:
    right, kind, oid = found.groups("")
    noun = _NOUNS.get(kind, kind.lower())
    what = f"{noun} {oid}" if oid else f"{noun}s"
    return f"You may not {_VERBS[right]} {what}"


def _state(found: re.Match[str]) -> str:
    return f"This cannot be done while the state is “{found[1].replace('_', ' ').capitalize()}”"


_REWRITES: tuple[tuple[str, str | Callable[[re.Match[str]], str]], ...] = (
    (r"^User \[(\d+)\] : user \[\1\] limit", r"own [\1] limit"),
    (r"^User \[\d+\] : ", ""),
    (r'^Error (?:allocating a new [\w ]+\.|performing action "[^"]*":) ', ""),
    (
        r"(own|user|group) \[\d+\] limit of ([\d.]+) reached for (\w+) quota in (\w+)\D*([\d,]*)",
        _quota,
    ),
    (r"Not authorized to perform (USE|MANAGE|ADMIN|CREATE) (\w+)(?: \[(\d+)\])?", _right),
    (r"^\w+ is locked\. \[\d+\]", "It is locked. Unlock it first"),
    (r"^(?:DISK|NIC) \d+: ", ""),
    (r"^It must be in poweroff to restore.*", "Power the VM off first"),
    (r"^.*(?:not available for|wrong|a VM in) state ([A-Z_]+)\.?$", _state),
    (r"Migrate (?:it )?without --live", "Migrate it with a pause"),
    (r": onevm snapshot-delete \d+ ID", ""),
    (r"Use onevm disk-snapshot-create instead", "Take a disk snapshot instead"),
    (r"give its --disk-id", "choose it alone"),
    (r"Cannot set (\w+) to \d+ while the VM runs", r"\1 cannot have this value while the VM runs"),
    (r": (?:it has no MEMORY_MAX|it needs VCPU_MAX and x86)", ""),
    (r"Error getting ([\w ]+) \[(\d+)\]", r"There is no \1 \2"),
    (r"Invalid NAME, char '(.)' is not allowed", r"A name cannot contain \1"),
    (r"Invalid NAME, it cannot be empty", "A name is needed"),
    (
        r"(?:Invalid NAME,|NAME is too long;) max length is (\d+) chars",
        r"Use at most \1 characters",
    ),
    (r"NAME is already taken by \w+ (\d+)", r"This name is taken, by number \1"),
    (r"^Cannot delete [\w ]+\. Can not remove", "You cannot delete"),
    (r"^Cannot process request, ", "The zone cannot take changes now: "),
    (rf"from (\d+) to {INT_MAX}\b", r"from \1 up"),
    (rf" and up to {INT_MAX}\b", ""),
    (r" \(units such as [^)]*\)", ""),
)


def words(text: str) -> str:
    """Rewrite a message of the API as a sentence. One that is not known keeps its words."""
    for pattern, replacement in _REWRITES:
        text = re.sub(pattern, replacement, text)
    text = text.strip()
    if not text[1:2].isupper():  # vCPU
        text = text[:1].upper() + text[1:]
    return text + ("" if text.endswith((".", "?")) else ".")
