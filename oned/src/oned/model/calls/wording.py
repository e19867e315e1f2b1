"""Everyday words for sizes, quotas, objects and states, as in a failure's ``reason``."""

from __future__ import annotations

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
    "virtual machine": "VM",
    "virtual machine template": "template",
    "virtual network": "network",
    "virtual network template": "network template",
    "virtual router": "router",
    "marketplaceapp": "app",
    "vm group": "VM group",
}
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


def noun(word: str) -> str:
    """Name a kind of object, given OpenNebula's word for it."""
    return _NOUNS.get(word, word)


def in_state(state: str) -> str:
    return f"This cannot be done while the state is “{state.replace('_', ' ').capitalize()}”"


def sentence(text: str) -> str:
    """Give a text a capital letter and a full stop."""
    text = text.strip()
    if not text[1:2].isupper():  # vCPU
        text = text[:1].upper() + text[1:]
    return text + ("" if text.endswith((".", "?")) else ".")
