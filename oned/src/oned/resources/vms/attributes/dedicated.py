"""NUMA pinning, huge pages and PCI passthrough."""

from oned.config.restricted import BANDWIDTH_LIMITS, FILTERS
from oned.resources.settings.dedication_settings import SHORT_ADDRESS, PciId
from oned.resources.settings.vm_settings.fields import OrOff
from oned.resources.vms.attributes.core import CORE, VCPUS_MAX
from oned.resources.vms.attributes.topic import Topic
from oned.resources.vms.attributes.unsupported import OF_ALIAS_AND_PCI
from oned.template.types import HINT, NEVER, TEXT, UNSUPPORTED, Choice, Integer, Size

PCI_MAX = 16
CELLS_MAX = 32
PINNING = ("THREAD", "CORE", "SHARED")
PCI_IDS = ("VENDOR", "DEVICE", "CLASS")

TOPIC = Topic(
    sections={
        "TOPOLOGY": {
            "PIN_POLICY": Choice("NONE", *PINNING),
            "NODE_AFFINITY": Integer(-1, 1023),
            "HUGEPAGE_SIZE": OrOff(Size(1, 16 * 1024)),
            "MEMORY_ACCESS": OrOff(Choice("shared", "private")),
        }
    },
    devices={
        "NUMA_NODE": {
            "TOTAL_CPUS": Integer(1, VCPUS_MAX),
            "MEMORY": Size(1),
            "DISTANCE": NEVER.tolerating(TEXT),
        },
        "PCI": {
            **CORE.devices["NIC"],
            **OF_ALIAS_AND_PCI,
            **dict.fromkeys(PCI_IDS, PciId()),
            "SHORT_ADDRESS": SHORT_ADDRESS,
            "TYPE": Choice("NIC"),
            **dict.fromkeys((*BANDWIDTH_LIMITS, *FILTERS, "SECURITY_GROUPS"), UNSUPPORTED),
            **dict.fromkeys(("ROOT", "VM_BUS", "TRUST"), HINT),
            "PROFILE": UNSUPPORTED,
            "SPOOFCHK": NEVER.tolerating(UNSUPPORTED),  # YES asks for a protection
        },
    },
    most={"NUMA_NODE": CELLS_MAX, "PCI": PCI_MAX},
)
