"""Console forms for virtual networks and their address ranges.

``self.id`` is the network, and ``item`` one of its ranges. A range *inherits* the network's mask
and gateway unless it has its own.
"""

from collections.abc import Iterator
from dataclasses import replace
from functools import cached_property
from ipaddress import IPv4Address, ip_network
from typing import Any

from lxml import etree

from oned.api.shown_parts import Owner
from oned.console.forms import subnets
from oned.console.forms.base import ApiCall, Form
from oned.console.forms.common import name_field
from oned.console.forms.fields import Field, Option, Refused, declared, options_of
from oned.console.forms.hosts import cluster_field
from oned.console.forms.subnets import Address, Span, subnet_of
from oned.console.names import Names
from oned.console.viewer import Viewer
from oned.console.views import summaries
from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.common.verbs import APPEND
from oned.resources.networks import drivers, filtering, holders, ranges
from oned.resources.networks.attributes import EXPLICIT_ACCESS, NETWORK
from oned.resources.networks.lease_rows import StoredLeases
from oned.resources.networks.model import Network
from oned.template import Template, Vector, types

_GROUPS = "SECURITY_GROUPS"
_ADDRESS = "NETWORK_ADDRESS"
_MASK = "NETWORK_MASK"
_OF_GUESTS = {_MASK: "Network mask", "GATEWAY": "Gateway", "GATEWAY6": "IPv6 gateway"}
_START = subnets.Start()
_COUNT = types.Integer(1)
_DNS = Field("DNS", "DNS servers", declared(NETWORK, "DNS"))
_DRIVERS = {
    "fw": "Linux bridge, always filtered",
    "bridge": "Linux bridge",
    "802.1Q": "VLAN",
    "vxlan": "VXLAN",
    "ovswitch": "Open vSwitch",
    "ovswitch_vxlan": "Open vSwitch with VXLAN",
    "dummy": "Set up by hand",
}


def _gateway_note(gateway: Address) -> str:
    """Return the note that the gateway lies inside the range, so that a VM could lease it."""
    return (
        f"The gateway {gateway} is among these addresses. Virtual routers may take it. A VM gets it"
        " only if it asks for it, or if no other is free. Hold the address to rule that out."
    )


def _leased_note(viewer: Viewer, network: Network, gateway: Address) -> str:
    """Return a note on who has leased or holds the gateway's address; "" if nobody does."""
    wanted = {"IP" if isinstance(gateway, IPv4Address) else "IP6": str(gateway)}
    for address_range, index in ranges.matching(network.ranges, wanted):
        if (
            holder := StoredLeases(viewer.call(), network.oid, address_range).holder(index)
        ) is None:
            continue
        kind, oid = holders.split(holder)
        if holder == holders.HELD:
            return f"The address {gateway} is on hold, so no VM gets it."
        if kind is not ObjectType.VM:
            who = "A reservation" if kind is ObjectType.NET else "A virtual router"
            return f"{who} has the address {gateway}."
        name = Names(viewer).of("vm", oid)
        return (
            f"{f'The VM {name}' if name else 'A VM'} has the address {gateway}. Unless that VM is"
            " the gateway, choose another address, or detach its NIC and hold the address."
        )
    return ""


