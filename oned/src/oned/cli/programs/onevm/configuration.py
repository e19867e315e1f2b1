"""Commands that change the size and the settings of a VM."""

from oned.cli.declare import vm_options
from oned.cli.declare.parameters import FILE, Flag, Given, TemplateFile, attributes, template_text
from oned.cli.declare.program import Command, Edit, On

_VECTORS = ("OS", "FEATURES", "INPUT", "GRAPHICS", "VIDEO", "RAW", "CPU_MODEL", "TPM", "CONTEXT")


def _size(given: Given) -> str:
    """Return template text with the CPU, VCPU and MEMORY that the options set."""
    return template_text(*attributes(given, CPU="--cpu", VCPU="--vcpu", MEMORY="--memory").items())


COMMANDS = (
    Command(
        "resize",
        "Change the CPU and memory of a VM.\n\n"
        "While it runs, vCPUs and memory can change up to its VCPU_MAX and MEMORY_MAX.",
        "Resizing VM",
        On.ONE,
        parameters=(
            TemplateFile((FILE, *vm_options.CAPACITY), _size),
            Flag("-e", "--enforce", "Refuse if the host lacks the capacity (always, for users)"),
        ),
    ),
    Edit(
        "updateconf",
        f"Change these attributes of a VM: {', '.join(_VECTORS)}, BACKUP_CONFIG.\n\n"
        "A running guest gets a new context at once, and the rest after a poweroff.",
        (*(f"TEMPLATE/{name}" for name in _VECTORS), "BACKUPS/BACKUP_CONFIG[MODE]"),
        appends=True,
        shows_vectors=True,
    ),
    Edit(
        "nic-update",
        "Change the bandwidth limits of a network interface.",
        ("TEMPLATE/NIC[NIC_ID='{}']",),
        method="updatenic",
        appends=True,
        shows_vectors=True,
        part="nicid",
    ),
)
