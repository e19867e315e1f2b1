"""Reads the RULE attributes of a security group."""

import re
from collections.abc import Mapping
from ipaddress import IPv4Address

from oned.agent.protocol.rulesets import Rule
from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.resources.networks.ranges import written
from oned.resources.secgroups.model import OWN_GROUP
from oned.template import Template, types
from oned.template.schema import Repeated, Schema, nth

RULES_MAX = 500
"""The most rules in a group. A rule counts once for each port or port range."""
NETWORK_RULES_MAX = 64
_PORT_MAX = 65535

PROTOCOL = types.Choice("TCP", "UDP", "ICMP", "ICMPV6", "IPSEC", "ALL")
DIRECTION = types.Choice("INBOUND", "OUTBOUND")
ICMP_TYPE = types.Integer(0, 255)
_ITEMS = ("PROTOCOL", "RULE_TYPE", "RANGE", "ICMP_TYPE", "ICMPV6_TYPE", "IP", "SIZE", "NETWORK_ID")
_LABELS = ("NAME", "DESCRIPTION", "ID")
_SUNSTONE_CHOICES = {
    "RANGE_TYPE": types.Choice("All", "Port Range"),
    "TARGET": types.Choice("Any Network", "Manual Network", "OpenNebula Virtual Network"),
}
"""The selectors of Sunstone's form, which have no effect. TARGET=DROP must not pass as a label."""

# Closed, because a rule with an ignored PORT or SOURCE would allow more than its author meant.
_RULE = Schema(dict.fromkeys((*_ITEMS, *_LABELS), types.TEXT) | _SUNSTONE_CHOICES, closed=True)
SCHEMA = Schema({"RULE": Repeated(_RULE, RULES_MAX), OWN_GROUP: types.BOOLEAN}, guarded=("RULE",))


def normalize(template: Template) -> None:
    """Validate a template's rules, and remove empty and repeated ones in place.

    The order stays, because Terraform compares it.
    """
    vectors = [it for it in dict.fromkeys(template.vectors("RULE")) if checks.given(it)]
    template.remove("RULE")
    for vector in vectors:
        template.add("RULE", vector)
    rules = read_all(template)
    if sum(len(rule["spans"]) or 1 for rule in rules) > RULES_MAX:
        raise internal_error(f"A security group has {RULES_MAX} rules and port ranges at most")
    if sum(bool(rule["network"]) for rule in rules) > NETWORK_RULES_MAX:
        raise internal_error(
            f"A security group has {NETWORK_RULES_MAX} rules with NETWORK_ID at most"
        )


def read_all(template: Template) -> list[Rule]:
    """Parse all RULE attributes of a template. Refuse an invalid one."""
    rules = []
    vectors = template.vectors("RULE")
    for position, vector in enumerate(vectors):
        with checks.inside(nth("RULE", position, len(vectors))):
            rules.append(_read(vector))
    return rules


def has_outbound(template: Template) -> bool:
    """Return True if any rule of a template allows outgoing traffic."""
    directions = (types.bare(rule.get("RULE_TYPE", "")) for rule in template.vectors("RULE"))
    return "OUTBOUND" in map(str.upper, directions)


def network_id(vector: Mapping[str, str]) -> int | None:
    """Return a rule's NETWORK_ID, or None if it has none."""
    return checks.optional(vector, "NETWORK_ID", types.Integer(), None)


def network_ids(template: Template) -> set[int]:
    """Return the IDs of the networks that the template's rules name."""
    return {oid for oid in map(network_id, template.vectors("RULE")) if oid is not None}


def _read(vector: Mapping[str, str]) -> Rule:
    """Validate one RULE attribute, and convert it to the form that hosts get."""
    items = checks.given({key: types.bare(text) for key, text in vector.items()})
    protocol = _choice(items, "PROTOCOL", PROTOCOL)
    network = network_id(items)
    return Rule(
        is_inbound=_choice(items, "RULE_TYPE", DIRECTION) == "INBOUND",
        protocol=protocol,
        spans=_spans(items, protocol),
        addresses=_addresses(items, protocol),
        network="" if network is None else str(network),
    )