class _WithRange(Form):
    """Base of the forms that define an address range, with the guests' mask and gateway.

    The user enters a prefix, or a first address and a count.
    """

    VECTOR = "AR"
    EDITS = False

    def inherited(self, _name: str) -> str:
        """Return the network's value of an attribute, which applies if its field stays empty.

        This default implementation returns "", as a new network has no values yet.
        """
        return ""

    @property
    def _is_ip6(self) -> bool:
        """Whether the entered address looks like IPv6."""
        return ":" in self.typed.get("IP", "")

    @property
    def _has_prefix(self) -> bool:
        """Whether the address was entered in CIDR notation."""
        return "/" in self.typed.get("IP", "")

    @property
    def _gateway_name(self) -> str:
        """The gateway's attribute for the entered IP version: GATEWAY or GATEWAY6."""
        return "GATEWAY6" if self._is_ip6 else "GATEWAY"

    def range_fields(self, section: str = "") -> Iterator[Field]:
        """Yield the fields for a range's start, size, mask or prefix length, and gateway."""

        def field(name: str, label: str, kind: types.Type[Any], empty: str = "") -> Field:
            """Build a field under the heading ``section``.

            ``empty`` is a hint on leaving it blank.
            """
            return Field(name, label, kind, hint=empty and f"Empty: {empty}.", section=section)

        first = replace(field("IP", "Prefix or first address", _START), is_required=True)
        yield replace(first, hint="Such as 192.0.2.0/24, or 192.0.2.100.", supplies=("AR/IP6",))
        size = field("SIZE", "Number of addresses", _COUNT, "all of the prefix")
        yield size if self._has_prefix else replace(size, is_required=True, hint="")
        if not self._is_ip6:
            empty = "that of the prefix" if self._has_prefix else self.inherited(_MASK)
            yield field(_MASK, _OF_GUESTS[_MASK], types.MASK, empty)
        elif not self._has_prefix:
            length = field("PREFIX_LENGTH", "Prefix length", types.Integer(0, 128))
            yield replace(length, default="64", is_required=True)
        gateway = field(
            "GATEWAY", "Gateway", types.IP, self.inherited(self._gateway_name) or "none"
        )
        yield replace(gateway, supplies=("GATEWAY6",))

    @cached_property
    def _gateway(self) -> Address | None:
        """The entered gateway, or else the network's, or None."""
        return types.IP.read(self.values["GATEWAY"] or self.inherited(self._gateway_name), None)

    @cached_property
    def _span(self) -> Span | None:
        """The entered range, or None while its start or size is missing.

        Raises ``Refused`` if the addresses, mask and gateway do not fit together.
        """
        if not self.values["IP"]:
            return None
        start, length = _START.parse(self.values["IP"])
        mask = self.values.get(_MASK) or self.values.get("PREFIX_LENGTH", "")
        size = _COUNT.read(self.values["SIZE"], 0)
        if length is None:
            mask = mask or ("" if self._is_ip6 else self.inherited(_MASK))
            span = Span(start, size, subnet_of(start, mask))
        else:
            subnet = ip_network((start, length), strict=False)
            if mask and subnet_of(start, mask) != subnet:
                raise Refused(_MASK, f"The mask of the prefix {subnet} is {subnet.netmask}")
            span = Span.within(subnet, start, self._gateway, size)
        span.check("IP", "SIZE")
        if self.values["GATEWAY"] and self._gateway and not span.reaches(self._gateway):
            raise Refused("GATEWAY", span.unreachable(self._gateway))
        return span if span.size else None

    def notes(self) -> list[str]:
        """Return notes on the addresses that a prefix yields, and on problems with the gateway."""
        if (span := self._span) is None:
            return []
        notes = []
        if self._has_prefix:
            notes.append(
                f"VMs get the addresses from {span.first} to {span.first + span.size - 1}."
            )
        if self._gateway and self._gateway in span:
            notes.append(_gateway_note(self._gateway))
        elif self._gateway and not span.reaches(self._gateway):
            notes.append(f"{span.unreachable(self._gateway)}. Enter one for this range.")
        if self._gateway and not span.subnet:
            notes.append("Enter a mask or a prefix, so that guests know their subnet.")
        return notes

    def range(self) -> dict[str, str]:
        """Return the items of the range's AR vector: type, start, and size and prefix if known."""
        kind, key = ("IP6_STATIC", "IP6") if self._is_ip6 else ("IP4", "IP")
        if (span := self._span) is None:
            return {"TYPE": kind, key: self.values["IP"]}
        items = {"TYPE": kind, key: str(span.first), "SIZE": str(span.size)}
        if self._is_ip6 and span.subnet:
            items["PREFIX_LENGTH"] = str(span.subnet.prefixlen)
        return items

    def settings(self) -> dict[str, str]:
        """Return the range's gateway and, for IPv4, its mask and network address, by attribute
        name.

        Values that are empty or equal to the network's are left out. The network address is set
        only if a prefix was entered or the network has one.
        """
        attributes = {self._gateway_name: self.values["GATEWAY"]}
        if self._span and (subnet := self._span.subnet) and not self._is_ip6:
            attributes |= {_MASK: str(subnet.netmask)}
            if self._has_prefix or self.inherited(_ADDRESS):
                attributes |= {_ADDRESS: str(subnet.network_address)}
        return {
            name: value
            for name, value in attributes.items()
            if value and value != self.inherited(name)
        }


