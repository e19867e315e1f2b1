"""Declares ``onevrouter``, which manages virtual routers. ``instantiate`` is in ``commands``."""

from oned.cli.declare import ownership
from oned.cli.declare.parameters import (
    FILE,
    Argument,
    Flag,
    Given,
    Option,
    TemplateFile,
    attributes,
    integer,
    template_text,
)
from oned.cli.declare.program import (
    DELETE,
    RENAME,
    UPDATE,
    Column,
    Command,
    On,
    Program,
    Section,
    create,
    id_list,
)
from oned.cli.declare.values import text

_NIC_OPTIONS = (
    FILE,
    Option("-n", "--network", "id|name", "The virtual network", of="vnet"),
    Option("-i", "--ip", "ip", "Its address (default: the next free one)"),
    Flag("", "--float", "Lease a floating address, which the VMs share"),
)
_NIC_COLUMNS = tuple(
    Column(title, "", len(title), text(tag, missing="-"), left=True, adjusts=True)
    for title, tag in (
        ("ID", "NIC_ID"),
        ("NETWORK", "NETWORK"),
        ("MANAGEMENT", "VROUTER_MANAGEMENT"),
        ("IP", "VROUTER_IP"),
    )
)


def _nic(given: Given) -> str:
    """Return the NIC template text for the options. Raise ``ValueError`` without ``--network``."""
    if "--network" not in given:
        raise ValueError("Provide a network or a template: --network or --file.")
    floating = {"FLOATING_IP": "YES"} if "--float" in given else {}
    return template_text(("NIC", attributes(given, NETWORK_ID="--network", IP="--ip") | floating))


PROGRAM = Program(
    noun="vrouter",
    plural="virtual routers",
    root="VROUTER",
    pool_parameters=ownership.POOL_PARAMETERS,
    columns=ownership.COLUMNS,
    sections=(
        Section("VIRTUAL ROUTER {ID} INFORMATION", (*ownership.FACTS, ownership.LOCK_FACT), 15),
        ownership.permissions(),
        Section("VIRTUAL ROUTER NICS", rows="TEMPLATE/NIC", columns=_NIC_COLUMNS),
        Section("TEMPLATE CONTENTS", template="TEMPLATE"),
        id_list("VIRTUAL MACHINES", "VMS/ID"),
    ),
    commands=(
        create(TemplateFile()),
        DELETE,
        UPDATE,
        RENAME,
        Command(
            "nic-attach",
            "Add a network interface to {one} and all of its VMs.\n\n"
            "Give --network, or one NIC in a file or a pipe.",
            "Attach NIC",
            On.ONE,
            "attachnic",
            (TemplateFile(_NIC_OPTIONS, _nic),),
        ),
        Command(
            "nic-detach",
            "Remove a network interface from {one} and all of its VMs.",
            "Detach NIC",
            On.ONE,
            "detachnic",
            (Argument("nicid", convert=integer),),
        ),
        *ownership.COMMANDS,
        *ownership.locks("VRouter"),
    ),
    lists=("TEMPLATE/NIC", "VMS/ID"),
)
