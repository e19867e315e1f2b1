"""The machine with its firmware, CPU, video and TPM; tuning of disks; raw XML."""

from oned.resources.settings.vm_settings import fields, fragments, io_limits
from oned.resources.settings.vm_settings.fields import OrOff
from oned.resources.vms.attributes.topic import Topic
from oned.template.types import BOOLEAN, Pattern

_WORD = Pattern(r"\w[\w.-]{0,63}", "a word")
"""A host may know machine types and CPU models that the server does not."""

TOPIC = Topic(
    singles={
        "HYPERV_OPTIONS": OrOff(fragments.HYPERV["HYPERV_OPTIONS"]),
        "HYPERV_TIMERS": OrOff(fragments.HYPERV["HYPERV_TIMERS"]).lenient(),
    },
    sections={
        "OS": {
            **fields.OS,
            "MACHINE": fields.OS["MACHINE"].tolerating(_WORD),
            "FIRMWARE_SECURE": BOOLEAN.lenient(),
        },
        "FEATURES": {**fields.FEATURES, **dict.fromkeys(fields.SWITCHES, BOOLEAN.lenient("NO"))},
        "CPU_MODEL": {**fields.CPU, "MODEL": fields.CPU_MODEL.tolerating(_WORD)},
        "VIDEO": fields.VIDEO,
        "TPM": fields.TPM,
        "RAW": {"DATA": OrOff(fragments.UNVALIDATED)},
    },
    devices={"DISK": {**io_limits.FIELDS, "IOTHREAD": fields.IO_THREADS}},
)