def _choice(given: Mapping[str, str], key: str, kind: types.Choice) -> str:
    """Return the rule's item ``key`` as one of ``kind``'s words. Refuse it if missing or wrong."""
    if word := kind.read(given.get(key, ""), ""):
        return word
    raise internal_error(
        f"Wrong {key} in rule. Valid options: {', '.join(kind.words)}.", attribute=key
    )


def _spans(given: Mapping[str, str], protocol: str) -> list[list[int]]:
    """Return a rule's ports, or its ICMP type, as [first, last] pairs. Empty means any."""
    for name in ("ICMP", "ICMPV6"):
        if f"{name}_TYPE" in given and protocol != name:
            raise internal_error(
                f"{name}_TYPE is supported only for {name} protocol.", attribute=f"{name}_TYPE"
            )
    if "RANGE" not in given:
        number = checks.optional(given, f"{protocol}_TYPE", ICMP_TYPE, None)
        return [] if number is None else [[number, number]]
    if protocol not in ("TCP", "UDP"):
        raise internal_error(
            "RANGE is supported only for TCP and UDP protocols.", attribute="RANGE"
        )
    return [_ports(part) for part in given["RANGE"].split(",", RULES_MAX)]


def _ports(text: str) -> list[int]:
    """Parse a port, or a range such as ``8000:8080``, into [first, last]. Refuse a bad one."""
    match = re.fullmatch(r"([0-9]{1,9})(?:[:-]([0-9]{1,9}))?", text.strip())
    if not match:
        raise internal_error(
            "Invalid RANGE specification. Write ports as in 22,8000:8080",
            attribute="RANGE",
            reason="Write ports as in 22,8000:8080",
        )
    first = int(match[1])
    last = int(match[2] or match[1])
    if last > _PORT_MAX:
        raise internal_error(
            f"RANGE out of bounds 0-{_PORT_MAX}.",
            attribute="RANGE",
            reason=f"The highest port is {_PORT_MAX}",
        )
    if first > last:
        raise internal_error(
            "RANGE BEGIN value is greater than RANGE END value",
            attribute="RANGE",
            reason="Write the lower port first",
        )
    return [first, last]


def _addresses(given: Mapping[str, str], protocol: str) -> list[str]:
    """Validate a rule's IP and SIZE, and return [first, last] address; [] without an IP."""
    if "IP" not in given:
        if not types.is_off(given.get("SIZE", "")):
            raise internal_error("A rule with SIZE needs an IP.", attribute="IP")
        return []
    if "NETWORK_ID" in given:
        raise internal_error(
            "A rule has either IP and SIZE, or NETWORK_ID.",
            attribute="NETWORK_ID",
            reason="A rule has either addresses or a network",
        )
    if (first := types.IP.read(given["IP"], None)) is None:
        raise internal_error(
            "Wrong format for IP value. Give the first address, and a SIZE", attribute="IP"
        )
    if (protocol, first.version) in (("ICMP", 6), ("ICMPV6", 4)):
        raise internal_error(
            f"PROTOCOL {protocol} does not apply to an IPv{first.version} address",
            attribute="IP",
            reason=f"{protocol} does not apply to an IPv{first.version} address",
        )
    most = 2**first.max_prefixlen - int(first)
    size = given.get("SIZE", "")
    if not re.fullmatch(r"[0-9]{1,39}", size) or not 1 <= int(size) <= most:
        raise internal_error(f"Wrong or empty SIZE. It must be from 1 to {most}", attribute="SIZE")
    key = "IP" if isinstance(first, IPv4Address) else "IP6"
    return [written(key, int(first) + offset) for offset in (0, int(size) - 1)]
