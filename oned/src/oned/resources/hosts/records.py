"""Further rows about a host, which are deleted with it."""

from contextlib import suppress
from ipaddress import ip_address
from typing import NamedTuple

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables.table import Table
from oned.resources.hosts.model import Host


class Leftover(NamedTuple):
    """A placement that ended by fencing, as JSON. Its host cleans it up if it ever returns."""

    host_id: int
    vm: int
    body: str


class Boot(NamedTuple):
    """The kernel's boot ID, recorded once the host's guests were started for that boot."""

    host_id: int
    boot_id: str


class Addresses(NamedTuple):
    """The IP addresses that a host last reported, separated by blanks, for a storage blocklist."""

    host_id: int
    body: str


ADDRESSES = Table("host_addresses", Addresses, shared=False)
LEFTOVERS = Table("host_leftovers", Leftover, key=2, shared=False)
BOOTS = Table("host_boots", Boot, shared=False)

ADDRESSES_MAX = 256


def record_addresses(call: Call, oid: int, reported: list[str]) -> None:
    """Store a host's IP addresses, if they have changed.

    If there are too many, or one is invalid, an empty list is stored: blocklisting only some of
    them would not fence the host.
    """
    row = Addresses(call.load(Host, oid).oid, "")
    if len(reported) <= ADDRESSES_MAX:
        with suppress(ValueError):
            row = row._replace(body=" ".join(sorted(str(ip_address(it)) for it in reported)))
    if ADDRESSES.get(call.reader, oid) != row:
        with Draft(call) as draft:
            draft.put(ADDRESSES, row)


def own_addresses(call: Call, oid: int) -> set[str]:
    """Return a host's addresses without those that another has too, such as that of virbr0."""
    by_host = {row.host_id: set(row.body.split()) for row in ADDRESSES.find(call.reader)}
    return by_host.pop(oid, set()).difference(*by_host.values())
