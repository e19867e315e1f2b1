"""The machine with its firmware, CPU, video and TPM; tuning of disks; raw XML."""

from __future__ import annotations

from oned.resources.vm_settings import fields, fragments, io_limits
from oned.resources.vm_settings.fields import OrOff
from oned.resources.vms.attributes.topic import Topic

TOPIC = Topic(
    singles={name: OrOff(kind) for name, kind in fragments.HYPERV.items()},
    sections={
        "OS": fields.OS,
        "FEATURES": fields.FEATURES,
        "CPU_MODEL": fields.CPU,
        "VIDEO": fields.VIDEO,
        "TPM": fields.TPM,
        "RAW": {"DATA": OrOff(fragments.UNVALIDATED)},
    },
    devices={"DISK": {**io_limits.FIELDS, "IOTHREAD": fields.IO_THREADS}},
)
