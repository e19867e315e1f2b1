"""Virtual networks and their address ranges."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from oned.console.forms.base import ApiCall, Form
from oned.console.forms.common import name_field
from oned.console.forms.fields import Field, Option, declared, options_of
from oned.console.forms.hosts import cluster_field
from oned.console.views import summaries
from oned.resources.networks import drivers, filtering
from oned.resources.networks.attributes import NETWORK
from oned.template import Template, Vector, types

_APPEND = 1
_GROUPS = "SECURITY_GROUPS"
_OF_GUESTS = {"NETWORK_MASK": "Network mask", "GATEWAY": "Gateway", "DNS": "DNS servers"}
_DRIVERS = {
    "fw": "Linux bridge with security groups",
    "bridge": "Linux bridge",
    "802.1Q": "VLAN",
    "vxlan": "VXLAN",
    "ovswitch": "Open vSwitch",
    "ovswitch_vxlan": "Open vSwitch with VXLAN",
    "dummy": "Set up by hand",
}


class _WithRange(Form):
    VECTOR = "AR"

    def _is_ip6(self) -> bool:
        return ":" in self.typed.get("IP", "")

    def range_fields(self, section: str = "") -> Iterator[Field]:
        first = Field("IP", "First address", types.IP, is_required=True, section=section)
        yield replace(first, supplies=("AR/IP6",))
        count = types.Integer(1)
        yield Field("SIZE", "Number of addresses", count, is_required=True, section=section)
        if self._is_ip6():
            kind = declared(NETWORK, "PREFIX_LENGTH")
            yield Field("PREFIX_LENGTH", "Prefix length", kind, "64", section=section)

    def range(self) -> Vector:
        kind, key = ("IP6_STATIC", "IP6") if self._is_ip6() else ("IP4", "IP")
        return Vector({"TYPE": kind, key: self.values["IP"], **self.given("SIZE", "PREFIX_LENGTH")})


def _guest_fields(now: Template, section: str = "") -> Iterator[Field]:
    for name, label in _OF_GUESTS.items():
        yield Field(name, label, declared(NETWORK, name), now.get(name), section=section)


class NewNetwork(_WithRange):
    NAME, TITLE = "vn-create", "Add network"

    def fields(self) -> Iterator[Field]:
        yield name_field()
        names = {**_DRIVERS, **{it: it for it in drivers.DRIVERS if it not in _DRIVERS}}
        options = [Option(name, label, name) for name, label in names.items()]
        yield Field("VN_MAD", "Driver", drivers.VN_MAD, is_required=True, options=options)
        driver = drivers.DRIVERS.get(self.typed.get("VN_MAD", ""), drivers.Driver())
        yield Field("BRIDGE", "Bridge", declared(NETWORK, "BRIDGE"), hint="Empty: a new one.")
        kind, hint = declared(NETWORK, "PHYDEV"), "The interface that connects the hosts."
        yield Field("PHYDEV", "Uplink", kind, hint=hint, is_required=bool(driver.uplink))
        if driver.uplink:
            label = f"{driver.uplink.upper()} ID"
            yield Field(driver.uplink_id, label, drivers.ID, hint="Empty: a free one.")
        yield cluster_field(self)
        yield from self.range_fields("Addresses")
        yield from _guest_fields(Template(), "Addresses")

    def call(self) -> ApiCall:
        template = self.template("NAME", "VN_MAD", "BRIDGE", "PHYDEV", *drivers.IDS, *_OF_GUESTS)
        for name in drivers.IDS:
            if name in self.asked and not self.values[name]:
                template.set(f"AUTOMATIC_{name}", "YES")
        template.add("AR", self.range())
        return ApiCall("one.vn.allocate", template.to_text(), self.number("CLUSTER"))


class EditNetwork(Form):
    NAME, TITLE = "vn-edit", "Save network"

    def fields(self) -> Iterator[Field]:
        network = self.viewer.network(self.id)
        now = Template()
        for name in (*_OF_GUESTS, _GROUPS):
            now.set(name, network.findtext(f"TEMPLATE/{name}") or "")
        yield from _guest_fields(now)
        driver = summaries.driver(network)
        if filtering.is_on_switch(driver) and self.viewer.caller.is_admin:
            yield Field(
                drivers.OVS_FILTERING,
                "Enforce security groups and spoofing filters",
                types.BOOLEAN,
                types.BOOLEAN.format(filtering.is_filtered(driver)),
                hint="Also for running VMs. Hosts need a sudo rule for ovs-ofctl.",
            )
        if filtering.is_filtered(driver):
            chosen = now.get(_GROUPS).replace(",", " ").split()
            options = options_of(self.viewer, "one.secgrouppool.info", is_stored=True)
            known = {it.value for it in options}
            options += [Option(it, f"Security group {it}") for it in chosen if it not in known]
            default = ",".join(it.value for it in options if it.value in chosen)
            yield Field(
                _GROUPS, "Security groups", default=default, options=options, control="several"
            )

    def call(self) -> ApiCall:
        changed = Template()
        for name in self.changed:
            changed.set(name, self.values[name])
        return ApiCall("one.vn.update", self.id, changed.to_text(), _APPEND)


class AddRange(_WithRange):
    NAME, TITLE = "vn-add-range", "Add range"

    def fields(self) -> Iterator[Field]:
        return self.range_fields()

    def call(self) -> ApiCall:
        template = Template()
        template.add("AR", self.range())
        return ApiCall("one.vn.add_ar", self.id, template.to_text())


class RemoveRange(Form):
    NAME, TITLE = "vn-remove-range", "Remove range"
    WARNING = "No VM gets an address from this range any more."

    def call(self) -> ApiCall:
        return ApiCall("one.vn.rm_ar", self.id, self.item)
