"""The attributes and values that zone level 3 does not support.

Those that a topic declares need level 4. The rest are not supported at any level: a hint is
kept with a warning, and the others are refused, since the VM would not be the one asked for.
"""

from oned.config import restricted
from oned.resources.vms.attributes.topic import Topic
from oned.template.schema import Schema
from oned.template.types import HINT, TEXT, UNSUPPORTED, Choice, Unsupported


def _unsupported(*names: str) -> dict[str, Unsupported]:
    """Return field declarations that refuse each of these attributes as unsupported."""
    return dict.fromkeys(names, UNSUPPORTED)


def _hints(*names: str) -> dict[str, Unsupported]:
    """Return field declarations that accept each of these attributes with a warning."""
    return dict.fromkeys(names, HINT)


_TRANSFER_MODE = Unsupported("ssh", "local", "shared", "qcow2")

_BACKUP_CONFIG = Schema(
    {
        "MODE": Unsupported("FULL"),
        "FS_FREEZE": Unsupported("NONE"),
        "INCREMENT_MODE": Unsupported("CBT"),
        **_unsupported("BACKUP_VOLATILE", "KEEP_LAST"),
        "DISK_IDS": Unsupported("-1"),
    }
)
"""Forms send these defaults without asking for a backup."""

REFUSED = Topic(
    singles={"TM_MAD_SYSTEM": _TRANSFER_MODE},
    sections={
        "OS": {
            "ARCH": Choice(
                "x86_64", "i686", later=("aarch64", "arm64", "ppc64", "ppc64le", "s390x")
            ),
            "FIRMWARE": Unsupported("BIOS"),
            **_unsupported("KERNEL", "KERNEL_DS", "INITRD", "INITRD_DS", "UUID"),
            "BOOTLOADER": HINT,
        },
        "FEATURES": {**_unsupported("HYPERV", "IOTHREADS", "GIC"), **_hints("RAS", "PCIHOLE64")},
        "CPU_MODEL": _unsupported("FEATURES"),
        "TOPOLOGY": {
            "PIN_POLICY": Unsupported("NONE"),
            "NODE_AFFINITY": Unsupported("-1"),
            **_unsupported("HUGEPAGE_SIZE", "MEMORY_ACCESS"),
        },
        "VIDEO": _unsupported("IOMMU", "ATS", "RESOLUTION"),
        "RAW": _unsupported("DATA"),
    },
    devices={
        "DISK": {
            "TM_MAD_SYSTEM": _TRANSFER_MODE,
            "SPARSE": Unsupported("YES").tolerating(TEXT),
            **_unsupported(*restricted.IO_LIMITS, "IOTHREAD", "SHAREABLE", "LUKS_SECRET"),
            **_hints("RECOVERY_SNAPSHOT_FREQ", "MOUNT_TAG"),
        },
        "NIC": {
            "NETWORK_MODE": Unsupported("manual", "NO"),
            **_unsupported("SCRIPT", "FLOATING_IP", "FLOATING_ONLY", "PARENT"),
            "EXTERNAL_IP": HINT,
        },
        "CONTEXT": _unsupported("FILES", "FILES_DS", "TOKEN"),
    },
    others={
        "BACKUP_CONFIG": _BACKUP_CONFIG,
        **_unsupported("PCI", "NUMA_NODE", "NIC_ALIAS", "IOMMU", "TPM", "MEMORY_ENCRYPTION"),
        **_unsupported("VMGROUP", "SCHED_ACTION", "SCHED_RANK", "SCHED_DS_RANK", "RANK"),
        **_unsupported("HYPERV_OPTIONS", "DEPLOY_ID"),
        **_hints("USER_PRIORITY", "SPICE_OPTIONS", "IMPORTED"),
        "VROUTER_ID": Unsupported("-1").tolerating(TEXT),
    },
)
