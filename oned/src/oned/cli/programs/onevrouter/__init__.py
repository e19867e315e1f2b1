"""Declares ``onevrouter``, which manages virtual routers. ``instantiate`` is in ``commands``."""

from oned.cli.declare import ownership
from oned.cli.declare.parameters import (
    FILE,
    NAME,
    Argument,
    Composed,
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
_GATEWAY_OPTIONS = (
    NAME,
    Option("", "--gateway", "id|name", "Create a gateway for this network", of="vnet"),
    Option("", "--public", "id|name", "The public network of the gateway", of="vnet"),
    Option("", "--public-ip", "ip", "Its address there (default: the next free one)"),
)
_FORWARD_OPTIONS = (
    Argument("vmid", of="vm"),
    Option("", "--port", "port", "The public port, or a range such as 8000:8080"),
    Option("", "--to", "port", "The VM's port, or the first one (default: the public port)"),
    Flag("", "--udp", "Forward UDP instead of TCP"),
    Flag("", "--all", "Lease another public address, and forward all of it"),
    Option("", "--public-ip", "ip", "The address for --all (default: the next free one)"),
    Option("", "--nic", "id", "The VM's NIC (default: its first one behind the gateway)"),
)


def _columns(*tags: str, **titled: str) -> tuple[Column, ...]:
    """Return a column for each XML tag. Those in ``titled`` have another title."""
    return tuple(
        Column(title, "", len(title), text(tag, missing="-"), left=True, adjusts=True)
        for title, tag in ({it: it for it in tags} | titled).items()
    )


_NIC_COLUMNS = _columns(
    ID="NIC_ID", NETWORK="NETWORK", MANAGEMENT="VROUTER_MANAGEMENT", IP="VROUTER_IP"
)


def _gateway(given: Given) -> str:
    """Return a gateway's template text. Raise ``ValueError`` if an option is missing."""
    if "--gateway" not in given:
        raise ValueError("Provide a template, or a network with --gateway.")
    if "--public-ip" in given and "--public" not in given:
        raise ValueError("--public-ip needs --public.")
    return template_text(
        *attributes(given, NAME="--name").items(),
        ("TYPE", "GATEWAY"),
        ("NIC", attributes(given, NETWORK_ID="--gateway")),
        ("NIC", attributes(given, NETWORK_ID="--public", IP="--public-ip")),
    )


def _forward(given: Given) -> str:
    """Return a forward's template text. Raise ``ValueError`` if the options do not agree."""
    if ("--all" in given) == ("--port" in given) or {"--all", "--udp"} <= given.keys():
        raise ValueError("Give either --port, or --all for a whole address.")
    items = attributes(
        given,
        VM_ID="vmid",
        NIC_ID="--nic",
        PUBLIC_IP="--public-ip",
        PUBLIC_PORT="--port",
        PORT="--to",
    )
    protocol = "ALL" if "--all" in given else "UDP" if "--udp" in given else "TCP"
    return template_text(("PROTOCOL", protocol), *items.items())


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
        Section("GATEWAY", (("STATE", text("STATE")),), 15, each="GATEWAY"),
        Section(
            "GATEWAY HOSTS",
            rows="GATEWAY/HOSTS/HOST",
            columns=_columns("ID", "NAME", "ROLE", "REASON"),
            optional=True,
        ),
        Section(
            "FORWARDS",
            rows="GATEWAY/FORWARDS/FORWARD",
            columns=_columns(
                "ID", "PROTOCOL", "PUBLIC_IP", "PUBLIC_PORT", "VM_ID", "NIC_ID", "IP", "PORT"
            ),
            optional=True,
        ),
        Section("TEMPLATE CONTENTS", template="TEMPLATE"),
        id_list("VIRTUAL MACHINES", "VMS/ID"),
    ),
    commands=(
        create(TemplateFile(_GATEWAY_OPTIONS, _gateway)),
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
        Command(
            "forward",
            "Forward ports of a gateway, or a whole public address, to a VM.",
            "forwarded",
            On.ONE,
            "addforward",
            (Composed(_FORWARD_OPTIONS, _forward),),
            prints="FORWARD ID",
        ),
        Command(
            "unforward",
            "Remove a forward from a gateway.",
            "forward removed",
            On.ONE,
            "delforward",
            (Argument("forwardid", convert=integer),),
        ),
        *ownership.COMMANDS,
        *ownership.locks("VRouter"),
    ),
    lists=("TEMPLATE/NIC", "VMS/ID", "GATEWAY/HOSTS/HOST", "GATEWAY/FORWARDS/FORWARD"),
)
