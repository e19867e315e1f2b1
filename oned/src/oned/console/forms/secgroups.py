"""Security groups and their rules. The API replaces all rules at once."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import cached_property
from ipaddress import ip_network

from oned.console.forms.base import ApiCall, Form
from oned.console.forms.common import free_name, name_field
from oned.console.forms.fields import Field, Option, options_of
from oned.console.views.objects import template_of
from oned.console.views.summaries import rule_addresses, rule_id
from oned.model.calls.failures import action_error
from oned.resources.secgroups import rules
from oned.resources.secgroups.model import SecurityGroup
from oned.template import Template, Vector, types

_REPLACE = 0
_LABELS = {
    "INBOUND": "Inbound",
    "OUTBOUND": "Outbound",
    "ALL": "All",
    "ICMPV6": "ICMPv6",
    "IPSEC": "IPsec",
}
_ASKED = ("RULE_TYPE", "PROTOCOL", "RANGE", "ICMP_TYPE", "ICMPV6_TYPE", "NETWORK_ID")
_OPEN_PORTS = [
    Option("", "Nothing yet", "add rules afterwards"),
    Option("22", "SSH in, everything out"),
    Option("22,80,443", "SSH, HTTP and HTTPS in, everything out"),
]


class _Addresses(types.Type[dict[str, str]]):
    """An address, a prefix or a range, as the IP and SIZE of a rule."""

    def parse(self, text: str) -> dict[str, str]:
        start, dash, end = types.bare(text).partition("-")
        try:
            first = ip_network(start.strip())
            last = ip_network(end.strip()) if dash else first
        except ValueError:
            size = 0
        else:
            size = int(last[-1]) - int(first[0]) + 1 if first.version == last.version else 0
        if size < 1:
            raise types.BadValue("like 192.0.2.7, 192.0.2.0/24 or 192.0.2.10-192.0.2.19")
        return {"IP": str(first[0]), "SIZE": str(size)}

    def format(self, value: dict[str, str]) -> str:
        return rule_addresses(Vector(value))


class NewGroup(Form):
    NAME = "secgroup-create"
    TITLE = "Add security group"

    def fields(self) -> Iterator[Field]:
        yield name_field()
        yield Field("DESCRIPTION", "Description")
        yield Field("PORTS", "Allow", options=_OPEN_PORTS, supplies=("RULE[0]/RANGE",))

    def call(self) -> ApiCall:
        group = self.template("NAME", "DESCRIPTION")
        if ports := self.values["PORTS"]:
            group.add("RULE", Vector({"RULE_TYPE": "INBOUND", "PROTOCOL": "TCP", "RANGE": ports}))
            group.add("RULE", Vector({"RULE_TYPE": "OUTBOUND", "PROTOCOL": "ALL"}))
        return ApiCall("one.secgroup.allocate", group.to_text())


class NewSshGroup(NewGroup):
    NAME = "secgroup-create-ssh"

    def fields(self) -> Iterator[Field]:
        proposed = {"NAME": free_name(self.viewer, SecurityGroup.KIND, "ssh-only"), "PORTS": "22"}
        return (replace(it, default=proposed.get(it.name, "")) for it in super().fields())


class _OfRule(Form):
    """``item`` is the ``rule_id``, or -1 for a new rule."""

    @cached_property
    def _group(self) -> Template:
        return template_of(self.viewer.security_group(self.id))

    @cached_property
    def rule(self) -> Vector:
        found = (it for it in self._group.vectors("RULE") if rule_id(it) == self.item)
        if (rule := next(found, Vector() if self.item < 0 else None)) is None:
            raise action_error("This rule has been changed or deleted meanwhile")
        return rule

    def replaced_by(self, *new: Vector) -> ApiCall:
        group = self._group.copy()
        old = self.rule
        found = group.vectors("RULE")
        at = found.index(old) if self.item >= 0 else len(found)
        found[at : at + 1] = new
        group.remove("RULE")
        for each in found:
            group.add("RULE", each)
        return ApiCall("one.secgroup.update", self.id, group.to_text(), _REPLACE)


class Rule(_OfRule):
    NAME = "secgroup-rule"
    TITLE = "Save rule"
    VECTOR = "RULE"

    def fields(self) -> Iterator[Field]:
        now = self.rule
        for name, label, kind in (
            ("RULE_TYPE", "Direction", rules.DIRECTION),
            ("PROTOCOL", "Protocol", rules.PROTOCOL),
        ):
            options = [Option(it, _LABELS.get(it, it)) for it in kind.words]
            default = kind.canonical(now.get(name, ""))
            yield Field(name, label, kind, default, is_required=True, options=options)
        protocol = self.typed.get("PROTOCOL", now.get("PROTOCOL", "TCP"))
        protocol = rules.PROTOCOL.canonical(protocol)
        if protocol in {"TCP", "UDP"}:
            hint = "Such as 22,8000:8080. Empty: all ports."
            yield Field("RANGE", "Ports", default=now.get("RANGE", ""), hint=hint)
        elif protocol in {"ICMP", "ICMPV6"}:
            name = f"{protocol}_TYPE"
            yield Field(name, "ICMP type", rules.ICMP_TYPE, now.get(name, ""), "Empty: all types.")
        hint = "The other side, such as 192.0.2.0/24. Empty: any address, or those of the network."
        yield Field(
            "IP", "Addresses", _Addresses(), rule_addresses(now), hint, supplies=("RULE/SIZE",)
        )
        network = types.bare(now.get("NETWORK_ID", ""))
        options = options_of(self.viewer, "one.vnpool.info")
        if network and network not in {it.value for it in options}:
            options.append(Option(network, f"Network {network}"))
        yield Field("NETWORK_ID", "Network", default=network, options=options)

    def call(self) -> ApiCall:
        labels = {key: it for key, it in self.rule.items() if key not in {*_ASKED, "IP", "SIZE"}}
        addresses = _Addresses().read(self.values["IP"], {})
        return self.replaced_by(Vector(labels | self.given(*_ASKED) | addresses))


class DeleteRule(_OfRule):
    NAME = "secgroup-delete-rule"
    TITLE = "Delete rule"
    WARNING = "The VMs of this group lose the traffic that only this rule allows."

    def call(self) -> ApiCall:
        return self.replaced_by()
