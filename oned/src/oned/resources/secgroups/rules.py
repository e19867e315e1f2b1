"""Reads the RULE attributes of a security group."""

from __future__ import annotations

import re
from collections.abc import Mapping
from ipaddress import IPv4Address

from oned.agent.protocol.rulesets import Rule
from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.resources.networks.ranges import written
from oned.template import Template, types
from oned.template.schema import Repeated, Schema, nth

RULES_MAX = 500
"""In one group. A rule counts once for each port or port range."""
NETWORK_RULES_MAX = 64
_PORT_MAX = 65535

PROTOCOL = types.Choice("TCP", "UDP", "ICMP", "ICMPV6", "IPSEC", "ALL")
DIRECTION = types.Choice("INBOUND", "OUTBOUND")
ICMP_TYPE = types.Integer(0, 255)
_ITEMS = ("PROTOCOL", "RULE_TYPE", "RANGE", "ICMP_TYPE", "ICMPV6_TYPE", "IP", "SIZE", "NETWORK_ID")
_LABELS = ("NAME", "DESCRIPTION", "ID", "RANGE_TYPE", "TARGET")

# Closed, because a rule with an ignored PORT or SOURCE would allow more than its author meant.
_RULE = Schema(dict.fromkeys((*_ITEMS, *_LABELS), types.TEXT), closed=True)
SCHEMA = Schema({"RULE": Repeated(_RULE, RULES_MAX)}, guarded=("RULE",))


def normalize(template: Template) -> None:
    """Check the rules, and drop empty and repeated ones. The order stays: Terraform compares it."""
    vectors = [it for it in dict.fromkeys(template.vectors("RULE")) if checks.given(it)]
    template.remove("RULE")
    for vector in vectors:
        template.add("RULE", vector)
    found = read_all(template)
    if sum(len(rule["spans"]) or 1 for rule in found) > RULES_MAX:
        raise internal_error(f"A security group has {RULES_MAX} rules and port ranges at most")
    if sum(bool(rule["network"]) for rule in found) > NETWORK_RULES_MAX:
        raise internal_error(
            f"A security group has {NETWORK_RULES_MAX} rules with NETWORK_ID at most"
        )


def read_all(template: Template) -> list[Rule]:
    found = []
    vectors = template.vectors("RULE")
    for position, vector in enumerate(vectors):
        with checks.inside(nth("RULE", position, len(vectors))):
            found.append(_read(vector))
    return found


def network_id(vector: Mapping[str, str]) -> int | None:
    return checks.optional(vector, "NETWORK_ID", types.Integer(), None)


def network_ids(template: Template) -> set[int]:
    return {oid for oid in map(network_id, template.vectors("RULE")) if oid is not None}


def _read(vector: Mapping[str, str]) -> Rule:
    given = checks.given({key: types.bare(text) for key, text in vector.items()})
    protocol = _choice(given, "PROTOCOL", PROTOCOL)
    network = network_id(given)
    return Rule(
        is_inbound=_choice(given, "RULE_TYPE", DIRECTION) == "INBOUND",
        protocol=protocol,
        spans=_spans(given, protocol),
        addresses=_addresses(given, protocol),
        network="" if network is None else str(network),
    )


def _choice(given: Mapping[str, str], key: str, kind: types.Choice) -> str:
    if word := kind.read(given.get(key, ""), ""):
        return word
    raise internal_error(
        f"Wrong {key} in rule. Valid options: {', '.join(kind.words)}.", attribute=key
    )


def _spans(given: Mapping[str, str], protocol: str) -> list[list[int]]:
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
    found = re.fullmatch(r"([0-9]{1,9})(?:[:-]([0-9]{1,9}))?", text.strip())
    if not found:
        raise internal_error(
            "Invalid RANGE specification. Write ports as in 22,8000:8080",
            attribute="RANGE",
            reason="Write ports as in 22,8000:8080",
        )
    first = int(found[1])
    last = int(found[2] or found[1])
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
