"""The options that describe an address range."""

from oned.cli.declare.parameters import Flag, Given, Option, TemplateFile, attributes, template_text


def _size(word: str) -> str:
    """Return ``word`` if it is a whole number, or raise ``ValueError``.

    It stays a string, because the size of an IPv6 range may exceed the integers of XML-RPC.
    """
    if not (word.isascii() and word.isdigit()):
        raise ValueError("expected a whole number")
    return word


EXTENT = {
    "SIZE": Option("-s", "--size", "size", "Number of addresses", convert=_size),
    "IP": Option("-i", "--ip", "ip", "First IPv4 address"),
    "IP6": Option("-6", "--ip6", "ip6", "First IPv6 address, such as 2001:db8::10/64"),
    "MAC": Option("-m", "--mac", "mac", "First MAC address"),
}
_OPTIONS = {
    **EXTENT,
    "GLOBAL_PREFIX": Option("-g", "--ip6_global", "prefix", "Global IPv6 prefix, for SLAAC"),
    "ULA_PREFIX": Option("-u", "--ip6_ula", "prefix", "Unique local IPv6 prefix, for SLAAC"),
    "GATEWAY": Option("", "--gateway", "ip", "Gateway of the guests"),
    "NETWORK_MASK": Option("", "--netmask", "mask", "Network mask of the guests"),
    "VN_MAD": Option("", "--vn_mad", "driver", "Network driver of this range"),
    "VLAN_ID": Option("", "--vlanid", "id", "VLAN of this range"),
}
_SHARED = Flag("", "--shared", "Let several NICs have the same address", "YES")


def compose(given: Given) -> str:
    """Return the template text ``AR = [...]`` for the options, or "" if none was given.

    Raises:
        ValueError: a required size or IPv6 prefix length is missing.
    """
    items = attributes(
        given, SHARED=_SHARED.name, **{key: option.name for key, option in _OPTIONS.items()}
    )
    if not items:
        return ""
    with_ip6 = "IP4_6" if "IP" in items else "IP6"
    if "IP6" in items:
        kind = f"{with_ip6}_STATIC"
        items["IP6"], _, items["PREFIX_LENGTH"] = items["IP6"].partition("/")
        if not items["PREFIX_LENGTH"]:
            raise ValueError("--ip6 needs a prefix length, as in 2001:db8::10/64.")
    elif items.keys() & {"GLOBAL_PREFIX", "ULA_PREFIX"}:
        kind = with_ip6
    else:
        kind = "IP4" if "IP" in items else "ETHER"
    if "SIZE" not in items and kind != "IP6_STATIC":
        raise ValueError("An address range needs a --size.")
    return template_text(("AR", {"TYPE": kind, **items}))


RANGE = TemplateFile((*_OPTIONS.values(), _SHARED), compose)