class NewNetwork(_WithRange):
    NAME = "vn-create"
    TITLE = "Add network"

    def fields(self) -> Iterator[Field]:
        """Ask for the name, driver settings, cluster, users, first range and DNS servers."""
        yield name_field()
        names = {**_DRIVERS, **{it: it for it in drivers.DRIVERS if it not in _DRIVERS}}
        options = [Option(name, label, name) for name, label in names.items()]
        yield Field("VN_MAD", "Driver", drivers.VN_MAD, is_required=True, options=options)
        driver = drivers.DRIVERS.get(self.typed.get("VN_MAD", ""), drivers.Driver())
        yield Field("BRIDGE", "Bridge", declared(NETWORK, "BRIDGE"), hint="Empty: a new one.")
        yield _uplink_field(driver)
        if driver.uplink:
            label = f"{driver.uplink.upper()} ID"
            yield Field(driver.uplink_id, label, drivers.ID, hint="Empty: a free one.")
        yield cluster_field(self)
        yield _group_field(self.viewer)
        yield from self.range_fields("Addresses")
        yield replace(_DNS, section="Addresses")

    def notes(self) -> list[str]:
        """Return the notes on the range, and a warning about the chosen or missing uplink."""
        notes = super().notes()
        driver = drivers.DRIVERS.get(self.values["VN_MAD"], drivers.Driver())
        uplink = self.values["PHYDEV"]
        if driver.uplink == "vlan":
            notes.append("Avoid the hosts' own VLAN: a host refuses VMs that would cut it off.")
        elif driver.uplink or self.values["VN_MAD"] == "dummy":
            return notes
        elif uplink:
            notes.append(
                f"{uplink} becomes a port of the bridge. A host with its own address or route on"
                f" {uplink} would be cut off, so it refuses to start these VMs. To share {uplink},"
                " move the address to a bridge on each host and name that bridge, or choose VLAN"
                " or VXLAN."
            )
        elif not self.values["BRIDGE"]:
            notes.append(
                "Without an uplink or an existing bridge, VMs reach only VMs on their host."
            )
        return notes

    def call(self) -> ApiCall:
        """Build the call that creates the network with its first range.

        An empty VLAN ID is assigned automatically, and choosing a group restricts access to that
        group.
        """
        template = self.template("NAME", "VN_MAD", "BRIDGE", "PHYDEV", *drivers.IDS, "DNS")
        for name, value in self.settings().items():
            template.set(name, value)
        if self.number("GROUP") >= 0:
            template.set(EXPLICIT_ACCESS, "YES")
        for name in drivers.IDS:
            if name in self.asked and not self.values[name]:
                template.set(f"AUTOMATIC_{name}", "YES")
        template.add("AR", Vector(self.range()))
        cluster = self.number("CLUSTER")
        gid = self.number("GROUP")
        return ApiCall("one.vn.allocate", template.to_text(), cluster, gid)


def _uplink_field(driver: drivers.Driver, current: str = "") -> Field:
    """Build the field for PHYDEV, with a hint that suits the driver."""
    hint = "A spare interface, without an address of the host. Empty: none is added."
    if driver.uplink:
        hint = f"The interface that carries the {driver.uplink.upper()}. Hosts may use it too."
    kind = declared(NETWORK, "PHYDEV")
    return Field("PHYDEV", "Uplink", kind, current, hint=hint, is_required=bool(driver.uplink))


def _group_field(viewer: Viewer) -> Field:
    """Build the field that restricts a new network to one group, or leaves access to VDCs."""
    groups = options_of(viewer, "one.grouppool.info")
    options = type(groups)(Option(it.value, f"Only the group {it.label}") for it in groups)
    options.insert(0, Option("", "The groups whose VDC includes it"))
    hint = "By default, the VDC of every group includes all networks."
    return Field("GROUP", "Who may use it", hint=hint, options=options, supplies=("group_id",))


