"""Builds objects at the product of their limits, and calls the methods that they share."""

from oned.model.calls.registry import Type
from oned.resources.catalogue import all_methods
from oned.resources.images import model as images
from oned.resources.networks import leases
from oned.resources.networks import model as networks
from oned.resources.networks.definitions import RANGES_MAX
from oned.resources.secgroups.rules import RULES_MAX
from oned.resources.vms.attributes.core import DISKS_MAX, NICS_MAX
from oned.resources.vms.attributes.interfaces import ALIASES_MAX
from oned.template.attributes import NAMES_MAX
from tests.oned.limits.metered_zone import TENANT, TENANT_ID

_REGISTRY = all_methods()
METHODS = {it.removeprefix("one."): it for it in _REGISTRY.names() if it.startswith("one.")}
REQUEST = 900_000
"""The characters of a template that is as large as a request, and a change, may be."""
CAPACITY = "CPU=0.01 MEMORY=8"

_EVERYTHING = {"filter": -2, "start": -1, "end": -1, "state": -1, "query": "", "type": 0}
SHARED = (1, 1, 0, 1, 0, 0, 1, 0, 0)
_PARAMETERS = {name: _REGISTRY.get(full).parameters for name, full in METHODS.items()}


def each(text, numbers):
    """Repeat a text with each of the numbers, or with so many."""
    return " ".join(map(text.format, range(numbers) if isinstance(numbers, int) else numbers))


def filler(characters=REQUEST, count=NAMES_MAX - 32):
    """Return so many attributes, with so many characters as XML."""
    return each("F{:03x}=" + "x" * max(characters // count - 25, 1), count)


def listed(zone, noun, session=TENANT):
    method = f"{noun}pool.info"
    zone(method, *[_EVERYTHING[it.name] for it in _PARAMETERS[method]], session=session)


def common(zone, noun, oid, session=TENANT, *, clones=True, deletes=True):
    """Call the methods that most resources have."""
    listed(zone, noun, session)
    for verb, *arguments in (
        ("info",),
        ("update", "NOTE=noted", 1),
        ("rename", f"renamed-{oid}"),
        ("chmod", *SHARED),
        ("chown", TENANT_ID, 1),
        ("lock", 3),
        ("unlock",),
        *[("clone", f"copy of {oid}")] * clones,
        *[("delete",)] * deletes,
    ):
        if (method := f"{noun}.{verb}") in METHODS:
            rest = _PARAMETERS[method][1 + len(arguments) :]
            flags = [it.name == "extended" for it in rest if it.type is Type.BOOLEAN]
            zone(method, oid, *arguments, *flags, session=session)


def address_ranges(number, count=RANGES_MAX):
    """Return ranges with every kind of address."""
    prefixes = f"GLOBAL_PREFIX=2001:db8:{number}:{{0}}::, ULA_PREFIX=fd00:{number}:{{0}}::"
    return each(f"AR=[TYPE=IP4_6, IP=10.{number}.{{0}}.0, SIZE=256, {prefixes}]", count)


def network(zone, number, share=1):
    """Create a network with the most ranges and attributes, or with a share of them."""
    ranges = address_ranges(number, RANGES_MAX // share)
    room = networks.ATTRIBUTES_MAX - 2 * RANGES_MAX - 16
    text = filler(networks.SIZE_MAX // 2 // share, room // share)
    link = "VN_MAD=fw BRIDGE=br0 FILTER_IP_SPOOFING=YES"
    return zone.admin("vn.allocate", f"NAME=n{number} {link} {ranges} {text}", -1)


def grow(zone, network_ids):
    """Fill networks in which VMs have leases already."""
    with zone.unmetered():
        for oid in network_ids:
            zone.admin("vn.add_ar", oid, each("AR=[TYPE=ETHER, SIZE=1, NOTE={}]", 220))
            zone.admin("vn.update", oid, filler(networks.SIZE_MAX // 2, 700), 1)


def image(zone, name, kind="DATABLOCK"):
    text = filler(60_000, images.ATTRIBUTES_MAX - 16)
    return zone("image.allocate", f"NAME={name} TYPE={kind} SIZE=1 FORMAT=qcow2 {text}", 100)


def security_group(zone, name, network_ids=()):
    rule = "RULE=[PROTOCOL=TCP, RULE_TYPE=INBOUND, RANGE={0}, "
    text = " ".join(f"{rule.format(at)}NETWORK_ID={it}]" for at, it in enumerate(network_ids))
    text += each(rule + "IP=2001:db8::{0}, SIZE=2]", RULES_MAX - len(network_ids))
    return zone("secgroup.allocate", f"NAME={name} {text}")


def devices(zone):
    """Return a VM's disks and NICs, with room for one more, each with its own image or network."""
    disks = zone.several(lambda it: image(zone, f"i{it}"), DISKS_MAX - 2)
    share = -(-(NICS_MAX + ALIASES_MAX) * RANGES_MAX // leases.RANGES_MAX)
    nics = zone.several(lambda it: network(zone, it, share), NICS_MAX - 1 + ALIASES_MAX)
    zone.until("image", disks[-1], "STATE=1")
    return " ".join(
        (
            each("DISK=[IMAGE_ID={}, DEV_PREFIX=vd]", disks),
            each("NIC=[NETWORK_ID={}]", nics[: NICS_MAX - 1]),
            each("NIC_ALIAS=[NETWORK_ID={}, PARENT=NIC0]", nics[NICS_MAX - 1 :]),
            "CONTEXT=[NETWORK=YES, TOKEN=YES] GRAPHICS=[TYPE=VNC]",
        )
    )
