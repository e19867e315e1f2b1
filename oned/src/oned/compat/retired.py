"""Names that earlier releases exported, and that have no direct successor.

Only the tables of aliases refer to them. Invalid input raises the API's ``Failure``.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, Literal, TypeAlias, TypeVar

from oned.agent import network
from oned.agent.errors import AgentError
from oned.agent.linux import libvirt
from oned.agent.linux.bridges import require_links
from oned.agent.protocol import Space
from oned.cli.declare.program import Column
from oned.cli.toolkit.tables import Table
from oned.model.access import rules
from oned.model.access.acl import Rule
from oned.model.access.callers import Caller
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error
from oned.model.calls.slices import at_once
from oned.model.common import checks
from oned.model.pools import markup
from oned.model.pools.elements import Element
from oned.model.pools.xml import Body
from oned.model.tables import attributes, levels, orders, rows
from oned.model.tables.entry import Reader, Statement
from oned.resources.apps import files
from oned.resources.datastores import Datastore
from oned.resources.images.attributes import SIZE, stays_writable
from oned.resources.markets.model import App, Marketplace
from oned.resources.networks import Network, bridges, views
from oned.resources.networks.attributes import LINK
from oned.resources.networks.ranges import Overlaps, Range
from oned.resources.secgroups import enforcement, vm_rules
from oned.resources.secgroups.compiled import Compiler
from oned.resources.vms.backups.queue_order import Turns
from oned.storage import schema
from oned.template import Template
from oned.template.schema import Schema
from oned.template.text import assignment
from oned.template.types import INT_MAX, UNSUPPORTED, Choice, Integer, Unsupported
from oned.template.user_inputs import UserInput

T = TypeVar("T")
Action: TypeAlias = Literal[
    "prepare", "boot", "shutdown", "destroy", "reboot", "reset", "inspect", "save", "cleanup"
]

LATER: tuple[str, ...] = ()
"""Formerly the attributes that 0.2 refused. They are now supported, or declared as unsupported."""
LATER_METHODS: dict[str, str] = {}

BRIDGE_NETWORKS_MAX = 1024
BRIDGE_TEXT_MAX = 2 << 20
Extents: TypeAlias = Mapping[tuple[int, str], int]

DISK_OPTIONS = ("SIZE", "DEV_PREFIX", "TARGET", "READONLY", "CACHE", "IO", "DISCARD")
OF_NETWORKS = r"(?i)network|lease|address"
CHECKPOINT_SECONDS = 5.0
MOUNTED = ("shared", "qcow2")
ORDERS_LEVEL = levels.Level.VMS
VLANS_LEVEL = levels.Level.HOSTS

document_pool = schema.metadata.tables["document_pool"]
group_pool = schema.metadata.tables["group_pool"]
user_pool = schema.metadata.tables["user_pool"]
zone_pool = schema.metadata.tables["zone_pool"]
acl = schema.metadata.tables["acl"]
user_quotas = schema.metadata.tables["user_quotas"]
group_quotas = schema.metadata.tables["group_quotas"]
group_vlans = schema.metadata.tables["group_vlans"]
open_orders = schema.metadata.tables[orders.TABLE]
vm_history = schema.metadata.tables["vm_history"]
vm_log = schema.metadata.tables["vm_log"]

ensure = network.before


@dataclass(frozen=True)
class Layout:
    """The columns that a CLI list shows by default, and overrides for the settings of each."""

    default: Sequence[str] = ()
    columns: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)

    def table(self, columns: Iterable[Column]) -> Table:
        """Return a table of ``columns``, with this layout's overrides and default columns."""
        return Table((it._replace(**self.columns.get(it.name, {})) for it in columns), self.default)


def quoted(value: str) -> str:
    """Return ``value`` in double quotes, escaped as in a template."""
    return assignment("", value).removeprefix("=")


def integer(values: Mapping[str, str], key: str, least: int = 1, most: int = INT_MAX) -> int:
    """Parse ``values[key]`` as an integer. Raise if it is missing, invalid or out of bounds."""
    return checks.required(values, key, Integer(least, most))