class EditNetwork(Form):
    NAME = "vn-edit"
    TITLE = "Save network"

    @cached_property
    def network(self) -> Network:
        """The edited network. Raises ``Failure`` unless the user may use it."""
        return self.viewer.call().load_authorized(Network, self.id, Right.USE, lock=False)

    def fields(self) -> Iterator[Field]:
        """Ask for mask, gateways and DNS, and for security groups if the network filters traffic.

        Administrators are also asked for the uplink, and whether hosts should filter.
        """
        network = self.viewer.network(self.id)
        current = Template()
        for name in (*_OF_GUESTS, "DNS", _GROUPS):
            current.set(name, network.findtext(f"TEMPLATE/{name}") or "")
        has_ip6 = any(it.ip6 is not None or it.has_slaac for it in self.network.ranges)
        for name, label in _OF_GUESTS.items():
            if name != "GATEWAY6" or has_ip6 or current.get(name):
                yield Field(name, label, declared(NETWORK, name), current.get(name))
        yield replace(_DNS, default=current.get("DNS"))
        vn_mad = self.network.vn_mad
        if self.viewer.caller.is_admin and vn_mad in drivers.DRIVERS and vn_mad != "dummy":
            yield _uplink_field(drivers.DRIVERS[vn_mad], self.network.phydev)
        driver = summaries.driver(network)
        if (switch := filtering.switch_of(driver)) and self.viewer.caller.is_admin:
            yield Field(
                switch,
                "Enforce security groups and spoofing filters",
                types.BOOLEAN,
                types.BOOLEAN.format(filtering.is_filtered(driver)),
                hint="Also for running VMs. Afterwards, check the hosts.",
            )
        if filtering.is_filtered(driver):
            chosen = current.get(_GROUPS).replace(",", " ").split()
            options = options_of(self.viewer, "one.secgrouppool.info", is_stored=True)
            known = {it.value for it in options}
            options += [Option(it, f"Security group {it}") for it in chosen if it not in known]
            default = ",".join(it.value for it in options if it.value in chosen)
            yield Field(
                _GROUPS, "Security groups", default=default, options=options, control="several"
            )

    def _spans(self, name: str) -> list[Span]:
        """Return the IPv4 ranges that inherit the network's attribute ``name``.

        Each has the subnet that it would have after this edit.
        """
        spans = []
        for address_range in self.network.ranges:
            if address_range.ip is not None and not address_range.attributes.get(name):
                is_own = address_range.attributes.get(_MASK) or _MASK not in self.changed
                mask = (
                    self.network.attribute(address_range.id, _MASK)
                    if is_own
                    else self.values[_MASK]
                )
                spans.append(
                    Span(
                        first := IPv4Address(address_range.ip),
                        address_range.size,
                        subnet_of(first, mask),
                    )
                )
        return spans

    @cached_property
    def _gateway(self) -> Address | None:
        """The form's IPv4 gateway. None if it is empty, or neither it nor the mask was changed."""
        is_affected = _MASK in self.changed or "GATEWAY" in self.changed
        return types.IP.read(self.values["GATEWAY"], None) if is_affected else None

    def _check_together(self) -> None:
        """Raise ``Refused`` if a new mask does not fit a range, or no range reaches the gateway.

        Nothing is checked unless the mask or the gateway was changed.
        """
        for span in self._spans(_MASK) if _MASK in self.changed else ():
            span.check(_MASK, _MASK)
        if (gateway := self._gateway) and (spans := self._spans("GATEWAY")):
            if not any(it.reaches(gateway) for it in spans):
                name = "GATEWAY" if "GATEWAY" in self.changed else _MASK
                raise Refused(name, spans[0].unreachable(gateway))

    def notes(self) -> list[str]:
        """Return notes on the gateway after a change: if it is unreachable, leased or in a range.

        An IPv6 gateway is only checked for a lease or hold. Raises ``Refused`` if the IPv4 gateway
        and mask are inconsistent.
        """
        gateway6 = (
            types.IP.read(self.values["GATEWAY6"], None) if "GATEWAY6" in self.changed else None
        )
        leased = _leased_note(self.viewer, self.network, gateway6) if gateway6 else ""
        return [note for note in (*self._ip4_notes(), leased) if note]

    def _ip4_notes(self) -> list[str]:
        """Return notes on an IPv4 gateway that is unreachable, leased or inside a range.

        There are none unless the gateway or the mask was changed. Raises ``Refused`` if they are
        inconsistent.
        """
        if (gateway := self._gateway) is None:
            return []
        self._check_together()
        spans = self._spans("GATEWAY")
        notes = [f"{it.unreachable(gateway)}." for it in spans if not it.reaches(gateway)][:1]
        if leased := _leased_note(self.viewer, self.network, gateway):
            return [*notes, leased]
        return notes + [_gateway_note(gateway) for it in spans if gateway in it][:1]

    def call(self) -> ApiCall:
        """Validate mask and gateway, and build the call that updates the changed attributes.

        A new mask also updates NETWORK_ADDRESS, if the network has one.
        """
        self._check_together()
        changed = Template()
        for name in self.changed:
            changed.set(name, self.values[name])
        if _MASK in self.changed and self.network.template.get(_ADDRESS):
            for subnet in [it.subnet for it in self._spans(_MASK) if it.subnet][:1]:
                changed.set(_ADDRESS, str(subnet.network_address))
        return ApiCall("one.vn.update", self.id, changed.to_text(), APPEND)


