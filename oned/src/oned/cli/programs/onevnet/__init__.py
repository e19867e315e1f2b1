"""Declares ``onevnet``, which manages virtual networks. ``updatear`` is in ``commands``."""

import re

lazy from lxml.etree import _Element

from oned.cli.declare import address_ranges, ownership
from oned.cli.declare.parameters import (
    Argument,
    Choice,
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
    CLUSTER,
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
from oned.cli.declare.values import count, figure, if_set, joined, numbered, text

_ADDRESSES = ("MAC", "IP", "IP6_GLOBAL", "IP6_ULA", "IP6")
COMPUTED_IN_RANGE = ("LEASES", "USED_LEASES", *(f"{kind}_END" for kind in _ADDRESSES))
RANGE_ID = Argument("ar_id", convert=integer)

_RECOVERIES = (
    Flag("", "--failure", "Treat the open operation as failed", 0),
    Flag("", "--success", "Treat the open operation as done", 1),
    Flag("", "--delete", "Delete the network", 2),
    Flag("", "--retry", "Repeat the operation that failed", 3),
)
_IN_RANGE = Option("-a", "--address_range", "ar_id", "Its range", convert=integer)
_RESERVATION: dict[str, Argument | Option] = {
    "NETWORK_ID": Argument("reservation", of="vnet", default=""),
    "NAME": Option("-n", "--name", "name", "Name of a new reservation"),
    "AR_ID": _IN_RANGE,
    **address_ranges.EXTENT,
}


def _reservation(given: Given) -> str:
    """Return the template text for ``onevnet reserve``, or raise ``ValueError`` for bad options."""
    items = attributes(given, **{key: part.name for key, part in _RESERVATION.items()})
    if "SIZE" not in items:
        raise ValueError("A reservation needs a --size.")
    if ("NAME" in items) == ("NETWORK_ID" in items):
        raise ValueError("Give either a --name or an existing reservation.")
    if "IP6" in items:
        items["IP6"] = items["IP6"].partition("/")[0]
    return template_text(*items.items())


def _lease(given: Given) -> str:
    """Return the LEASES template text for the IPv4, IPv6 or MAC address to hold or release."""
    address = given["ip"]
    is_mac = re.fullmatch(r"(\w\w:){5}\w\w", address)
    kind = "MAC" if is_mac else "IP6" if ":" in address else "IP"
    return template_text(("LEASES", {kind: address, **attributes(given, AR_ID="--address_range")}))


_LEASE = Composed((Argument("ip"), _IN_RANGE), _lease)


def _first_addresses(address_range: _Element) -> list[_Element]:
    """Return the elements that hold a range's first MAC, IPv4 and IPv6 addresses."""
    return [first for kind in _ADDRESSES for first in address_range.iterfind(kind)]


def _last_address(first: _Element) -> str:
    """Return the range's last address of the same kind as the element ``first``."""
    return str(first.xpath(f"string(../{first.tag!s}_END)"))


def _ports(lease: _Element) -> str:
    """Format a lease's forwarded ports as ``[external]:[internal]``, or return "-"."""
    outer, inner = (lease.findtext(f"{side}_PORT_RANGE", "") for side in ("EXTERNAL", "INTERNAL"))
    return f"[{outer}]:[{inner.partition('/')[0]}]" if outer else "-"


def _ip6(lease: _Element) -> str:
    """Return the lease's static, else global, else unique local IPv6 address, or "-"."""
    return next(filter(None, map(lease.findtext, ("IP6", "IP6_GLOBAL", "IP6_ULA"))), "-")


def _owner(lease: _Element) -> str:
    """Format the lease's holder: ``V:id`` for a VM, ``N:id`` for a network, ``R:id`` for a
    router.
    """
    kinds = {"VM": "V", "VNET": "N", "VROUTER": "R"}
    return "".join(f"{kinds[str(child.tag)]}:{child.text}" for child in lease if child.tag in kinds)


PROGRAM = Program(
    noun="vnet",
    plural="virtual networks",
    api="vn",
    has_top=True,
    pool_parameters=ownership.POOL_PARAMETERS,
    device=("NIC", "NETWORK"),
    columns=(
        *ownership.COLUMNS,
        Column("CLUSTERS", "Its clusters", 10, joined("CLUSTERS/ID", missing="-"), left=True),
        Column("BRIDGE", "Bridge on the hosts", 8, text("BRIDGE"), left=True, expands=True),
        Column(
            "STATE",
            "State",
            6,
            numbered("STATE", "init rdy lock lock done err fail"),
            left=True,
            expands=True,
        ),
        Column("LEASES", "Addresses in use", 6, figure("USED_LEASES")),
        Column("UPDATED", "VMs with its current settings", 4, count("UPDATED_VMS/ID"), extra=True),
        Column("OUTDATED", "VMs with older settings", 4, count("OUTDATED_VMS/ID")),
        Column("ERROR", "VMs that could not be updated", 4, count("ERROR_VMS/ID")),
    ),
    sections=(
        Section(
            "VIRTUAL NETWORK {ID} INFORMATION",
            (
                *ownership.FACTS,
                ownership.LOCK_FACT,
                ("CLUSTERS", joined("CLUSTERS/ID", missing="-")),
                ("BRIDGE", text("BRIDGE")),
                (
                    "STATE",
                    numbered(
                        "STATE", "INIT READY LOCK_CREATE LOCK_DELETE DONE ERROR UPDATE_FAILURE"
                    ),
                ),
                ("PARENT NETWORK", if_set("PARENT_NETWORK_ID")),
                ("VN_MAD", if_set("VN_MAD")),
                ("PHYSICAL DEVICE", if_set("PHYDEV")),
                ("VLAN ID", if_set("VLAN_ID")),
                ("AUTOMATIC VLAN ID", numbered("VLAN_ID_AUTOMATIC", "NO YES")),
                ("OUTER VLAN ID", if_set("OUTER_VLAN_ID")),
                ("AUTOMATIC OUTER VLAN ID", numbered("OUTER_VLAN_ID_AUTOMATIC", "NO YES")),
                ("USED LEASES", text("USED_LEASES")),
            ),
            25,
        ),
        ownership.permissions(25),
        Section("VIRTUAL NETWORK TEMPLATE", template="TEMPLATE"),
        Section("ADDRESS RANGE POOL"),
        Section(
            "AR {AR_ID}",
            (("SIZE", text("SIZE")), ("LEASES", text("USED_LEASES")), ("VN_MAD", if_set("VN_MAD"))),
            15,
            each="AR_POOL/AR",
            rows=_first_addresses,
            columns=(
                Column("RANGE", "", 10, lambda first: str(first.tag), left=True),
                Column("FIRST", "", 34, text(".")),
                Column("LAST", "", 34, _last_address),
            ),
        ),
        Section(
            "AR {AR_ID} TEMPLATE",
            each="AR_POOL/AR",
            template=".",
            hidden=COMPUTED_IN_RANGE,
            flag=Flag("", "--show-ar", "Show all attributes of the address ranges"),
        ),
        Section(
            "LEASES",
            rows="AR_POOL/AR/LEASES/LEASE",
            columns=(
                Column("AR", "", 3, lambda lease: lease.xpath("string(../../AR_ID)"), left=True),
                Column("OWNER", "", 10, _owner, left=True),
                *(
                    Column(tag, "", len(tag), text(tag, missing="-"), adjusts=True)
                    for tag in ("MAC", "IP")
                ),
                Column("PORT_FORWARD", "", 12, _ports, adjusts=True),
                Column("IP6", "", 3, _ip6, adjusts=True),
            ),
        ),
        id_list("VIRTUAL ROUTERS", "VROUTERS/ID"),
        Section(
            "VIRTUAL MACHINES",
            tuple((kind, joined(f"{kind}_VMS/ID")) for kind in ("UPDATED", "OUTDATED", "ERROR")),
            15,
        ),
    ),
    commands=(
        create(TemplateFile(), CLUSTER),
        DELETE,
        UPDATE,
        RENAME,
        Command(
            "addar",
            "Add an address range, from a file, a pipe or the options.",
            "address range added",
            On.ONE,
            "add_ar",
            (address_ranges.RANGE,),
        ),
        Command(
            "reserve",
            "Reserve addresses as a new network, or add them to a reservation.",
            "reservation made",
            On.ONE,
            parameters=(Composed(tuple(_RESERVATION.values()), _reservation),),
            prints="ID",
        ),
        Command(
            "free",
            "Return an address range of a reservation to its parent.",
            "address range freed",
            On.ONE,
            "free_ar",
            (RANGE_ID,),
        ),
        Command(
            "rmar",
            "Remove an address range.",
            "address range removed",
            On.ONE,
            "rm_ar",
            (RANGE_ID, Flag("", "--force", "Also if it has leases")),
        ),
        Command(
            "hold",
            "Put an address on hold, so that no VM gets it.",
            "lease on hold",
            On.ONE,
            parameters=(_LEASE,),
        ),
        Command(
            "release",
            "Release an address that is on hold.",
            "lease released",
            On.ONE,
            parameters=(_LEASE,),
        ),
        Command(
            "recover",
            "Resolve an operation that failed or cannot finish.",
            "recovering",
            parameters=(Choice(_RECOVERIES),),
        ),
        *ownership.COMMANDS,
        *ownership.locks("VN"),
    ),
    lists=("AR_POOL/AR", "LEASES/LEASE"),
)
