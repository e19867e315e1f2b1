"""Console forms for security groups and their rules. The API replaces all rules together.

``item`` identifies the rule to edit, and is -1 for a new rule.
"""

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
        """Convert an address, prefix or range into a rule's IP and SIZE, or raise ``BadValue``."""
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
        """Render a rule's IP and SIZE as an address, prefix or range."""
        return rule_addresses(Vector(value))


class NewGroup(Form):
    NAME = "secgroup-create"
    TITLE = "Add security group"

    def fields(self) -> Iterator[Field]:
        """Ask for a name, a description, and a preset of open ports."""
        yield name_field()
        yield Field("DESCRIPTION", "Description")
        yield Field("PORTS", "Allow", options=_OPEN_PORTS, supplies=("RULE[0]/RANGE",))

    def call(self) -> ApiCall:
        """Build the call that creates the security group.

        If ports were chosen, its rules allow inbound TCP to them, and all outbound traffic.
        Otherwise it has no rules.
        """
        group = self.template("NAME", "DESCRIPTION")
        if ports := self.values["PORTS"]:
            group.add("RULE", Vector({"RULE_TYPE": "INBOUND", "PROTOCOL": "TCP", "RANGE": ports}))
            group.add("RULE", Vector({"RULE_TYPE": "OUTBOUND", "PROTOCOL": "ALL"}))
        return ApiCall("one.secgroup.allocate", group.to_text())


class NewSshGroup(NewGroup):
    NAME = "secgroup-create-ssh"

    def fields(self) -> Iterator[Field]:
        """Return the fields of a new group, prefilled with a free name and the SSH preset."""
        proposed = {"NAME": free_name(self.viewer, SecurityGroup.KIND, "ssh-only"), "PORTS": "22"}
        return (replace(it, default=proposed.get(it.name, "")) for it in super().fields())


class _OfRule(Form):
    """Base of the forms about one rule. ``item`` is its ``rule_id``, or -1 for a new rule."""

    @cached_property
    def _group(self) -> Template:
        """The security group's current template, including its rules."""
        return template_of(self.viewer.security_group(self.id))

    @cached_property
    def rule(self) -> Vector:
        """The rule ``item``, or an empty one if it is new. Raises ``Failure`` if it is gone."""
        matches = (
            candidate
            for candidate in self._group.vectors("RULE")
            if rule_id(candidate) == self.item
        )
        if (rule := next(matches, Vector() if self.item < 0 else None)) is None:
            raise action_error("This rule has been changed or deleted meanwhile")
        return rule

    def replaced_by(self, *new: Vector) -> ApiCall:
        """Build the call that replaces this rule with ``new``, or appends them if the rule is new.

        Without arguments, the call deletes the rule.
        """
        group = self._group.copy()
        old = self.rule
        all_rules = group.vectors("RULE")
        index = all_rules.index(old) if self.item >= 0 else len(all_rules)
        all_rules[index : index + 1] = new
        group.remove("RULE")
        for rule in all_rules:
            group.add("RULE", rule)
        return ApiCall("one.secgroup.update", self.id, group.to_text(), _REPLACE)


class Rule(_OfRule):
    NAME = "secgroup-rule"
    TITLE = "Save rule"
    VECTOR = "RULE"

    def fields(self) -> Iterator[Field]:
        """Ask for the rule's direction, protocol, ports or ICMP type, addresses and network."""
        current = self.rule
        for name, label, kind in (
            ("RULE_TYPE", "Direction", rules.DIRECTION),
            ("PROTOCOL", "Protocol", rules.PROTOCOL),
        ):
            options = [Option(it, _LABELS.get(it, it)) for it in kind.words]
            default = kind.canonical(current.get(name, ""))
            yield Field(name, label, kind, default, is_required=True, options=options)
        protocol = self.typed.get("PROTOCOL", current.get("PROTOCOL", "TCP"))
        protocol = rules.PROTOCOL.canonical(protocol)
        if protocol in {"TCP", "UDP"}:
            hint = "Such as 22,8000:8080. Empty: all ports."
            yield Field("RANGE", "Ports", default=current.get("RANGE", ""), hint=hint)
        elif protocol in {"ICMP", "ICMPV6"}:
            name = f"{protocol}_TYPE"
            yield Field(
                name, "ICMP type", rules.ICMP_TYPE, current.get(name, ""), "Empty: all types."
            )
        hint = "The other side, such as 192.0.2.0/24. Empty: any address, or those of the network."
        yield Field(
            "IP", "Addresses", _Addresses(), rule_addresses(current), hint, supplies=("RULE/SIZE",)
        )
        network = types.bare(current.get("NETWORK_ID", ""))
        options = options_of(self.viewer, "one.vnpool.info")
        if network and network not in {it.value for it in options}:
            options.append(Option(network, f"Network {network}"))
        yield Field("NETWORK_ID", "Network", default=network, options=options)

    def call(self) -> ApiCall:
        """Build the call that adds or replaces the rule.

        Attributes unknown to the form are kept.
        """
        labels = {
            key: value for key, value in self.rule.items() if key not in {*_ASKED, "IP", "SIZE"}
        }
        addresses = _Addresses().read(self.values["IP"], {})
        return self.replaced_by(Vector(labels | self.given(*_ASKED) | addresses))


class DeleteRule(_OfRule):
    NAME = "secgroup-delete-rule"
    TITLE = "Delete rule"
    WARNING = "The VMs of this group lose the traffic that only this rule allows."

    def call(self) -> ApiCall:
        return self.replaced_by()