class AddRange(_WithRange):
    NAME = "vn-add-range"
    TITLE = "Add range"

    @cached_property
    def _shown(self) -> etree._Element:
        """The network's XML without leases, as the user may see it."""
        return self.viewer.network(self.id)

    def inherited(self, name: str) -> str:
        """Return the network's value of an attribute in canonical form, or "" if it has none."""
        return declared(NETWORK, name).canonical(self._shown.findtext(f"TEMPLATE/{name}") or "")

    def fields(self) -> Iterator[Field]:
        """Ask for the new range's start, size, mask and gateway."""
        return self.range_fields()

    def notes(self) -> list[str]:
        """Return the notes on the range, and on an entered gateway that is already leased."""
        gateway = self._gateway if self.values["GATEWAY"] else None
        network = self.viewer.call().load_authorized(Network, self.id, Right.USE, lock=False)
        leased = _leased_note(self.viewer, network, gateway) if gateway else ""
        return [note for note in (*super().notes(), leased) if note]

    def call(self) -> ApiCall:
        """Build the call that adds the range, with the settings that differ from the network's."""
        template = Template()
        template.add("AR", Vector(self.range() | self.settings()))
        return ApiCall("one.vn.add_ar", self.id, template.to_text())


class RemoveRange(Form):
    NAME = "vn-remove-range"
    TITLE = "Remove range"
    WARNING = "No VM gets an address from this range any more."

    def owners(self) -> list[Owner]:
        return [("vn", self.id)]

    def call(self) -> ApiCall:
        """Build the call that removes the address range ``item``."""
        return ApiCall("one.vn.rm_ar", self.id, self.item)


class HoldAddress(Form):
    NAME = "vn-hold"
    TITLE = "Hold address"
    VECTOR = "LEASES"
    METHOD = "one.vn.hold"

    def fields(self) -> Iterator[Field]:
        """Ask for the address that no VM is to get."""
        hint = "No VM gets it until you release it."
        yield Field("IP", "Address", types.IP, hint=hint, is_required=True)

    def call(self) -> ApiCall:
        """Build the call that puts the address on hold, so that no VM gets it.

        In the subclass ``ReleaseAddress``, the call releases the address instead.
        """
        template = Template()
        template.add("LEASES", Vector({"IP": self.values["IP"]}))
        return ApiCall(self.METHOD, self.id, template.to_text())


class ReleaseAddress(HoldAddress):
    NAME = "vn-release"
    TITLE = "Release address"
    METHOD = "one.vn.release"
    WARNING = "A VM may get this address."

    def fields(self) -> Iterator[Field]:
        """Yield a hidden field, in which the page passes the address to release."""
        yield Field("IP", "Address", types.IP, is_required=True, control="hidden")
