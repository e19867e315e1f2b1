"""OpenNebula's attributes that have no effect here.

A hint is kept with a warning. The others are refused, since the VM would not be the one asked for.
"""

from oned.resources.vms.attributes.topic import Topic
from oned.template.schema import Fields
from oned.template.types import HINT, TEXT, UNSUPPORTED, Unsupported

_OF_NIC: Fields = {"SCRIPT": UNSUPPORTED, "PARENT": UNSUPPORTED, "EXTERNAL_IP": HINT}

OF_ALIAS_AND_PCI: Fields = {
    **_OF_NIC,
    "NETWORK_MODE": Unsupported("manual", "NO"),
    **dict.fromkeys(("FLOATING_IP", "FLOATING_ONLY"), UNSUPPORTED),
}
"""The items of a NIC that an alias and a PCI interface do not support."""

TOPIC = Topic(
    sections={"OS": {"BOOTLOADER": HINT}, "FEATURES": dict.fromkeys(("RAS", "PCIHOLE64"), HINT)},
    devices={
        "DISK": {
            **dict.fromkeys(("SHAREABLE", "LUKS_SECRET"), UNSUPPORTED),
            **dict.fromkeys(("RECOVERY_SNAPSHOT_FREQ", "MOUNT_TAG"), HINT),
        },
        "NIC": _OF_NIC,
    },
    others={
        **dict.fromkeys(("IOMMU", "MEMORY_ENCRYPTION", "DEPLOY_ID"), UNSUPPORTED),
        **dict.fromkeys(("USER_PRIORITY", "SPICE_OPTIONS", "IMPORTED"), HINT),
        "VROUTER_ID": Unsupported("-1").tolerating(TEXT),
    },
)
