"""Everyday words for sizes, quotas, objects and states, as in a failure's ``reason``."""

from functools import cache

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
_STATES = {
    "HOLD": "On hold",
    "POWEROFF": "Powered off",
    "DONE": "Terminated",
    "CLONING": "Copying images",
    **dict.fromkeys(("MIGRATE", "SAVE_MIGRATE", "PROLOG_MIGRATE", "BOOT_MIGRATE"), "Migrating"),
    "PROLOG": "Preparing disks",
    "BOOT": "Booting",
    "SAVE_STOP": "Stopping",
    "SAVE_SUSPEND": "Suspending",
    **dict.fromkeys(("EPILOG_STOP", "EPILOG_UNDEPLOY"), "Storing disks"),
    **dict.fromkeys(("EPILOG", "CLEANUP"), "Cleaning up"),
    "SHUTDOWN": "Shutting down",
    **dict.fromkeys(("HOTPLUG_SNAPSHOT", "DISK_SNAPSHOT"), "Changing snapshots"),
    "HOTPLUG_SAVEAS": "Saving a disk",
    "HOTPLUG_RESIZE": "Resizing",
    "HOTPLUG": "Changing devices",
    "DISK_RESIZE": "Resizing a disk",
    "BACKUP": "Backing up",
    "RESTORE": "Restoring",
}
"""By the beginning of a state's name. The first that matches counts."""
_MB_IN_GB = 1024


def size(megabytes: float) -> str:
    """Format a size in MB or GB, such as "1.5 GB"."""
    if megabytes < _MB_IN_GB:
        return f"{megabytes:g} MB"
    return f"{round(megabytes / _MB_IN_GB, 2):.10g} GB"


def is_size(metric: str) -> bool:
    """Return True if a quota metric is an amount of memory or disk space."""
    return metric.endswith(("MEMORY", "SIZE"))


def quota_name(item: str, key: str, metric: str) -> str:
    """Name a quota, such as "memory of running VMs". ``key`` names the network or other place."""
    base = metric.removeprefix("RUNNING_")
    name = METRICS.get(base, base.lower())
    if base != metric:
        name = "running VMs" if base == "VMS" else f"{name} of running VMs"
    return f"{name} {_PLACES.get(item, 'in cluster')} {key}" if key else name


def noun(word: str) -> str:
    """Return the everyday name of a kind of object, such as "VM" for "virtual machine"."""
    return _NOUNS.get(word, word)


@cache
def state(name: str) -> str:
    """Return the everyday name of a VM's state, such as "Powered off" for POWEROFF."""
    label = next(
        (words for start, words in _STATES.items() if name.startswith(start)), name.capitalize()
    )
    return f"{label} failed" if name.endswith("_FAILURE") else label


def in_state(name: str) -> str:
    """Return the message that an action is impossible in the VM state ``name``."""
    return f"This cannot be done while the state is “{state(name)}”"


def sentence(text: str) -> str:
    """Return ``text`` stripped, capitalized, and ending in a full stop unless it ends in "?".

    A first word such as "vCPU" keeps its case.
    """
    text = text.strip()
    if not text[1:2].isupper():  # vCPU
        text = text[:1].upper() + text[1:]
    return text + ("" if text.endswith((".", "?")) else ".")