def parse_size(digits: str) -> int:
    """Parse an image's SIZE and return it in MB. Raise if it is invalid."""
    return checks.required({"SIZE": digits}, "SIZE", SIZE)


def choose(values: dict[str, str], key: str, *words: str) -> None:
    """Convert ``values[key]``, if present, to lower case. Raise unless it is one of ``words``."""
    if key in values:
        values[key] = checks.required(values, key, Choice(*words)).lower()


def match(values: Mapping[str, str], key: str, pattern: str, expected: str) -> None:
    """Raise ``Failure`` if ``values[key]`` is set, not empty, and does not fully match the regex
    ``pattern``.

    The message is "<key> must be <expected>".
    """
    if values.get(key) and not re.fullmatch(pattern, values[key], re.ASCII):
        raise internal_error(f"{key} must be {expected}")


def check_queues(values: Mapping[str, str], key: str) -> None:
    """Raise unless ``values[key]`` is absent, empty, "auto" or a number below 100."""
    match(values, key, "auto|[0-9]{1,2}", "auto or a number below 100")


def check_link(values: Template | Mapping[str, str]) -> None:
    """Raise if the attributes that connect a virtual network to its hosts are invalid."""
    checks.validate(LINK, values)


def check_read_only(new: Iterable[Mapping[str, str]], old: Iterable[Mapping[str, str]]) -> None:
    """Raise ``Failure`` if a change adds IDE disks that ask for READONLY but would stay writable.

    ``new`` and ``old`` are the DISK attributes after and before the change. Only the numbers of
    such disks are compared.
    """
    if sum(map(stays_writable, new)) > sum(map(stays_writable, old)):
        raise internal_error(
            "A read-only DISK needs DEV_PREFIX=vd. For a CD-ROM, write READONLY=YES"
        )


def refuse_later(values: Template | Mapping[str, str], *keys: str, **only: str) -> None:
    """Raise ``Failure`` if ``values`` asks for an unsupported feature.

    The attributes named in ``keys`` must be unset or off. Each keyword in ``only`` names an
    attribute and the one value of it that is supported.
    """
    fields = dict.fromkeys(keys, UNSUPPORTED) | {key: Unsupported(it) for key, it in only.items()}
    checks.validate(Schema(fields), values)


def hold(reader: Reader, *, held: bool) -> tuple[Statement, ...]:
    """Return the SQL statements that freeze the zone's feature level if ``held``, or else unfreeze
    it.

    Return () if that is already so. The level decides which data formats the servers may write.
    While it is frozen, an upgrade can be rolled back.
    """
    if held == levels.is_held(reader):
        return ()
    delete_and_insert = attributes.put(*levels.HELD)
    return delete_and_insert if held else delete_and_insert[:1]


def delete_order(kind: str, oid: int) -> Statement:
    """Return the SQL statement that deletes an object's open order for a host."""
    return rows.delete(orders.TABLE, by="name")(orders.name(kind, oid))


def delete_rules(found: Iterable[Rule]) -> tuple[Statement, ...]:
    """Return the SQL statements that delete these ACL rules."""
    return tuple(rows.delete(rules.TABLE, by="oid")(rule.oid) for rule in found)


def network_switch(template: Template) -> dict[str, str]:
    """Return a template's unparsed CONTEXT/NETWORK under the key NETWORK; "" if it is unset."""
    return {"NETWORK": dict(template.vector("CONTEXT") or {}).get("NETWORK", "")}


def extents(network: Network) -> Extents:
    """Return the size of each address range of a network, by the range's ID and bridge."""
    return {
        (address_range.id, bridges.of(network, address_range)): address_range.size
        for address_range in network.ranges
    }


def overlapping(ranges: Iterable[Range], own: Range) -> Iterator[tuple[Range, int]]:
    """Iterate over (range, shift) for the ranges that share addresses with ``own``.

    Adding the shift to an index of ``own`` gives that range's index of the same address.
    """
    return iter(Overlaps(ranges).of(own))


