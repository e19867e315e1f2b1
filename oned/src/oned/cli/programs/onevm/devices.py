"""Commands that attach and detach disks, NICs and PCI devices."""

from oned.cli.declare.parameters import (
    FILE,
    Argument,
    Given,
    Option,
    TemplateFile,
    attributes,
    integer,
    template_text,
)
from oned.cli.declare.program import Command, On

_DISK_OPTIONS = (
    FILE,
    Option("-i", "--image", "id|name", "The image", of="image"),
    Option("-t", "--target", "device", "Its name in the guest, such as vdb"),
    Option("", "--prefix", "prefix", "Its bus: vd (virtio), sd (SCSI) or hd (IDE)"),
    Option("", "--cache", "mode", "Its cache mode, such as none or writeback"),
    Option("", "--discard", "mode", "Whether discards free space: unmap or ignore"),
)
_PCI_OPTIONS = (
    Option("", "--pci", "short_address", "The PCI device at this address, such as 81:00.2"),
    Option("", "--pci_vendor", "id", "A PCI device of this vendor, such as 10de"),
    Option("", "--pci_device", "id", "A PCI device of this model"),
    Option("", "--pci_class", "id", "A PCI device of this class, such as 0302"),
)
_NIC_OPTIONS = (
    FILE,
    Option("-n", "--network", "id|name", "The virtual network", of="vnet"),
    Option("-i", "--ip", "ip", "Its address (default: the next free one)"),
    Option("", "--nic_name", "name", "Its name"),
    Option("-a", "--alias", "name", "Add only an address to this interface, such as NIC0"),
    *_PCI_OPTIONS,
)


def _disk(given: Given) -> str:
    """Return the DISK template text for the options. Raise ``ValueError`` without ``--image``."""
    if "--image" not in given:
        raise ValueError("Provide a template or an image: --file or --image.")
    disk = attributes(given, IMAGE_ID="--image", TARGET="--target", DEV_PREFIX="--prefix")
    return template_text(("DISK", disk | attributes(given, CACHE="--cache", DISCARD="--discard")))


def _nic(given: Given) -> str:
    """Return the NIC, NIC_ALIAS or PCI template text for the options, which need ``--network``."""
    if "--network" not in given:
        raise ValueError("Provide a network or a template: --network or --file.")
    nic = attributes(given, NETWORK_ID="--network", IP="--ip", NAME="--nic_name", PARENT="--alias")
    if selectors := _selectors(given):
        return template_text(("PCI", nic | selectors | {"TYPE": "NIC"}))
    return template_text(("NIC_ALIAS" if "PARENT" in nic else "NIC", nic))


def _selectors(given: Given) -> dict[str, str]:
    """Return the attributes with which the ``--pci*`` options select a PCI device."""
    ids = attributes(given, VENDOR="--pci_vendor", DEVICE="--pci_device", CLASS="--pci_class")
    return ids | attributes(given, SHORT_ADDRESS="--pci")


def _pci(given: Given) -> str:
    """Return the PCI template text for the options. Raise ``ValueError`` if they select nothing."""
    if not (selectors := _selectors(given)):
        raise ValueError("Provide --file, --pci, --pci_vendor, --pci_device or --pci_class.")
    return template_text(("PCI", selectors))


COMMANDS = (
    Command(
        "disk-attach",
        "Add a disk to a VM that is running or powered off.\n\n"
        "Give --image, or one DISK in a file or a pipe. For an empty disk of 1 GB:\n"
        "echo 'DISK = [ TYPE = fs, SIZE = 1024 ]' | onevm disk-attach web",
        "Attaching disk",
        On.ONE,
        method="attach",
        parameters=(TemplateFile(_DISK_OPTIONS, _disk),),
    ),
    Command(
        "disk-detach",
        "Remove a disk from a VM. Only a persistent image keeps its data.\n\n"
        "Unmount it in the guest first.",
        "Detaching disk",
        On.ONE,
        method="detach",
        parameters=(Argument("diskid", convert=integer),),
    ),
    Command(
        "nic-attach",
        "Add a network interface to a VM that is running or powered off.\n\n"
        "Give --network, or one NIC or NIC_ALIAS in a file or a pipe.",
        "Attaching NIC",
        On.ONE,
        method="attachnic",
        parameters=(TemplateFile(_NIC_OPTIONS, _nic),),
    ),
    Command(
        "nic-detach",
        "Remove a network interface or an alias from a VM, and free its addresses.",
        "Detaching NIC",
        On.ONE,
        method="detachnic",
        parameters=(Argument("nicid", convert=integer),),
    ),
    Command(
        "pci-attach",
        "Add a PCI device of its host to a VM that is powered off or undeployed.\n\n"
        "Select it with the options, or give one PCI in a file or a pipe.",
        "Attaching PCI",
        On.ONE,
        method="attachpci",
        parameters=(TemplateFile((FILE, *_PCI_OPTIONS), _pci),),
    ),
    Command(
        "pci-detach",
        "Remove a PCI device from a VM that is powered off or undeployed.",
        "Detaching PCI",
        On.ONE,
        method="detachpci",
        parameters=(Argument("pciid", convert=integer),),
    ),
)