def measured(draft: Draft, oid: int, space: Space) -> None:
    """Store the measured space of datastore ``oid`` in the draft, if the datastore exists."""
    if Datastore.load(draft.call.reader, oid):
        draft.edit(Datastore, oid).set_space(space)


def next_backup(call: Call) -> int | None:
    """Return the ID of the VM whose queued backup is next, or None if none can start now."""
    return Turns().next_vm(call)


def is_valid_user_input(word: str, kind: str, choices: str) -> bool:
    """Return True if a mandatory USER_INPUTS entry of this type and choices accepts ``word``."""
    return UserInput.parse(f"M|{kind}||{choices}").accepts(word)


def with_page_of_leases(call: Call, network: Network, offset: int, limit: int) -> tuple[str, int]:
    """Return a network's XML with one page of its visible leases, and their total number."""
    return at_once(views.page_of_leases(call, network, offset, limit))


def wanted_ruleset(call: Call, host_id: int) -> enforcement.Wanted:
    """Build and return the security group rules that a host should enforce."""
    return at_once(enforcement.build(call, host_id, Compiler(call)))


def confirm_groups(call: Call, host_id: int, generations: dict[int, str]) -> None:
    """Record which version of each security group a host has loaded, and clear its error."""
    changed = enforcement.unconfirmed_groups(call, host_id, generations)
    enforcement.confirm_generations(call, host_id, changed)


def vm_states(call: Call, oid: int) -> dict[int, str]:
    """Return UPDATED, OUTDATED or ERROR for each VM of the security group ``oid``, by VM ID."""
    return at_once(enforcement.find_states(call, oid, Compiler(call)))


def vm_rules_xml(reader: Reader, vm: int) -> str:
    """Return the XML of the rules of all of a VM's security groups."""
    return at_once(vm_rules.render(reader, vm))


def publish(draft: Draft, app: App, market: Marketplace) -> None:
    """Set an app's source, size and format, and order a host to copy its image to ``market``."""
    image = files.origin(draft.call, app, market)
    app.source = files.new_source(draft.call, app, market)
    app.size = image.size
    app.format = image.format
    files.order_copy(draft, app, market, image)


def shows_tokens_of_another(caller: Caller, oid: int, body: str) -> bool:
    """Return True if showing this body reveals another user's login tokens to the caller."""
    return caller.is_admin and oid != caller.uid and bool(User.parse(body).tokens)


async def can_create() -> bool:
    """Return True if the agent can create bridges, which needs ``ip link`` with sudo."""
    try:
        await require_links()
    except AgentError:
        return False
    return True


async def halted_domains() -> dict[str, str]:
    """Ask libvirt for the paused, sleeping and crashed domains, and return their states by name."""
    states = await libvirt.query("domstats", "--state", "--nowait", "--list-active")
    return libvirt.parse_halted(states)


def skip_attribute(body: str, start: int) -> tuple[str, int]:
    """Return the tag and end offset of the XML element at offset ``start`` of ``body``.

    Raise ValueError if no element begins there.
    """
    if (element := markup.element_at(body, start)) is None:
        raise ValueError("no attribute begins there")
    return element[0], element[1][3]


@contextmanager
def compiled_on_first_use() -> Iterator[None]:
    """Do nothing. In 0.6, dataclasses defined in this block compiled their methods on first use."""
    yield


@dataclass
class UsualBodies:
    """Reads the attributes of whole objects, as ``PoolObject.parse`` now does."""

    root: str
    elements: Sequence[Element]
    mostly_same: Collection[str] = ()

    def read(self, body: str) -> dict[str, Any] | None:
        """Return an object's attributes, or None if its body has undeclared elements."""
        parsed = Body(body)
        if parsed.other_than(frozenset(element.tag for element in self.elements)):
            return None
        return {element.name: element.read(parsed) for element in self.elements if element.name}
